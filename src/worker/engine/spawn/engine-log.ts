import { closeSync, fstatSync, ftruncateSync, openSync, readSync, watch, type FSWatcher } from 'node:fs'
import { tryOr } from '../../../env/expected-errors.js'
import type { Logger } from '../../../env/log.js'
import { ownValue } from '../../../env/own.js'

/** The log file is truncated when it exceeds this size, after all of it has been forwarded. */
const maxLogFileBytes = 8 << 20
const keptLines = 20

/**
 * Follows the engine's log file, and forwards each line to skepd's log at the same level. The engine writes to a file
 * instead of a pipe, so that it keeps running if skepd is killed.
 */
export class EngineLog {
  readonly #log: Logger
  readonly #fd: number
  readonly #watcher: FSWatcher
  readonly #last: string[] = []
  #position: number
  #partial = Buffer.alloc(0)

  constructor(log: Logger, path: string) {
    this.#log = log
    this.#fd = openSync(path, 'a+', 0o600)
    this.#position = fstatSync(this.#fd).size
    this.#watcher = watch(path, { persistent: false }, () => this.read())
    this.#watcher.on('error', (error) => log.warn({ err: error }, "cannot follow the engine's log"))
  }

  /** The file descriptor for the engine's output. It is in append mode, so writes still work after truncation. */
  get fd(): number {
    return this.#fd
  }

  /** Clears the recent lines kept for `logTail`. Call it before starting a new engine. */
  reset(): void {
    this.read()
    this.#last.length = 0
  }

  /** Forwards the lines that were added to the file since the last call. */
  read(): void {
    const chunk = Buffer.alloc(64 << 10)
    for (;;) {
      const length = readSync(this.#fd, chunk, 0, chunk.length, this.#position)
      if (length === 0) break
      this.#position += length
      const lines = Buffer.concat([this.#partial, chunk.subarray(0, length)])
        .toString('utf8')
        .split('\n')
      this.#partial = Buffer.from(lines.pop() ?? '')
      for (const line of lines.filter((text) => text !== '')) this.#pass(line)
    }
    if (this.#position > maxLogFileBytes) {
      ftruncateSync(this.#fd)
      this.#position = 0
    }
  }

  /**
   * Returns the end of the log, to explain why the engine exited: any unstructured lines at the end, or else the last
   * log message.
   */
  logTail(): string {
    this.read()
    const after = this.#last.findLastIndex((line) => parseLine(line) !== undefined)
    const words = after === this.#last.length - 1 ? this.#last.slice(-1) : this.#last.slice(after + 1)
    const text = words
      .map((line) => parseLine(line)?.message ?? line)
      .filter((line) => !line.startsWith("See 'dockerd --help'"))
      .join(' ')
    return text === '' ? 'it wrote nothing' : text.replace(/^Status: (.*)$/, '$1')
  }

  close(): void {
    this.#watcher.close()
    this.read()
    closeSync(this.#fd)
  }

  #pass(line: string): void {
    this.#last.push(line)
    if (this.#last.length > keptLines) this.#last.shift()
    const { level, message, fields } = parseLine(line) ?? { level: 'info', message: line, fields: {} }
    this.#log[level]({ from: 'dockerd', ...fields }, message)
  }
}

interface LogLine {
  readonly level: 'debug' | 'info' | 'warn' | 'error'
  readonly message: string
  readonly fields: Readonly<Record<string, string>>
}

const levels: Readonly<Record<string, LogLine['level']>> = {
  trace: 'debug',
  debug: 'debug',
  info: 'info',
  warning: 'warn',
  error: 'error',
  fatal: 'error',
  panic: 'error',
}

/** Parses a line in logrus's text format: `time="…" level=info msg="…" key=value`. */
export function parseLine(line: string): LogLine | undefined {
  const pairs = new Map<string, string>()
  for (const [, key = '', value = ''] of line.matchAll(/([\w.-]+)=("(?:[^"\\]|\\.)*"|\S*)/g)) {
    if (!pairs.has(key)) pairs.set(key, value.startsWith('"') ? unquote(value) : value)
  }
  const { time, level = '', msg, ...fields } = Object.fromEntries(pairs)
  const known = ownValue(levels, level)
  if (!line.startsWith('time=') || time === undefined || known === undefined || msg === undefined)
    return undefined
  return { level: known, message: msg, fields }
}

/** Unquotes a Go string literal by parsing it as JSON. If that fails, for example on `\x1b`, just strips the quotes. */
function unquote(text: string): string {
  return tryOr(text.slice(1, -1), () => JSON.parse(text) as string)
}
