import { once } from 'node:events'
import { connect } from 'node:net'
import { basename, join } from 'node:path'
import { createInterface } from 'node:readline'
import { text } from 'node:stream/consumers'
import { setImmediate } from 'node:timers/promises'
import { getHeapCodeStatistics, getHeapSnapshot, getHeapStatistics } from 'node:v8'
import { isMainThread } from 'node:worker_threads'

/** Node.js preloads this file into each thread of a node's programs. It responds to the requests of `probes.ts`. */

export interface Heap {
  /** The size of the objects and buffers that survive a garbage collection, excluding `codeBytes`. */
  readonly dataBytes: number
  /** The size of bytecode and machine code. It grows as functions become hot, but is bounded by the program's size. */
  readonly codeBytes: number
}

export type Question = 'heap' | 'snapshot'

async function measure(): Promise<Heap> {
  // Finalizers run between collections, and release more.
  for (let pass = 0; pass < 2; pass++) {
    globalThis.gc?.()
    await setImmediate()
  }
  const code = getHeapCodeStatistics()
  const codeBytes = code.code_and_metadata_size + code.bytecode_and_metadata_size
  const { used_heap_size: used, external_memory: external } = getHeapStatistics()
  return { dataBytes: used + external - codeBytes, codeBytes }
}

const folder = new URL(import.meta.url).searchParams.get('folder') ?? ''
// Skep starts its other programs with this path and an empty environment.
process.execPath = join(folder, 'node')

const test = connect(join(folder, 'probe.sock'))
await once(test, 'connect')
test.unref()
const send = (value: unknown) => test.write(`${JSON.stringify(value)}\n`)
send(isMainThread ? basename(process.argv[1] ?? '', '.js') : 'thread')
createInterface(test)
  .on('error', () => test.destroy())
  .on('line', (question) => {
    void (question === 'snapshot' ? text(getHeapSnapshot()) : measure()).then(send)
  })
