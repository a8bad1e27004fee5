// With `--engine spawn`, skepd starts and supervises a dockerd of its own. This file builds its command line.
import { createHash } from 'node:crypto'
import { join } from 'node:path'

/** Settings for a dockerd that skepd starts, from flags and the configuration file. */
export interface SpawnSettings {
  /** The directory where Skep keeps the engine's log, configuration and process details. Only root can access it. */
  readonly directory: string
  /** A directory for files that need not survive a reboot. Its path is short, and unique to skepd's data directory. */
  readonly runtimeDirectory: string
  readonly engineRoot: string
  readonly execRoot: string | undefined
  /** Flags for dockerd, as the user wrote them. */
  readonly args: readonly string[]
  /** The settings in `daemon.json` that are passed to dockerd. */
  readonly directives: Readonly<Record<string, unknown>>
  /** Whether the engine serves its own metrics, on the loopback interface. */
  readonly servesMetrics: boolean
}

/** The command that starts the engine. An engine that is already running with the same command is reused. */
export interface EngineCommand {
  readonly binary: string
  readonly args: readonly string[]
  /** The content of the engine's configuration file. */
  readonly config: string
  readonly configPath: string
  readonly socketPath: string
}

/** `sun_path` holds 108 bytes, including the terminating zero. */
const longestSocketPath = 107

/**
 * Returns the command that starts dockerd. Its private socket goes in `settings.directory`, or in
 * `settings.runtimeDirectory` if the path would otherwise be too long for a Unix socket. dockerd writes no PID file,
 * because Skep tracks the PID.
 */
export function engineCommand(binary: string, settings: SpawnSettings): EngineCommand {
  const near = join(settings.directory, 'engine.sock')
  const socketPath =
    Buffer.byteLength(near) <= longestSocketPath
      ? near
      : join(settings.runtimeDirectory, 'socket/engine.sock')
  const configPath = join(settings.directory, 'daemon.json')
  return {
    binary,
    args: [
      `--host=unix://${socketPath}`,
      `--data-root=${settings.engineRoot}`,
      `--exec-root=${getExecRoot(settings)}`,
      `--config-file=${configPath}`,
      '--pidfile=',
      ...settings.args,
    ],
    config: `${JSON.stringify(settings.directives, null, 2)}\n`,
    configPath,
    socketPath,
  }
}

/** Returns the directory for the runtime state of dockerd, and of the containerd that it starts. */
export function getExecRoot(settings: SpawnSettings): string {
  return settings.execRoot ?? join(settings.runtimeDirectory, 'exec')
}

/** Returns a runtime directory that is unique to `dataRoot`, below `base` (`/run` or a user's runtime directory). */
export function getRuntimeDirectory(dataRoot: string, base: string): string {
  return join(base, 'skep', createHash('sha256').update(dataRoot).digest('hex').slice(0, 12))
}
