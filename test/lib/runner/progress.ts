// Shows a run on a terminal: its failures, and below them one line that counts.
import { inspect } from 'node:util'
import type { Batch } from './batches.js'
import type { JudgedEvent } from './run-files.js'

/** Returns to the start of the line, and erases it. */
const erase = '\r\x1b[K'
/** How much a failure shows of its process's last output, in characters. */
const keptOutput = 10_000

export class Progress {
  readonly #write: (text: string) => void
  readonly #files: number
  /** The last output of each running batch. It explains a crash. */
  readonly #running = new Map<Batch, string>()
  readonly #counts = { files: 0, passed: 0, failed: 0 }

  constructor(batches: readonly Batch[], write: (text: string) => void) {
    this.#files = batches.flatMap(({ paths }) => paths).length
    this.#write = write
  }

  onEvent(batch: Batch, event: JudgedEvent): void {
    let output = this.#running.get(batch) ?? ''
    if (event.type === 'test:stdout' || event.type === 'test:stderr') output += event.data.message
    // Node.js reports an error that follows its test's end only in this way.
    if (event.type === 'test:diagnostic') output += `${event.data.message}\n`
    if (event.verdict === 'passed' || event.verdict === 'failed') this.#counts[event.verdict]++
    if (event.verdict === 'failed' && event.type === 'test:fail') {
      const { error } = event.data.details
      const title = [...new Set([batch.name, event.data.name])].join(': ')
      this.#write(`${erase}✖ ${title}\n${output}${reasonOf(error)}\n\n`)
      output = ''
    }
    this.#running.set(batch, output.slice(-keptOutput))
  }

  onEnd(batch: Batch): void {
    this.#running.delete(batch)
    this.#counts.files += batch.paths.length
  }

  /** Replaces the counting line. */
  draw(seconds: number, columns: number): void {
    const { files, passed, failed } = this.#counts
    const running = [...this.#running.keys()].map(({ name }) => name).join(', ')
    const line = `${Math.round(seconds)} s  ${files}/${this.#files} files  ${passed} passed, ${failed} failed  ${running}`
    this.#write(erase + line.slice(0, columns - 1))
  }

  erase(): void {
    this.#write(erase)
  }
}

function reasonOf(error: Error): string {
  if ('signal' in error && typeof error.signal === 'string')
    return `The process was killed by ${error.signal}.`
  return typeof error.cause === 'string' ? error.cause : inspect(error.cause ?? error)
}
