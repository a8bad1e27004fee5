import type { Env } from './env.js'

const waiting: (() => void)[] = []

/**
 * Resolves in a later turn of the event loop, and for one caller in each turn. Many parts of a manager may have much to
 * do at once; elections and clients get theirs in between.
 */
export function ownTurn(): Promise<void> {
  return new Promise((resolve) => {
    waiting.push(resolve)
    if (waiting.length === 1) setImmediate(next)
  })
}

function next(): void {
  const resolve = waiting.shift()
  if (waiting.length > 0) setImmediate(next)
  resolve?.()
}

/** How long one stretch of work may hold the event loop. */
const sliceMs = 4

/**
 * Calls `fn` for each item and gives way to other work every few milliseconds. Stops early, without an error,
 * when `signal` aborts.
 */
export async function inSlices<T>(
  env: Env,
  items: Iterable<T>,
  fn: (item: T) => void,
  signal?: AbortSignal,
): Promise<void> {
  let endMs = env.monotonicMs() + sliceMs
  for (const item of items) {
    if (signal?.aborted === true) return
    fn(item)
    if (env.monotonicMs() < endMs) continue
    await ownTurn()
    endMs = env.monotonicMs() + sliceMs
  }
}
