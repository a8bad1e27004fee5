import { existsSync } from 'node:fs'
import { createServer, type AddressInfo } from 'node:net'
import { join } from 'node:path'
import type { Env } from '../../../env/env.js'
import { errorText, SwarmError } from '../../../model/errors.js'
import { engineCommand, type SpawnSettings } from './command.js'
import { SystemEngineHost } from './host.js'
import { EngineSupervisor } from './supervisor.js'

/** A dockerd that belongs to this daemon, started or taken over, and answering. */
export interface SpawnedEngine {
  /** For `openEngine`. */
  readonly url: string
  /** Hands changed directives of `daemon.json` to the engine, which takes those over that it can. */
  reload(settings: SpawnSettings): void
  /** Whether its containers keep running after `stop`. */
  hasLiveRestore(): boolean
  /** The engine's own page of metrics, in Prometheus' text format. Undefined if there is none. */
  metrics(): Promise<string | undefined>
  stop(): Promise<void>
}

/**
 * Starts the engine, or takes over the one that runs on this data root, and waits until it answers.
 * @param signal gives up waiting; an engine that was started is stopped again.
 * @throws {SwarmError} FailedPrecondition when the data root belongs to a Docker swarm; Unavailable, with
 *   the engine's last words, when it does not start; the signal's reason.
 */
export async function openSpawnedEngine(
  env: Env,
  binary: string,
  settings: SpawnSettings,
  signal: AbortSignal,
): Promise<SpawnedEngine> {
  refuseDockerSwarm(settings.engineRoot)
  const command = engineCommand(binary, settings)
  const port = settings.servesMetrics ? await freePort() : undefined
  let host: SystemEngineHost
  try {
    host = new SystemEngineHost(env, settings, command.socketPath, port)
  } catch (error) {
    throw new SwarmError('Unavailable', `cannot prepare the engine: ${errorText(error)}`, { cause: error })
  }
  const supervisor = new EngineSupervisor(env, host, command)
  try {
    await supervisor.start(signal)
  } catch (error) {
    await supervisor.stop()
    throw error
  }
  let { directives } = settings
  return {
    url: `unix://${command.socketPath}`,
    reload: (changed) => {
      supervisor.reload(engineCommand(binary, changed).config)
      directives = changed.directives
    },
    hasLiveRestore: () =>
      settings.args.includes('--live-restore=true') || directives['live-restore'] === true,
    metrics: () => host.metrics(),
    stop: () => supervisor.stop(),
  }
}

/** dockerd would go on with its own swarm, and nobody could tell it to leave: its socket is private. */
function refuseDockerSwarm(engineRoot: string): void {
  const state = join(engineRoot, 'swarm/docker-state.json')
  if (!existsSync(state)) return
  throw new SwarmError(
    'FailedPrecondition',
    `this engine belongs to a Docker swarm (${state}), and Skep replaces Docker's swarm mode: ` +
      'start Docker\'s own dockerd on it and run "docker swarm leave" there first',
  )
}

/** A port of the loopback interface that nobody uses now. */
function freePort(): Promise<number> {
  return new Promise((resolve, reject) => {
    const server = createServer()
    server.once('error', reject)
    server.listen(0, '127.0.0.1', () => {
      const { port } = server.address() as AddressInfo
      server.close(() => resolve(port))
    })
  })
}
