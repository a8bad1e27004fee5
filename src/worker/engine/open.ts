import { cpus, totalmem } from 'node:os'
import type { Env } from '../../env/env.js'
import { badRequest, hasCode } from '../../model/errors.js'
import { dockerSocket, isDockerSocket, movedDockerSocket } from '../../model/services/docker-socket.js'
import { DockerEngine } from './docker/engine.js'
import { unknownEngine, type KnownEngine } from './docker/facts.js'
import type { HostEngine } from './interface.js'
import { SimulatedEngine } from './sim/engine.js'
import { SimJournal } from './sim/journal.js'
import { SimWorld } from './sim/world.js'
import { installedEngine, startingEngine } from './starting.js'

export interface OpenEngineOptions {
  /** `auto`, `simulated` or `unix:///path`. */
  readonly engine: string
  /** The existing sockets that `auto` tries, in order. */
  readonly sockets?: readonly string[]
  readonly hostname: string
  /** Labels of the simulated engine, as `key=value`. */
  readonly labels: readonly string[]
  /** The engine that this node used before. `auto` sticks with it, even if it is not running yet. */
  readonly known?: KnownEngine | undefined
  /** If true, accept an engine that is still in Docker's swarm mode, so that `skep migrate` can take the swarm over. */
  readonly awaitsMigration?: boolean
  /** If true, `auto` never simulates. It waits for an engine instead. */
  readonly isSystemService?: boolean
  /** The directory in which the simulated engine saves its state. */
  readonly dataRoot: string
  readonly simulated: { readonly cpus: number | undefined; readonly memoryBytes: number | undefined }
}

/**
 * Finds this host's container engine. If the user specified the engine, or this node has used it before, it does not
 * have to be running yet.
 * @throws {SwarmError} if the requested engine cannot be used, or a detected engine is in Docker's swarm mode.
 */
export async function openEngine(env: Env, options: OpenEngineOptions): Promise<HostEngine> {
  const { engine, known, awaitsMigration = false } = options
  if (engine === 'simulated') return openSimulatedEngine(env, options)
  if (engine === 'auto' && known !== undefined) return openNamed(env, known, awaitsMigration)
  if (engine === 'auto') {
    const found = await findEngine(env, options)
    if (found !== undefined) return found
    const starting = await startingEngine()
    if (starting !== undefined) return DockerEngine.expect(env, unknownEngine(starting))
    if (options.isSystemService !== true) return openSimulatedEngine(env, options)
    return openNamed(env, unknownEngine(await installedEngine()), awaitsMigration)
  }
  if (engine.startsWith('unix://')) {
    const socketPath = engine.slice('unix://'.length)
    const named = known?.socketPath === socketPath ? known : unknownEngine(socketPath)
    return openNamed(env, named, awaitsMigration)
  }
  throw badRequest(`unknown engine ${engine}: want auto, simulated or unix:///path`)
}

/** Opens a specific engine. It is not an error if the engine is not running yet, which is common during boot. */
async function openNamed(env: Env, known: KnownEngine, awaitsMigration: boolean): Promise<HostEngine> {
  // If systemd is about to start dockerd, a request would hang: systemd already listens on the socket, but does not
  // start dockerd until skepd is ready.
  const isDocker = isDockerSocket(known.socketPath) || known.socketPath === movedDockerSocket
  if (isDocker && (await startingEngine()) === dockerSocket) return DockerEngine.expect(env, known)
  try {
    return await DockerEngine.open(env, known.socketPath, known, awaitsMigration)
  } catch (error) {
    if (!hasCode(error, 'Unavailable')) throw error
    env.log.warn({ err: error }, 'the container engine does not answer; waiting for it')
    return DockerEngine.expect(env, known)
  }
}

async function findEngine(
  env: Env,
  { sockets = [], awaitsMigration }: OpenEngineOptions,
): Promise<HostEngine | undefined> {
  for (const path of sockets) {
    try {
      return await DockerEngine.open(env, path, unknownEngine(path), awaitsMigration)
    } catch (error) {
      if (hasCode(error, 'FailedPrecondition')) throw error
      env.log.warn({ path, err: error }, 'a container engine was found but cannot be used')
    }
  }
  return undefined
}

async function openSimulatedEngine(env: Env, options: OpenEngineOptions): Promise<SimulatedEngine> {
  const world = new SimWorld(env, {
    hostname: options.hostname,
    cpus: options.simulated.cpus ?? cpus().length,
    memoryBytes: options.simulated.memoryBytes ?? totalmem(),
    labels: options.labels,
  })
  return new SimulatedEngine(env, world, await SimJournal.open(env, world, options.dataRoot))
}
