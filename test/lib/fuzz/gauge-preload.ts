import { once } from 'node:events'
import { connect } from 'node:net'
import { getHeapStatistics } from 'node:v8'
import { isMainThread } from 'node:worker_threads'
import { threadMs } from './thread-time.js'

/** Node.js loads this file into each program under attack. It answers the questions of `gauge.ts`. */

export interface Reading {
  /** Processor time of the main thread since the last reading: in all, and the most without a turn for timers. */
  readonly busyMs: number
  readonly longestMs: number
  /** Objects and buffers. */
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
