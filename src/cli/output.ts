// All output of `skep` passes through this file. Much of that text comes from other users, workers or containers, so
// control characters are printed as escapes and cannot manipulate the terminal. Line breaks in such text are already
// replaced by `DaemonClient.json`. On a terminal, this file also wraps long lines.
import { errorText } from '../model/errors.js'
import { escapedLines } from '../model/text/printable.js'
import { fitToWidth } from './wrap.js'

/** The parts of a terminal's stream that matter here. */
export interface Output {
  readonly isTTY?: boolean
  readonly columns?: number
  readonly rows?: number
  write(text: string): unknown
}

const styles = { bold: 1, dim: 2, red: 31, green: 32, yellow: 33, cyan: 36 }

/** A part of a line. Its style is separate from its text, so that escaping the text cannot break the style. */
export interface Span {
  readonly text: string
  readonly style?: keyof typeof styles | undefined
}

/** Each stream's original `write`, which does not escape. */
const exactWrites = new WeakMap<Output, unknown>()
const edits = new WeakMap<Output, (text: string) => string>()
let eraseProgress: (() => void) | undefined
let isPlain = false
let isVerbatim = false

/** Escapes everything that this process writes to stdout and stderr from now on, also through `console`. */
export function escapeOutput(): void {
  for (const stream of [process.stdout, process.stderr]) {
    const write = stream.write.bind(stream) as (text: string, ...rest: unknown[]) => boolean
    exactWrites.set(stream, write)
    stream.write = (data: string | Uint8Array, ...rest: unknown[]) => {
      eraseProgress?.()
      const text = typeof data === 'string' ? data : Buffer.from(data).toString()
      const edited = isVerbatim ? text : (edits.get(stream)?.(text) ?? text)
      return write(fitToTerminal(stream, escapedLines(edited)), ...rest)
    }
  }
}

/**
 * Registers a progress display that redraws itself in place, and erases the previous one.
 * @param erase removes the display. It runs before any other output, which the next redraw would otherwise overwrite.
 */
export function takeScreen(erase: () => void): void {
  if (eraseProgress !== erase) eraseProgress?.()
  eraseProgress = erase
}

/** Treats a terminal like a pipe from now on. */
export function usePlainOutput(): void {
  isPlain = true
}

/** Whether lines can be redrawn in place. */
export function isLive({ isTTY = false }: Output): boolean {
  return isTTY && !isPlain && process.env['TERM'] !== 'dumb'
}

/** Lets `edit` change each text before `escapeOutput` escapes it. */
export function editOutput(stream: Output, edit: (text: string) => string): void {
  edits.set(stream, edit)
}

/** Returns the number of columns, or undefined if the output is no terminal or its size is unknown. */
export function getTerminalWidth({ isTTY, columns }: Output): number | undefined {
  return isTTY && columns ? columns : undefined
}

/** Wraps a text if the output is a terminal. JSON stays as it is, because a line break in a string makes it invalid. */
export function fitToTerminal(output: Output, text: string): string {
  const width = getTerminalWidth(output)
  const isJson = /^[{[]\s*["{[]/.test(text)
  return width === undefined || isJson || isVerbatim ? text : fitToWidth(text, width)
}

/** Prints a user's text, such as a file or a log, without wrapping or editing it. Like all output, it is escaped. */
export function printUnwrapped(text: string): void {
  verbatim(() => process.stdout.write(text))
}

function verbatim(print: () => void): void {
  isVerbatim = true
  try {
    print()
  } finally {
    isVerbatim = false
  }
}

/**
 * Sends to stderr what this process prints from now on.
 * @returns a function that prints to the real stdout, as `printUnwrapped` does, and resolves when the text is written.
 */
export function moveStdoutToStderr(): (text: string) => Promise<void> {
  const { stdout, stderr } = process
  const write = stdout.write.bind(stdout)
  if (!stderr.isTTY) usePlainOutput()
  stdout.write = stderr.write.bind(stderr)
  exactWrites.set(stdout, exactWrites.get(stderr))
  return (text) => new Promise((resolve) => verbatim(() => write(text, () => resolve())))
}

/** Sends to stderr what `action` prints, for a command whose stdout belongs to a container. */
export async function withStdoutOnStderr(action: () => Promise<void>): Promise<void> {
  const { stdout } = process
  const write = stdout.write.bind(stdout)
  const exact = exactWrites.get(stdout)
  moveStdoutToStderr()
  try {
    await action()
  } finally {
    stdout.write = write
    exactWrites.set(stdout, exact)
  }
}

/**
 * Returns a view of the stream that writes every byte as it is. It bypasses the escaping, so the architecture test
 * allows only a fixed list of callers.
 */
export function unescaped<T extends Output>(stream: T): T {
  const write = exactWrites.get(stream)
  return write === undefined ? stream : (Object.create(stream, { write: { value: write } }) as T)
}

/**
 * Replaces a part of a terminal's screen with `rows`.
 * @param part the whole screen, or this many rows above the cursor and all below them.
 */
export function redraw(
  terminal: Output,
  part: 'screen' | number,
  rows: readonly (readonly Span[])[] = [],
): void {
  const hasColours = isLive(terminal) && !process.env['NO_COLOR']
  let output = erasing(part)
  for (const row of rows) {
    for (const { text, style } of row) {
      const escaped = escapedLines(text)
      output += hasColours && style ? `\x1b[${styles[style]}m${escaped}\x1b[m` : escaped
    }
    output += '\n'
  }
  unescaped(terminal).write(output)
}

function erasing(part: 'screen' | number): string {
  if (part === 'screen') return '\x1b[H\x1b[J'
  return part === 0 ? '' : `\x1b[${part}F\x1b[J`
}

let isOpen = true

/** False once a write to stdout has failed. Commands that only display progress or logs should then exit. */
export function isStdoutOpen(): boolean {
  return isOpen
}

/**
 * Keeps a command running when a write to stdout or stderr fails, because it may be halfway through a change. A broken
 * pipe (as with `| head`) is ignored. Other stdout errors, such as a full disk, cause a non-zero exit code.
 */
export function handleOutputErrors(): void {
  process.stderr.on('error', () => undefined)
  process.stdout.on('error', (error: NodeJS.ErrnoException) => {
    if (isOpen && error.code !== 'EPIPE') {
      console.error(`skep: cannot write the output: ${errorText(error)}`)
      process.once('exit', () => (process.exitCode ||= 1))
    }
    isOpen = false
  })
}
