import type { Env } from './env.js'

type Turns = Pick<Env, 'defer'>

/** The callers of `ownTurn` that are waiting, per event loop. A simulated cluster has one loop for each node. */
const queues = new WeakMap<Env['defer'], (() => void)[]>()

/**
 * Waits for a later event loop iteration. Only one waiting caller resumes per iteration, so Raft elections and client
 * requests still get to run when a manager has a lot of background work.
 */
export function ownTurn({ defer }: Turns): Promise<void> {
  const waiting = queues.get(defer) ?? []
  queues.set(defer, waiting)
  const next = () => {
    const resolve = waiting.shift()
    if (waiting.length > 0) defer(next)
    resolve?.()
  }
  return new Promise((resolve) => {
    if (waiting.push(resolve) === 1) defer(next)
  })
}

/** How long one slice of work may block the event loop. */
const sliceMs = 4

/** Calls `fn` for each item, yielding to the event loop every few ms. Stops silently when `signal` aborts. */
export async function inSlices<T>(
  env: Pick<Env, 'defer' | 'monotonicMs'>,
  items: Iterable<T>,
  fn: (item: T) => void,
  signal?: AbortSignal,
): Promise<void> {
  let endMs = env.monotonicMs() + sliceMs
  for (const item of items) {
    if (signal?.aborted === true) return
    fn(item)
    if (env.monotonicMs() < endMs) continue
    await ownTurn(env)
    endMs = env.monotonicMs() + sliceMs
  }
}
