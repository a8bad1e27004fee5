import { randomInt } from 'node:crypto'
import type { Env } from './env.js'
import type { Logger } from './log.js'
import type { Measure } from './measure.js'
import { pooledRandomBytes } from './random.js'
import { systemAfter } from './system-timer.js'

/**
 * The real clock, timers and randomness of this process.
 * @param measure default: durations interest nobody.
 */
export function systemEnv(log: Logger, measure: Measure = () => undefined): Env {
  return {
    nowMs: () => Date.now(),
    monotonicMs: () => performance.now(),
    after: systemAfter,
    randomInt: (bound) => randomInt(bound),
    randomBytes: pooledRandomBytes,
    log,
    measure,
  }
}
