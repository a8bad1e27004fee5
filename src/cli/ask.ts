import { createInterface } from 'node:readline/promises'
import { Writable } from 'node:stream'
import { SwarmError, wrongState } from '../model/errors.js'
import { escapedLines } from '../model/text/printable.js'
import { fitToTerminal, unescaped } from './output.js'

/**
 * Prompts the user on the terminal.
 * @param alternative a hint for the error message, which tells the user what to do if there is no terminal.
 * @throws {Error} if there is no terminal, or the user closes the input.
 */
export async function ask(question: string, alternative: string, { isSecret = false } = {}): Promise<string> {
  if (!process.stdin.isTTY) throw wrongState(`there is no terminal to ask on: ${alternative}`)
  // Bypass the escaping of control characters in this process's output, because `readline` needs them to move the
  // cursor. For a secret, discard the echo.
  const output = isSecret
    ? new Writable({ write: (_chunk, _encoding, done) => done() })
    : unescaped(process.stderr)
  const lines = createInterface({ input: process.stdin, output, terminal: true })
  const closed = new AbortController()
  lines.once('close', () => closed.abort())
  if (isSecret) process.stderr.write(question)
  // Wrapping removes a final space, which separates the answer from the question.
  const prompt = `${fitToTerminal(process.stderr, escapedLines(question.trimEnd()))} `
  try {
    return (await lines.question(prompt, { signal: closed.signal })).trim()
  } catch (cause) {
    throw new SwarmError('Aborted', 'cancelled', { cause })
  } finally {
    lines.close()
    if (isSecret) process.stderr.write('\n')
  }
}

/** Asks a question whose default answer is no. @throws like `ask`. */
export async function agrees(question: string, flag = '--yes'): Promise<boolean> {
  return /^y(es)?$/i.test(await ask(`\n${question} [y/N] `, `add ${flag}`))
}

/** Asks whether to go on. @throws {Error} unless the user agrees. */
export async function confirm(question: string, flag?: string): Promise<void> {
  if (!(await agrees(question, flag))) throw new SwarmError('Aborted', 'cancelled; nothing has changed')
}
