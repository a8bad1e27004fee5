// Progress output for the CLI: spinners, result marks, and lines that a terminal redraws in place. In a pipe or a CI
// log, the same calls print plain lines instead.
import { isDeepStrictEqual } from 'node:util'
import { escapedLine, escapedLines } from '../model/text/printable.js'
import { isLive, redraw, takeScreen, type Output, type Span, getTerminalWidth } from './output.js'
import { addTargetFlags } from './target.js'
import { breakLine, countColumns } from './wrap.js'

export interface ProgressLine {
  readonly text: string | readonly Span[]
  /** If the terminal has too few rows, finished lines are left out first. */
  readonly isDone?: boolean
}

/** How long a spinner shows each frame. */
export const frameMs = 100
const frames = '⠋⠙⠹⠸⠼⠴⠦⠧⠇⠏'

/** The signs that begin a line on a terminal. */
export const marks = {
  done: { text: '✔ ', style: 'green' },
  failed: { text: '✘ ', style: 'red' },
  troubled: { text: '! ', style: 'yellow' },
  open: { text: '· ', style: 'dim' },
} as const satisfies Record<string, Span>

export function spinner(elapsedMs: number): Span {
  return { text: `${frames.charAt(Math.floor(elapsedMs / frameMs) % frames.length)} `, style: 'cyan' }
}

export const secondsText = (ms: number): string => `${(ms / 1000).toFixed(1)} s`

/** Prints the result of some work. Output that is not a terminal gets no mark, except `!` for a warning or failure. */
export function announce(output: Output, result: keyof typeof marks, ...spans: readonly Span[]): void {
  if (isLive(output)) new ProgressView(output).keep([{ text: [marks[result], ...spans] }])
  else output.write(`${result === 'done' ? '' : '! '}${plainText(spans)}\n`)
}

export const plainText = (spans: readonly Span[]): string => spans.map(({ text }) => text).join('')

/**
 * Shows the progress of a long operation. On a terminal it redraws the lines in place. Otherwise it prints only the
 * lines that have changed.
 */
export class ProgressView {
  readonly #output: Output
  readonly isLive: boolean
  #lines: readonly ProgressLine[] = []
  /** The number of rows above the cursor that the next drawing replaces. */
  #height = 0

  constructor(output: Output) {
    this.#output = output
    this.isLive = isLive(output)
  }

  /** Without a terminal, this prints only the lines that differ from those of the last call. */
  show(lines: readonly ProgressLine[]): void {
    const changed = lines.filter(({ text }, at) => !isDeepStrictEqual(text, this.#lines[at]?.text))
    const hasShrunk = this.isLive && lines.length < this.#lines.length
    this.#lines = lines
    if (changed.length === 0 && !hasShrunk) return
    this.#draw(this.isLive ? this.#fitted() : changed.map(toSpans))
  }

  /** Leaves lines on a terminal, wrapped to its width. Without this call, the next output erases them. */
  keep(lines = this.#lines): void {
    const width = getTerminalWidth(this.#output) ?? Infinity
    if (this.isLive) this.#draw(lines.flatMap((line) => wrapSpans(toSpans(line), width)))
    this.#lines = []
    this.#height = 0
  }

  /** Cuts the lines to the screen, because the cursor cannot return over rows that have wrapped or scrolled away. */
  #fitted(): readonly (readonly Span[])[] {
    const width = (this.#output.columns || 80) - 1
    const height = (this.#output.rows || 24) - 1
    let lines = this.#lines
    if (lines.length > height) {
      const open = lines.filter(({ isDone }) => !isDone).slice(0, height - 1)
      lines = [...open, { text: `and ${lines.length - open.length} more` }]
    }
    return lines.map((line) => cut(toSpans(line), width))
  }

  #draw(rows: readonly (readonly Span[])[]): void {
    if (this.isLive) takeScreen(this.#erase)
    redraw(this.#output, this.#height, rows)
    if (this.isLive) this.#height = rows.length
  }

  readonly #erase = () => this.show([])
}

function toSpans({ text }: ProgressLine): readonly Span[] {
  const spans = typeof text === 'string' ? [{ text }] : text
  return spans.map((span) => ({ ...span, text: addTargetFlags(span.text) }))
}

/** Breaks a line into rows, in which each part keeps its style. */
function wrapSpans(spans: readonly Span[], width: number): readonly (readonly Span[])[] {
  const escaped = spans.map((span) => ({ ...span, text: escapedLines(span.text) }))
  return breakLine(plainText(escaped), width).map(({ prefix, start, end }) => {
    const row: Span[] = [{ text: prefix }]
    let offset = 0
    for (const span of escaped) {
      row.push({ ...span, text: span.text.slice(Math.max(0, start - offset), Math.max(0, end - offset)) })
      offset += span.text.length
    }
    return row.filter(({ text }) => text !== '')
  })
}

function cut(spans: readonly Span[], width: number): readonly Span[] {
  const kept: Span[] = []
  let left = width
  for (const span of spans) {
    let text = ''
    for (const char of escapedLine(span.text)) {
      left -= countColumns(char)
      if (left <= 0) return [...kept, { ...span, text: `${text}…` }]
      text += char
    }
    kept.push({ ...span, text })
  }
  return kept
}

/** Returns a function that shows one line of progress. An empty line ends it. */
export function statusLine(output: Output): (text: string) => void {
  const view = new ProgressView(output)
  return (text) => view.show(text === '' ? [] : [{ text }])
}
