import { once } from 'node:events'
import { connect } from 'node:net'
import { getHeapStatistics } from 'node:v8'
import { isMainThread } from 'node:worker_threads'
import { threadMs } from './thread-time.js'

/** Node.js preloads this file into each program under attack. It responds to the requests of `gauge.ts`. */

export interface Reading {
  /** CPU time of the main thread since the last reading: the total, and the longest stretch in which no timer ran. */
  readonly busyMs: number
  readonly longestMs: number
  /** The memory that objects and buffers use. */
  readonly bytes: number
}

export type Question = 'read' | 'collect'

if (isMainThread) {
  const test = connect(process.env['SKEP_TEST_GAUGE'] ?? '')
  await once(test, 'connect')
  test.unref().on('error', () => test.destroy())
  test.write(`${process.pid}\n`)

  let [lastMs, busyMs, longestMs] = [threadMs(), 0, 0]
  let question: string | undefined
  test.on('data', (text) => (question = text.toString()))
  setInterval(() => {
    const spentMs = threadMs() - lastMs
    busyMs += spentMs
    longestMs = Math.max(longestMs, spentMs)
    lastMs += spentMs
    if (question === undefined) return
    if (question === 'collect') globalThis.gc?.()
    const { used_heap_size: heapUsed, external_memory: external } = getHeapStatistics()
    test.write(`${JSON.stringify({ busyMs, longestMs, bytes: heapUsed + external } satisfies Reading)}\n`)
    ;[lastMs, busyMs, longestMs, question] = [threadMs(), 0, 0, undefined]
  }, 2).unref()
}
