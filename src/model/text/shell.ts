import { foreignLineBreak, replaceUnprintable } from './printable.js'

/** A command and its arguments. It stays a list until `commandLine` or `inline` shows it to a person. */
export type Argv = readonly string[]

/** Options with their values. True is a flag. False and undefined leave the option out. */
type Options = Readonly<Record<`-${string}`, string | boolean | undefined>>

/**
 * Builds a command of `docker` or `skep`, in which no name can be mistaken for an option.
 * @param words the fixed part of the command, separated by spaces. It must not contain a name that a user has chosen.
 * @param parts the operands and the options, in their order.
 * @example argv('skep volume forget', name, { '--node': hostname })
 */
export function argv(words: string, ...parts: readonly (string | Options)[]): Argv {
  const operands = parts.filter((part) => typeof part === 'string')
  const rest = operands.some(looksLikeOption)
    ? [...parts.filter((part) => typeof part !== 'string'), '--', ...operands]
    : parts
  return [
    ...words.split(' '),
    ...rest.flatMap((part) => (typeof part === 'string' ? part : optionWords(part))),
  ]
}

const looksLikeOption = (word: string) => word.startsWith('-')

function optionWords(options: Options): Argv {
  return Object.entries(options).flatMap(([name, value]) => {
    if (typeof value !== 'string') return value ? name : []
    return looksLikeOption(value) ? `${name}=${value}` : [name, value]
  })
}

/** Quotes a word if a shell needs that. A backslash stays outside the quotes, because fish reads it inside them too. */
function quote(word: string): string {
  return /^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll(/['\\]/g, "'\\$&'")}'`
}

/** A template tag for scripts, which quotes each value. */
export function shell(parts: TemplateStringsArray, ...values: readonly string[]): string {
  return String.raw(parts, ...values.map(quote))
}

/**
 * Writes a command as one printable line that a person can paste into a shell. Control characters become `$'\033'`. A
 * shell without that syntax passes other characters instead, and still runs nothing else.
 */
export function commandLine(command: Argv): string {
  const octal = (byte: number) => `\\${byte.toString(8).padStart(3, '0')}`
  const escape = (run: string) => `'$'${Array.from(new TextEncoder().encode(run), octal).join('')}''`
  const line = command.map(quote).join(' ').replaceAll(foreignLineBreak, '\n')
  // Escape the curly quotes that `inline` uses, or a name could appear to end the command and begin another.
  return replaceUnprintable(line, escape).replaceAll(/[“”]+/g, escape)
}

/**
 * Quotes a command for the middle of a sentence: `'skep run backup'`. A command that contains quotes gets curly quotes
 * instead, because a pasted second pair of straight quotes would cancel the first.
 */
export function quoteCommand(command: Argv): string {
  const line = commandLine(command)
  return line === command.join(' ') ? `'${line}'` : `“${line}”`
}
