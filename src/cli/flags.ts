// Options and value parsers that several `skep` commands share.
import { Command, InvalidArgumentError, Option } from 'commander'
import { parseBytes } from '../model/text/units.js'
import { isOutcomeExpected, setOutcome } from './outcome.js'

/** Creates `--host`, which selects the daemon. */
export function hostOption() {
  return new Option(
    '-H, --host <URL>',
    'The daemon, as in DOCKER_HOST (default: $DOCKER_HOST, a context, or this machine’s)',
  ).argParser(nonEmpty)
}

type Alternatives<T> = T extends `${infer First}|${infer Rest}` ? First | Alternatives<Rest> : T & string
type ChoiceIn<Flags> = Flags extends `${string}<${infer Values}>` ? Alternatives<Values> : never

/** Creates an option such as `--rmi <local|all>`, which takes only the values that it names. */
export function choiceOption<Flags extends string>(flags: Flags, description: string) {
  const values = flags.replaceAll(/.*<|>/g, '').split('|') as ChoiceIn<Flags>[]
  return new Option(flags, description).choices(values)
}

/** Creates the `--format` option. `description` is its help text, and should say what each format prints. */
export function formatOption(description: string) {
  return choiceOption('--format <text|json>', description).default('text')
}

/** Creates `--format` for a command that changes something. `outcome` says what its JSON describes. */
export function outcomeOption(outcome: string) {
  return formatOption(`Text for people, or JSON with ${outcome}`)
}

/**
 * Prints a command's result as `--format` asks. Without `text`, it prints only in the JSON format. For a command that
 * changes something, the JSON waits for the command's end, as with `setOutcome`.
 */
export function printAs(format: string, result: unknown, text?: string): void {
  if (isOutcomeExpected()) setOutcome(result)
  else if (format === 'json') console.log(JSON.stringify(result, undefined, 2))
  else if (text !== undefined) console.log(text)
}

/** Creates `--format` for a list command that also exists in Compose, such as `ps`. */
export function tableFormatOption() {
  return choiceOption('--format <table|json>', "A table, or JSON with Compose's fields").default('table')
}

export function changeFilesOption() {
  return new Option(
    '--change-files',
    'Allow other Compose files, env files or profiles than the stack was deployed with',
  ).default(false)
}

export function changeVariableOption() {
  return new Option(
    '--change-variable <NAME>',
    'Let a variable lose its value, or get another than the stored one',
  ).argParser(collectRepeated)
}

/** The flag with which a user accepts that a service stops using its data. */
export function leaveDataOption() {
  return new Option(
    '--leave-data <SERVICE:PATH>',
    'Let a service go on without the data that it has at PATH',
  ).argParser(collectRepeated)
}

/**
 * Creates a command with the flags that `exec` and `run` share. Older versions of Compose wrote `--no-TTY`.
 * `--interactive` has an effect only with the value `false`.
 */
export function containerCommand(name: string) {
  return new Command(name)
    .option('-e, --env <NAME=VALUE>', 'Set a variable', collectRepeated)
    .option('-u, --user <NAME|UID>', 'Run as this user')
    .option('-w, --workdir <PATH>', 'Run in this directory of the container')
    .addOption(new Option('-i, --interactive').default(true).hideHelp())
    .option('-T, --no-tty', 'Give the command no terminal')
    .addOption(new Option('--no-TTY').implies({ tty: false }).hideHelp())
    .passThroughOptions()
}

export function stopTimeoutOption() {
  const text = 'Kill each container this long after its stop signal (default: stop_grace_period)'
  return new Option('-t, --timeout <SECONDS>', text).argParser(wholeNumber(0))
}

export function buildOnOption() {
  return new Option(
    '--build-on <CONTEXT>',
    'The Docker context in which a user with the role deploy builds',
  ).default('default')
}

/** Collects the values of a flag that can be repeated. */
export function collectRepeated(text: string, earlier: readonly string[] = []): readonly string[] {
  return [...earlier, text]
}

/** Collects values such as `web=3`. @throws {InvalidArgumentError} */
export function parseReplicaCounts(
  text: string,
  earlier?: ReadonlyMap<string, number>,
): ReadonlyMap<string, number> {
  const [, key, count] = /^(.+)=(\d{1,15})$/.exec(text) ?? []
  if (key === undefined) throw new InvalidArgumentError('Write it like web=3.')
  return new Map(earlier).set(key, Number(count))
}

/**
 * Refuses an empty value, which usually comes from an unset shell variable.
 * @throws {InvalidArgumentError}
 */
export function nonEmpty(text: string): string {
  if (text === '') throw new InvalidArgumentError('It must not be empty.')
  return text
}

/**
 * Rejects a command's own flags as option values. Commander would otherwise read `--output $UNSET --stale` as an
 * output file named `--stale`.
 */
export function refuseFlagsAsValues(options: readonly Option[]): void {
  const flags = ['-h', '--help', ...options.flatMap(({ short, long }) => [short, long])]
  for (const option of options.filter(({ required }) => required)) {
    const parse = option.parseArg?.bind(option)
    option.argParser((text, earlier: unknown) => {
      if (flags.includes(text.split('=')[0] ?? ''))
        throw new InvalidArgumentError('It is a flag, so the value is missing.')
      return parse === undefined ? text : parse(text, earlier)
    })
  }
}

/** Returns a parser that throws `InvalidArgumentError` unless the value is a whole number of at least `least`. */
export function wholeNumber(least: number): (text: string) => number {
  return (text) => {
    const value = Number(text)
    if (text.trim() === '' || !Number.isSafeInteger(value) || value < least) {
      throw new InvalidArgumentError(`It must be a whole number, at least ${least}.`)
    }
    return value
  }
}

/**
 * Parses `1073741824`, `512m` or `2GiB` into bytes. Units are powers of 1024, as in Docker's memory flags.
 * @throws {InvalidArgumentError} unless the value is a size above 0.
 */
export function parseMemorySize(text: string): number {
  const bytes = parseBytes(text) ?? 0
  if (bytes <= 0) {
    throw new InvalidArgumentError('It must be a size such as 536870912, 512m or 2g.')
  }
  return bytes
}
