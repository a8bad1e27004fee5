import type { Env } from '../../env/env.js'

/** If a timer fires at least this late, we assume that this process was suspended. */
const lateMs = 1000
const resumeGraceMs = 2000

/**
 * Like `Env.after`, for timers that declare a node dead. If the timer fires late because this process was suspended,
 * `fn` is postponed so that queued messages from nodes are read first.
 */
export function verdictTimer(env: Env, delayMs: number, fn: () => void): () => void {
  const dueMs = env.monotonicMs() + delayMs
  let cancel = env.after(delayMs, () => {
    if (env.monotonicMs() - dueMs < lateMs) fn()
    else cancel = env.after(resumeGraceMs, fn)
  })
  return () => cancel()
}
