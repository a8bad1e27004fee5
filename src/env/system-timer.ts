import type { Env } from './env.js'

/** Longest timer of Node.js, 24 days. Longer ones would fire at once. */
const maxTimerMs = 2 ** 31 - 1

/** The real timer alone, for threads that need no whole `Env`: its randomness loads `node:crypto`, which takes 1 MB. */
export const systemAfter: Env['after'] = (delayMs, fn) => {
  const begin = (leftMs: number): NodeJS.Timeout => {
    if (leftMs <= maxTimerMs) return setTimeout(fn, leftMs)
    return setTimeout(() => (timer = begin(leftMs - maxTimerMs)), maxTimerMs)
  }
  let timer = begin(delayMs)
  return () => clearTimeout(timer)
}
