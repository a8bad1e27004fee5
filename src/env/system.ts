import { getHeapStatistics } from 'node:v8'
import type { Env } from './env.js'
import type { Logger } from './log.js'
import type { Measure } from './measure.js'
import { pooledRandomBytes, systemRandomInt } from './random.js'

/** The longest delay that a Node.js timer supports (24 days). A longer timer would fire immediately. */
const maxTimerMs = 2 ** 31 - 1

/**
 * Returns an `Env` that uses the real clock, timers and random numbers.
 * @param measure receives timings, such as how long a transaction took. By default, they are discarded.
 */
export function systemEnv(log: Logger, measure: Measure = () => undefined): Env {
  return {
    nowMs: () => Date.now(),
    monotonicMs: () => performance.now(),
    after(delayMs, fn) {
      const begin = (leftMs: number): NodeJS.Timeout => {
        if (leftMs <= maxTimerMs) return setTimeout(fn, leftMs)
        return setTimeout(() => (timer = begin(leftMs - maxTimerMs)), maxTimerMs)
      }
      let timer = begin(delayMs)
      return () => clearTimeout(timer)
    },
    defer: setImmediate,
    randomInt: systemRandomInt,
    randomBytes: pooledRandomBytes,
    heapLimitBytes: getHeapStatistics().heap_size_limit,
    log,
    measure,
  }
}
