import { join } from 'node:path'
import { getRuntimeDirectory, type SpawnSettings } from '../worker/engine/index.js'
import type { Defaults, Machine } from './daemon-name.js'
import { OptionError, type RawOptions } from './options.js'

/** Settings for the engine that `--engine spawn` starts. */
export interface SpawnConfig extends SpawnSettings {
  /** Path of dockerd. Undefined means the first one in PATH. */
  readonly dockerd: string | undefined
}

/**
 * Builds the configuration of the engine that skepd spawns. It consists of all engine options, plus the options that
 * skepd shares with the engine, such as `--debug`.
 * @returns undefined unless `engine` is `spawn`.
 * @throws {OptionError} if engine options are set but skepd does not spawn the engine.
 */
export function buildSpawnConfig(
  options: RawOptions,
  engine: string,
  roots: { readonly user: string; readonly own: string },
  defaults: Defaults,
  machine: Machine,
): SpawnConfig | undefined {
  const match = /^spawn(?::(.*))?$/.exec(engine)
  if (match === null) {
    refuseEngineOptions(options, engine)
    return undefined
  }
  const dockerd = match[1]
  if (dockerd !== undefined && !dockerd.startsWith('/'))
    throw new OptionError(
      `invalid --engine ${engine}: the path must be absolute, as in spawn:/usr/bin/dockerd`,
    )
  // Avoid /tmp, because another user could create the directory there first.
  const base = machine.isRoot ? '/run' : (machine.environment['XDG_RUNTIME_DIR'] ?? roots.own)
  return {
    dockerd,
    directory: join(roots.own, 'spawn'),
    runtimeDirectory: getRuntimeDirectory(roots.own, base),
    engineRoot: join(roots.user, defaults.engineDirectory),
    execRoot: options['exec-root'] ?? defaults.execRoot,
    args: buildEngineArgs(options),
    directives: options.engineDirectives ?? {},
    servesMetrics: options['metrics-addr'] !== undefined,
  }
}

function buildEngineArgs(options: RawOptions): string[] {
  const { debug, label = [] } = options
  const level = options['log-level']
  const timeout = options['shutdown-timeout']
  // Give no group access to the engine's private socket. The user's `--group` is for skepd's public socket.
  const args = ['--group=']
  if (debug === true) args.push('--debug')
  if (level !== undefined) args.push(`--log-level=${level}`)
  if (timeout !== undefined) args.push(`--shutdown-timeout=${timeout}`)
  for (const text of label) args.push(`--label=${text}`)
  for (const { flag, value } of options.engineFlags ?? []) args.push(`--${flag}=${value}`)
  return args
}

function refuseEngineOptions(options: RawOptions, engine: string): void {
  const remedy = `with --engine ${engine}, set it on that engine itself`
  let flag = options.engineFlags?.[0]?.flag
  if (options['exec-root'] !== undefined) flag ??= 'exec-root'
  if (flag !== undefined)
    throw new OptionError(`--${flag} concerns the container engine and needs --engine spawn: ${remedy}`)
  const [directive] = Object.keys(options.engineDirectives ?? {})
  if (directive !== undefined)
    throw new OptionError(
      `"${directive}" in the configuration file is not a setting of skepd. A setting of the container engine needs --engine spawn: ${remedy}`,
    )
}
