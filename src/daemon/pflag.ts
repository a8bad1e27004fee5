/** The properties of a flag that the parser needs. */
export interface FlagArity {
  readonly flag: string
  readonly short?: string
  /** True for a boolean flag, which accepts a value only in the form `--flag=true`. */
  readonly isSwitch: boolean
}

/** A flag found on the command line. The value of a boolean flag is the string `true` or `false`. */
export interface GivenFlag<T> {
  readonly spec: T
  readonly value: string
}

/** An invalid flag or configuration file. The message is one line, written for the user. */
export class OptionError extends Error {
  override readonly name = 'OptionError'
}

/**
 * Parses a command line by the rules of Go's pflag, which dockerd uses. Accepts `--flag value`, `--flag=value`, `-s
 * value`, `-svalue`, `-s=value` and combined switches such as `-Dv`. A value may begin with a dash (`--oom-score-adjust
 * -500`). Everything after `--` is a positional argument.
 * @throws {OptionError} with pflag's message.
 */
export function parseFlags<T extends FlagArity>(
  args: readonly string[],
  specs: readonly T[],
): { readonly flags: readonly GivenFlag<T>[]; readonly rest: readonly string[] } {
  const flags: GivenFlag<T>[] = []
  const rest: string[] = []
  const queue = [...args]
  const take = (spec: T, what: string, inline: string | undefined) => {
    if (spec.isSwitch) return flags.push({ spec, value: String(parseBool(spec, inline ?? 'true')) })
    const value = inline ?? queue.shift()
    if (value === undefined) throw new OptionError(`flag needs an argument: ${what}`)
    return flags.push({ spec, value })
  }
  for (let arg = queue.shift(); arg !== undefined; arg = queue.shift()) {
    if (arg === '--') {
      rest.push(...queue.splice(0))
    } else if (arg.startsWith('--')) {
      const [, name = '', value] = /^--([^=]*)(?:=(.*))?$/s.exec(arg) ?? []
      const spec = specs.find(({ flag }) => flag === name)
      if (spec === undefined) throw new OptionError(`unknown flag: --${name}`)
      take(spec, `--${name}`, value)
    } else if (arg.startsWith('-') && arg.length > 1) {
      takeShorthands(arg, specs, take)
    } else {
      rest.push(arg)
    }
  }
  return { flags, rest }
}

function takeShorthands<T extends FlagArity>(
  arg: string,
  specs: readonly T[],
  take: (spec: T, what: string, inline: string | undefined) => void,
): void {
  let letters = arg.slice(1)
  while (letters !== '') {
    const letter = letters.charAt(0)
    const spec = specs.find(({ short }) => short === letter)
    if (spec === undefined) throw new OptionError(`unknown shorthand flag: '${letter}' in ${arg}`)
    const tail = letters.slice(1)
    const isInline = tail.startsWith('=') || (!spec.isSwitch && tail !== '')
    take(spec, `'${letter}' in ${arg}`, isInline ? tail.replace(/^=/, '') : undefined)
    letters = isInline ? '' : tail
  }
}

/** Behaviour: Go strconv.ParseBool. */
function parseBool({ flag, short }: FlagArity, text: string): boolean {
  if (/^(1|t|T|true|TRUE|True)$/.test(text)) return true
  if (/^(0|f|F|false|FALSE|False)$/.test(text)) return false
  const names = short === undefined ? `--${flag}` : `-${short}, --${flag}`
  throw new OptionError(
    `invalid argument "${text}" for "${names}" flag: strconv.ParseBool: parsing "${text}": invalid syntax`,
  )
}
