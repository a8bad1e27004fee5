import { SwarmError, type ErrorCode, type ErrorRemedy } from '../errors.js'
import { commandLine, quoteCommand, type Argv } from '../text/shell.js'

// A remedy is the part of an error's message that tells the user what to do, such as "add --replace". Messages name CLI
// flags and commands, because people read them in terminals, logs and statuses. API clients have neither, so Skep's own
// routes reword each remedy in the API's terms (`inApiWords`), and `skep` translates it back (`inCliWords`).

/**
 * Creates the remedy of repeating the request with a parameter or body member. Its flag has the same name:
 * `--leave-data` for `leaveData`.
 */
export function option(name: string, values?: readonly string[]): ErrorRemedy {
  return {
    text: `\`${name}\`${values ? ` with ${values.join(' and ')}` : ''}`,
    option: name,
    ...(values && { values }),
  }
}

/**
 * Creates the remedy of running another command.
 * @param text tells API clients what to do, in place of "run COMMAND".
 */
export function otherStep(text: string, command: Argv): ErrorRemedy {
  return { text, command }
}

/**
 * Returns a template tag that creates an error with remedies.
 * @example errorWithRemedies('AlreadyExists')`user ${name} already exists: add ${option('replace')}`
 */
export function errorWithRemedies(code: ErrorCode) {
  return (
    parts: TemplateStringsArray,
    ...values: readonly (string | number | undefined | ErrorRemedy)[]
  ): SwarmError => {
    const words = values.map((value) => (typeof value === 'object' ? cliWords(value) : value))
    const remedies = values.filter((value) => typeof value === 'object')
    return new SwarmError(code, String.raw({ raw: parts }, ...words), { details: { remedies } })
  }
}

export function inApiWords(text: string, remedies: readonly ErrorRemedy[] = []): string {
  return remedies.reduce((all, remedy) => replaceLast(all, cliWords(remedy), remedy.text), text)
}

export function inCliWords(text: string, remedies: readonly ErrorRemedy[] = []): string {
  return remedies.reduce((all, remedy) => replaceLast(all, remedy.text, cliWords(remedy)), text)
}

function cliWords({ option: name, values, command = [] }: ErrorRemedy): string {
  if (name === undefined) return `run ${quoteCommand(command)}`
  const flag = `--${name.replaceAll(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)}`
  return commandLine(values?.flatMap((value) => [flag, value]) ?? [flag])
}

/** Replaces only the last match: the remedy ends the message, and an earlier match may be part of a user's name. */
function replaceLast(text: string, old: string, replacement: string): string {
  const at = text.lastIndexOf(old)
  return at === -1 ? text : text.slice(0, at) + replacement + text.slice(at + old.length)
}
