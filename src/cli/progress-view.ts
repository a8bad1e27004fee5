import { isDeepStrictEqual } from 'node:util'
import { escapedLine } from '../model/text/printable.js'
import { isLive, redraw, takeScreen, type Output, type Span } from './output.js'
import { aimedText } from './target.js'

export interface ProgressLine {
  readonly text: string | readonly Span[]
  /** A terminal with too few rows leaves such lines out. */
  readonly isDone?: boolean
}

/** How long each picture of a spinner stays. */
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

/** Prints the result of some work. A log gets no mark, except `!` for bad news. */
export function announce(output: Output, result: keyof typeof marks, ...spans: readonly Span[]): void {
  if (isLive(output)) new ProgressView(output).keep([{ text: [marks[result], ...spans] }])
  else output.write(`${result === 'done' ? '' : '! '}${plainText(spans)}\n`)
}

export const plainText = (spans: readonly Span[]): string => spans.map(({ text }) => text).join('')

/** Shows the progress of long work. A terminal gets the lines redrawn in place, and any other output only their changes. */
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

  /** @param lines is compared with the last call, line by line. */
  show(lines: readonly ProgressLine[]): void {
    const changed = lines.filter(({ text }, at) => !isDeepStrictEqual(text, this.#lines[at]?.text))
    const hasShrunk = this.isLive && lines.length < this.#lines.length
    this.#lines = lines
    if (changed.length > 0 || hasShrunk) this.#draw(this.isLive ? this.#fitted() : changed.map(toSpans))
  }

  /** Leaves lines on a terminal, at their full length. Otherwise, the next output erases them. */
  keep(lines = this.#lines): void {
    if (this.isLive) this.#draw(lines.map(toSpans))
    this.#lines = []
    this.#height = 0
  }

  /** Cuts the lines to the screen, because the cursor cannot return over rows that have wrapped or scrolled away. */
  #fitted(): readonly (readonly Span[])[] {
    const [width, height] = [(this.#output.columns || 80) - 1, (this.#output.rows || 24) - 1]
    const open = this.#lines.filter(({ isDone }) => !isDone).slice(0, height - 1)
    const rest = { text: `and ${this.#lines.length - open.length} more` }
    return (this.#lines.length <= height ? this.#lines : [...open, rest]).map((line) =>
      cut(toSpans(line), width),
    )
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
  return spans.map((span) => ({ ...span, text: aimedText(span.text) }))
}

/** Emoji and East Asian letters take two columns. Counting too many only shortens a row. */
const wide = /[\u1100-\u115f\u2e80-\u{10ffff}\p{Emoji_Presentation}]/u

function cut(spans: readonly Span[], width: number): readonly Span[] {
  const kept: Span[] = []
  let left = width
  for (const span of spans) {
    let text = ''
    for (const char of escapedLine(span.text)) {
      left -= wide.test(char) ? 2 : 1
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
