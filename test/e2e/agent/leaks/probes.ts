import { once } from 'node:events'
import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { createServer, type Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

/** Inspects the heaps of all Node.js programs and threads that run through its wrapper. */
export class Probes {
  readonly #directory = mkdtempSync(join(tmpdir(), 'skep-heap-'))
  /** The path of a wrapper to run instead of `node`. */
  readonly node = join(this.#directory, 'node')
  readonly #threads = new Set<Socket>()
  readonly #server = createServer((socket) => {
    this.#threads.add(socket.unref().resume())
    socket.on('error', () => socket.destroy()).on('close', () => this.#threads.delete(socket))
  })

  static async listen(): Promise<Probes> {
    const probes = new Probes()
    const preload = new URL('./probe-preload.js', import.meta.url)
    preload.searchParams.set('directory', probes.#directory)
    const script = `#!/bin/sh\nexec '${process.execPath}' --import '${preload.href}' "$@"\n`
    writeFileSync(probes.node, script, { mode: 0o755 })
    await once(probes.#server.listen(join(probes.#directory, 'probe.sock')), 'listening')
    return probes
  }

  /** Makes each thread keep `text` in its variable `plantedLeak`. */
  leak(text: string): void {
    for (const socket of this.#threads) socket.write(`${JSON.stringify(['leak', text])}\n`)
  }

  /** Pauses all threads for seconds, and returns the paths of their `.heapsnapshot` files. */
  async snapshots(moment: string): Promise<readonly string[]> {
    const directory = join(this.#directory, moment)
    mkdirSync(directory, { recursive: true })
    const written = Array.from(this.#threads, (socket) => {
      socket.write(`${JSON.stringify(['snapshot', directory])}\n`)
      return new Promise((resolve) => socket.once('data', resolve).once('close', resolve))
    })
    await Promise.all(written)
    const files = readdirSync(directory).map((name) => join(directory, name))
    writeFileSync(join(directory, 'complete'), '')
    return files
  }

  close(): void {
    this.#server.close()
    rmSync(this.#directory, { recursive: true, force: true })
  }
}
