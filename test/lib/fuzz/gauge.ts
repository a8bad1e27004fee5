import { once } from 'node:events'
import { mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { createServer, type Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import type { TestContext } from 'node:test'
import { eventually } from '../eventually.js'
import type { Question, Reading } from './gauge-preload.js'

/** Measures one process from inside. Calls must not overlap. They throw if the process has ended. */
export class Gauge {
  readonly #pid: number
  readonly #socket: Socket
  readonly #lines: AsyncIterator<string>
  #longestMs = 0

  constructor(pid: number, socket: Socket, lines: AsyncIterator<string>) {
    this.#pid = pid
    this.#socket = socket
    this.#lines = lines
  }

  get openFiles(): number {
    return readdirSync(`/proc/${this.#pid}/fd`).length
  }

  /** Waits for the next turn of the process's timers. @returns its processor time since the last call. */
  async busyMs(): Promise<number> {
    return (await this.#ask('read')).busyMs
  }

  /** The most processor time that one turn of the event loop has taken since the last call. */
  async longestTurnMs(): Promise<number> {
    await this.#ask('read')
    const longestMs = this.#longestMs
    this.#longestMs = 0
    return longestMs
  }

  /** @param collects whether to collect garbage first, which is slow. */
  async usedBytes(collects: boolean): Promise<number> {
    return (await this.#ask(collects ? 'collect' : 'read')).bytes
  }

  async #ask(question: Question): Promise<Reading> {
    this.#socket.write(question)
    const line = await this.#lines.next()
    if (line.done === true) throw new Error(`process ${this.#pid} has ended`)
    const reading = JSON.parse(line.value) as Reading
    this.#longestMs = Math.max(this.#longestMs, reading.longestMs)
    return reading
  }
}

/**
 * Installs a gauge in every Node.js program that this process starts from now on.
 * @returns a function that finds the gauge of a process, and a directory for the test's files.
 */
export async function installGauges(t: TestContext) {
  const directory = mkdtempSync(join(tmpdir(), 'skep-fuzz-'))
  const gauges = new Map<number, Gauge>()
  const greet = async (socket: Socket) => {
    const reader = createInterface(socket.unref()).on('error', () => reader.close())
    const lines = reader[Symbol.asyncIterator]()
    const pid = Number((await lines.next()).value)
    gauges.set(pid, new Gauge(pid, socket, lines))
  }
  const path = join(directory, 'gauge.sock')
  const server = createServer((socket) => void greet(socket)).listen(path)
  t.after(() => {
    server.close()
    rmSync(directory, { recursive: true, force: true })
  })
  await once(server, 'listening')
  process.env['SKEP_TEST_GAUGE'] = path
  process.env['NODE_OPTIONS'] = `--expose-gc --import=${new URL('./gauge-preload.js', import.meta.url).href}`
  return {
    directory,
    gaugeOf: (pid: number) => eventually(`the gauge of process ${pid}`, () => gauges.get(pid)),
  }
}
