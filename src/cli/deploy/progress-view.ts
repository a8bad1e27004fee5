import { escapedLine } from '../../model/printable.js'
import { redraw, type Output } from '../output.js'
import { aimedText } from '../target.js'
import type { ProgressLine } from './progress.js'

/** Shows one line for each service. A terminal gets them redrawn in place, and any other output only their changes. */
export class ProgressView {
  readonly #output: Output
  readonly #isLive: boolean
  #lines: readonly ProgressLine[] = []
  /** The rows above the cursor that the next drawing replaces. */
  #drawn: readonly string[] = []

  constructor(output: Output, terminalType = process.env['TERM']) {
    this.#output = output
    this.#isLive = output.isTTY === true && terminalType !== 'dumb'
  }

  /** @param given the same services, in the same order, in each call. */
  show(given: readonly ProgressLine[]): void {
    const lines = given.map((line) => ({ ...line, text: aimedText(line.text) }))
    const changed = lines.filter(({ text }, at) => text !== this.#lines[at]?.text)
    this.#lines = lines
    if (changed.length > 0) this.#draw(this.#isLive ? this.#fitted() : changed.map(({ text }) => text))
  }

  /** Leaves the last lines on the terminal, at their full length. Call this before printing anything else. */
  keep(): void {
    if (this.#drawn.length === 0) return
    this.#draw(this.#lines.map(({ text }) => text))
    this.#drawn = []
  }

  /** Cuts the lines to the screen, because the cursor cannot return over rows that have wrapped or scrolled away. */
  #fitted(): readonly string[] {
    const [width, height] = [(this.#output.columns || 80) - 1, (this.#output.rows || 24) - 1]
    const open = this.#lines.filter(({ isDone }) => !isDone).slice(0, height - 1)
    const rest = { text: `and ${this.#lines.length - open.length} more` }
    return (this.#lines.length <= height ? this.#lines : [...open, rest]).map(({ text }) => {
      const row = escapedLine(text)
      return row.length <= width ? row : `${row.slice(0, width - 1)}…`
    })
  }

  #draw(rows: readonly string[]): void {
    redraw(this.#output, this.#drawn.length, `${rows.join('\n')}\n`)
    if (this.#isLive) this.#drawn = rows
  }
}
