// Chooses the container engine to use, and remembers that choice in `host-engine.json`. A node must keep using the
// engine that has its tasks' containers, even if auto-detection would find another one after a restart.

import { existsSync } from 'node:fs'
import { join } from 'node:path'
import Type from 'typebox'
import { chooseSocket } from '../client/endpoint.js'
import { isSystemService } from '../env/detached.js'
import { replaceFile } from '../env/io.js'
import { systemFiles } from '../env/system-files.js'
import { dockerSocket, isDockerSocket, movedDockerSocket } from '../model/services/docker-socket.js'
import { Shape } from '../model/validation/shape.js'
import { DockerEngine, KnownEngineSchema, type HostEngine, type KnownEngine } from '../worker/engine/index.js'
import type { Env } from '../env/env.js'
import { SerialQueue } from '../env/serial-queue.js'

const simulated = { kind: 'simulated' } as const
const EngineOfTasksSchema = Type.Union([
  KnownEngineSchema,
  Type.Object({ kind: Type.Literal(simulated.kind) }),
])
const engineShape = new Shape(EngineOfTasksSchema)
type EngineOfTasks = KnownEngine | typeof simulated

const getRecordPath = (dataRoot: string): string => join(dataRoot, 'host-engine.json')

/**
 * Reads from disk which engine runs this node's tasks. It is saved because after a reboot, skepd may start before that
 * engine is up.
 */
export async function readEngineOfTasks(env: Env, dataRoot: string): Promise<EngineOfTasks | undefined> {
  const path = getRecordPath(dataRoot)
  const text = systemFiles.read(path)
  const known = engineShape.parse(text)
  if (text !== undefined && known === undefined)
    env.log.warn({ path }, "ignoring this file: it does not say which engine runs this node's tasks")
  return known
}

/** Records in the data root which engine runs this node's tasks. */
export function writeEngineOfTasks(dataRoot: string, engine: HostEngine): Promise<void> {
  const known = engine instanceof DockerEngine ? engine.known : simulated
  return replaceFile(systemFiles, getRecordPath(dataRoot), JSON.stringify(known, undefined, 2), 0o600)
}

/**
 * Saves to disk which engine runs this node's tasks, and saves it again whenever the engine reports its identity. If
 * the engine is slow to start, that happens only after skepd is up.
 * @returns a function that waits for the last write.
 */
export async function trackEngineOfTasks(
  env: Env,
  dataRoot: string,
  engine: HostEngine,
): Promise<() => Promise<void>> {
  const writes = new SerialQueue()
  const write = () => writes.run(() => writeEngineOfTasks(dataRoot, engine))
  const warn = (error: unknown) => env.log.warn({ err: error }, `could not update ${getRecordPath(dataRoot)}`)
  if (engine instanceof DockerEngine) engine.onIdentified(() => void write().catch(warn))
  await write()
  return () => writes.idle()
}

export interface EngineChoice {
  /** The engine to open, in the syntax of the `--engine` flag. */
  readonly engine: string
  readonly known?: KnownEngine
}

/**
 * Points the engine choice at dockerd's current socket path. `skep socket on` moves dockerd's socket aside so that
 * skepd can listen on the usual path, and `skep socket off` moves it back.
 */
export function followDockerSocket({ engine, known }: EngineChoice, isMoved: boolean): EngineChoice {
  const follow = (path: string) => {
    if (isMoved) return isDockerSocket(path) ? movedDockerSocket : path
    return path === movedDockerSocket ? dockerSocket : path
  }
  // Skip auto-detection, because it would find skepd's own socket first.
  if (isMoved && engine === 'auto' && known === undefined) return { engine: `unix://${movedDockerSocket}` }
  return {
    engine: isMoved ? engine.replace(/(?<=^unix:\/\/).*/, follow) : engine,
    ...(known !== undefined && { known: { ...known, socketPath: follow(known.socketPath) } }),
  }
}

/**
 * Returns the sockets at which `--engine auto` finds engines, in order. The user's Docker context comes first, because
 * rootless Docker, Colima and Docker Desktop each create one. A system service belongs to no user, so it ignores
 * contexts.
 * @param ownSockets the sockets of this skepd, which the context may name too.
 */
export function findEngineSockets(
  env: Env,
  ownSockets: readonly string[],
  { environment = process.env, isService = isSystemService(), exists = existsSync } = {},
): readonly string[] {
  const candidates: string[] = []
  const contextSocket = isService ? undefined : readContextSocket(env, environment)
  if (contextSocket !== undefined && !ownSockets.includes(contextSocket)) {
    if (!exists(contextSocket))
      env.log.warn(
        { path: contextSocket },
        "the engine of Docker's context does not run; looking for another",
      )
    candidates.push(contextSocket)
  }
  candidates.push(dockerSocket, '/run/podman/podman.sock')
  const runtimeDir = environment['XDG_RUNTIME_DIR']
  if (runtimeDir) candidates.push(join(runtimeDir, 'docker.sock'), join(runtimeDir, 'podman/podman.sock'))
  return [...new Set(candidates)].filter((path) => exists(path))
}

function readContextSocket(env: Env, environment: NodeJS.ProcessEnv): string | undefined {
  try {
    return chooseSocket(environment)
  } catch (error) {
    env.log.warn({ err: error }, "cannot read Docker's context; looking for an engine without it")
    return undefined
  }
}

/**
 * Chooses the engine to open. With `--engine auto`, a node that has used the simulated engine keeps using it,
 * unless skepd is a system service.
 * @param asked the value of `--engine`.
 * @param sockets from `findEngineSockets`.
 */
export function chooseEngine(
  env: Env,
  asked: string,
  known: EngineOfTasks | undefined,
  { sockets = [], isService = isSystemService() }: { sockets?: readonly string[]; isService?: boolean } = {},
): EngineChoice {
  if (known === undefined) return { engine: asked }
  if ('facts' in known) return { engine: asked, known }
  if (asked !== 'auto' || isService) return { engine: asked }
  const [socket] = sockets
  if (socket !== undefined) {
    env.log.warn(
      {},
      `this node's tasks stay on the simulated engine; to move them to the engine of this host, start skepd with --engine unix://${socket}`,
    )
  }
  return { engine: simulated.kind }
}
