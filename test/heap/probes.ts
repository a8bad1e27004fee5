import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer, type Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import type { Heap, Question } from './probe-preload.js'

type Ask = (question: Question) => Promise<string | undefined>

/** Inspects the heaps of all Node.js programs and threads of one node. */
export class Probes {
  readonly #folder = mkdtempSync(join(tmpdir(), 'skep-heap-'))
  /** The path of a wrapper to run instead of `node`. */
  readonly node = join(this.#folder, 'node')
  readonly #server = createServer((socket) => void this.#accept(socket))
  readonly #threads = new Map<string, Ask>()

  static async listen(): Promise<Probes> {
    const probes = new Probes()
    const preload = new URL('./probe-preload.js', import.meta.url)
    preload.searchParams.set('folder', probes.#folder)
    const script = `#!/bin/sh\nexec '${process.execPath}' --expose-gc --import '${preload.href}' "$@"\n`
    writeFileSync(probes.node, script, { mode: 0o755 })
    await once(probes.#server.listen(join(probes.#folder, 'probe.sock')), 'listening')
    return probes
  }

  /** Returns the heap sizes by program name, such as `skepd` or `thread`. Duplicate names get a number. */
  heaps(): Promise<ReadonlyMap<string, Heap>> {
    return this.#askAll('heap', [...this.#threads])
  }

  /** The contents of a `.heapsnapshot` file for the main thread of each program. Each takes seconds. */
  snapshots(): Promise<ReadonlyMap<string, string>> {
    return this.#askAll(
      'snapshot',
      [...this.#threads].filter(([name]) => !name.startsWith('thread')),
    )
  }

  close(): void {
    this.#server.close()
    rmSync(this.#folder, { recursive: true, force: true })
  }

  async #askAll<T>(question: Question, threads: readonly [string, Ask][]): Promise<ReadonlyMap<string, T>> {
    const responses = new Map<string, T>()
    for (const [name, ask] of threads) {
      const line = await ask(question)
      if (line !== undefined) responses.set(name, JSON.parse(line) as T)
    }
    return responses
  }

  async #accept(socket: Socket): Promise<void> {
    const reader = createInterface(socket.unref())
    const lines = reader[Symbol.asyncIterator]()
    // A program that has exited sends no response.
    const next = () =>
      lines.next().then(
        (line) => (line.done === true ? undefined : line.value),
        () => undefined,
      )
    socket.on('error', () => reader.close())
    const program = JSON.parse((await next()) ?? '""') as string
    let name = program
    for (let number = 2; this.#threads.has(name); number++) name = `${program}-${number}`
    socket.on('close', () => this.#threads.delete(name))
    this.#threads.set(name, (question) => {
      socket.write(`${question}\n`)
      return next()
    })
  }
}
