import { engineFlags, refusedFlags } from './engine-flags.js'
import { optionSpecs, type OptionSpec } from './option-table.js'
import { OptionError, parseFlags, type FlagArity, type GivenFlag } from './pflag.js'
import { parseBytes } from '../model/text/units.js'

export { OptionError } from './pflag.js'

type Spec = (typeof optionSpecs)[number]
type ValueOf<T> = T extends 'boolean'
  ? boolean
  : T extends 'number'
    ? number
    : T extends 'list'
      ? readonly string[]
      : string

/** Settings by flag name, plus the engine's settings, which Skep passes on without interpreting them. */
export type RawOptions = { readonly [S in Spec as S['flag']]?: ValueOf<S['type']> } & {
  /** Engine settings from the command line, in the order given. */
  readonly engineFlags?: readonly EngineSetting[]
  /** Engine settings from the configuration file. */
  readonly engineDirectives?: Readonly<Record<string, unknown>>
}

export interface EngineSetting {
  readonly flag: string
  readonly configKey: string
  readonly value: string
}

export type CommandLine =
  | { readonly action: 'run' | 'validate' | 'clean-host'; readonly options: RawOptions }
  | { readonly action: 'help' | 'version' }

interface KnownFlag extends FlagArity {
  readonly spec: OptionSpec | EngineSetting | 'help' | 'version' | 'validate' | 'clean-host'
}

const switches = [
  { flag: 'help', short: 'h' },
  { flag: 'version', short: 'v' },
  { flag: 'validate' },
  { flag: 'clean-host' },
] as const

const knownFlags: readonly KnownFlag[] = [
  ...switches.map((option): KnownFlag => ({ ...option, isSwitch: true, spec: option.flag })),
  ...optionSpecs.map((spec: OptionSpec) => ({ ...spec, isSwitch: spec.type === 'boolean', spec })),
  ...[...engineFlags, ...refusedFlags].map(({ flag, short, isSwitch = false, configKey = flag }) => ({
    flag,
    ...(short === undefined ? {} : { short }),
    isSwitch,
    spec: { flag, configKey, value: '' },
  })),
]

/** Parses flags as dockerd does. @throws {OptionError} for an unknown flag or a missing or invalid value. */
export function parseCommandLine(args: readonly string[]): CommandLine {
  let given: ReturnType<typeof parseFlags<KnownFlag>>
  try {
    given = parseFlags(args, knownFlags)
  } catch (error) {
    throw new OptionError(`${(error as OptionError).message} (see skepd --help)`, { cause: error })
  }
  const { flags, rest } = given
  if (rest.length > 0) throw new OptionError(`skepd takes no arguments, but got: ${rest.join(' ')}`)
  const isEnabled = (name: string) => flags.some(({ spec, value }) => spec.flag === name && value === 'true')
  if (isEnabled('help')) return { action: 'help' }
  if (isEnabled('version')) return { action: 'version' }
  const action = (['validate', 'clean-host'] as const).find(isEnabled) ?? 'run'
  return { action, options: collectOptions(flags) }
}

function collectOptions(flags: readonly GivenFlag<KnownFlag>[]): RawOptions {
  const options: Record<string, unknown> = {}
  const engine: EngineSetting[] = []
  for (const { spec: known, value } of flags) {
    const { flag, spec } = known
    const refused = refusedFlags.find((refused) => refused.flag === flag)
    if (refused !== undefined) throw new OptionError(`--${flag} is not supported: ${refused.why}`)
    if (typeof spec === 'string') continue
    else if (!('type' in spec)) engine.push({ ...spec, value })
    else if (spec.type === 'number') options[flag] = toNumber(spec, value)
    else if (spec.type === 'boolean') options[flag] = value === 'true'
    else if (spec.type === 'list') options[flag] = [...((options[flag] as string[] | undefined) ?? []), value]
    else options[flag] = value
  }
  return engine.length === 0 ? options : { ...options, engineFlags: engine }
}

/** Parses a configuration file. @throws {OptionError} for invalid JSON, unknown fields or wrong types. */
export function parseConfigFile(path: string, text: string): RawOptions {
  const fail = (why: string) => new OptionError(`cannot use the configuration file ${path}: ${why}`)
  let json: unknown
  try {
    // dockerd accepts an empty file, and moby's tests start it with /dev/null.
    json = JSON.parse(text.trim() || '{}')
  } catch (error) {
    throw fail(`invalid JSON: ${(error as Error).message}`)
  }
  if (typeof json !== 'object' || json === null || Array.isArray(json)) throw fail('it must be a JSON object')
  const options: Record<string, unknown> = {}
  const engine = new Map<string, unknown>()
  for (const [key, value] of Object.entries(json)) {
    const spec = optionSpecs.find(({ flag, configKey }: OptionSpec) => flag === key || configKey === key)
    const refused = refusedFlags.find(({ flag, configKey }) => flag === key || configKey === key)
    if (refused !== undefined) throw fail(`"${key}" is not supported: ${refused.why}`)
    // Pass unknown keys on for dockerd to validate, because each of its releases adds some.
    if (spec === undefined || spec.flag === 'config-file') engine.set(key, value)
    else if (!fits(spec, value))
      throw fail(`"${key}" must be a ${spec.type === 'list' ? 'list of strings' : spec.type}`)
    else options[spec.flag] = value
  }
  return engine.size === 0 ? options : { ...options, engineDirectives: Object.fromEntries(engine) }
}

/**
 * Merges the flags with the configuration file. Behaviour: moby daemon/config/config.go.
 * @throws {OptionError} if a setting other than `runtimes` appears in both, because one would hide the other.
 */
export function mergeOptions(flags: RawOptions, path: string, file: RawOptions): RawOptions {
  const both = Object.keys(flags).filter((flag) => flag in file)
  for (const { configKey } of flags.engineFlags ?? []) {
    if (configKey !== 'runtimes' && configKey in (file.engineDirectives ?? {})) both.push(configKey)
  }
  if (both.length > 0) {
    throw new OptionError(
      `cannot use the configuration file ${path}: the following directives are specified both as a flag and in the configuration file: ${both.join(', ')}`,
    )
  }
  return { ...file, ...flags }
}

/** The content of `skepd --help` and of the man page. */
export const helpPage = {
  usage: 'skepd [OPTIONS]',
  description: `Swarm mode for any container engine: serves the Docker Engine API.

With --engine spawn, or when started as dockerd, skepd also accepts the other flags of dockerd and passes them on.`,
  options: [
    ...optionSpecs.map((spec: OptionSpec) => ({ term: formatFlag(spec), text: spec.help })),
    { term: '    --clean-host', text: "Remove the swarm's containers and networks from this host, and exit" },
    { term: '-h, --help', text: 'Print this help' },
    { term: '    --validate', text: 'Check flags and configuration file, and exit' },
    { term: '-v, --version', text: 'Print the version' },
  ],
}

/** Formats a flag for the help, as in `-H, --host URL`. */
function formatFlag({ short, flag, value }: OptionSpec): string {
  const prefix = short === undefined ? '    ' : `-${short}, `
  const suffix = value === undefined ? '' : ` ${value}`
  return `${prefix}--${flag}${suffix}`
}

export function usage(): string {
  const lines = helpPage.options.map(({ term, text }) => `  ${term.padEnd(44)}${text}`)
  return [`Usage: ${helpPage.usage}`, '', helpPage.description, '', 'Options:', ...lines].join('\n')
}

function toNumber(spec: OptionSpec, value: string): number {
  const number = (spec.value === 'BYTES' ? parseBytes(value) : undefined) ?? Number(value)
  if (!fits(spec, number) || value.trim() === '') {
    throw new OptionError(`invalid value "${value}" for --${spec.flag}: a whole number is needed`)
  }
  return number
}

function fits({ type, minimum = 0 }: OptionSpec, value: unknown): boolean {
  if (type === 'list') return Array.isArray(value) && value.every((item) => typeof item === 'string')
  if (type === 'number') return typeof value === 'number' && Number.isSafeInteger(value) && value >= minimum
  return typeof value === type
}
