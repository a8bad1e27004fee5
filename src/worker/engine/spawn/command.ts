import { createHash } from 'node:crypto'
import { join } from 'node:path'

/** Settings for a dockerd that skepd starts, from flags and the configuration file. */
export interface SpawnSettings {
  /** Skep's folder for it: log, configuration, record of the process. Only root may look inside. */
  readonly folder: string
  /** For what does not outlive the machine, on a short path; unlike any other data root's. */
  readonly runtimeFolder: string
  /** The engine's data root. */
  readonly engineRoot: string
  readonly execRoot: string | undefined
  /** Flags for dockerd, as the user wrote them. */
  readonly args: readonly string[]
  /** dockerd's part of `daemon.json`. */
  readonly directives: Readonly<Record<string, unknown>>
  /** The engine serves its own metrics, to this host only. */
  readonly servesMetrics: boolean
}

/** How the engine is run. Two equal commands make the same engine. */
export interface EngineCommand {
  readonly binary: string
  readonly args: readonly string[]
  /** Text of its configuration file. */
  readonly config: string
  readonly configPath: string
  readonly socketPath: string
}

/** `sun_path` holds 108 bytes, the ending zero included. */
const longestSocketPath = 107

/**
 * The command line of the engine. The private socket lies in Skep's folder, or in the runtime folder when
 * the data root is too deep for a socket. dockerd writes no pid file: that is the record's task.
 */
export function engineCommand(binary: string, settings: SpawnSettings): EngineCommand {
  const near = join(settings.folder, 'engine.sock')
  const socketPath =
    Buffer.byteLength(near) <= longestSocketPath ? near : join(settings.runtimeFolder, 'socket/engine.sock')
  const configPath = join(settings.folder, 'daemon.json')
  return {
    binary,
    args: [
      `--host=unix://${socketPath}`,
      `--data-root=${settings.engineRoot}`,
      `--exec-root=${settings.execRoot ?? join(settings.runtimeFolder, 'exec')}`,
      `--config-file=${configPath}`,
      '--pidfile=',
      ...settings.args,
    ],
    config: `${JSON.stringify(settings.directives, null, 2)}\n`,
    configPath,
    socketPath,
  }
}

/** The folder below `/run`, or below a user's runtime folder, that belongs to one data root. */
export function runtimeFolderOf(dataRoot: string, base: string): string {
  return join(base, 'skep', createHash('sha256').update(dataRoot).digest('hex').slice(0, 12))
}
