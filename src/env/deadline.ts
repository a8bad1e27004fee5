import { setMaxListeners } from 'node:events'
import type { Env } from './env.js'

/** Runs `work` with a signal that aborts after `delayMs`. Leaves no timer behind. */
export async function withDeadline<T>(
  env: Env,
  delayMs: number,
  work: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const abort = new AbortController()
  // Disable Node's listener leak warning, because every task on this node may be listening to the same signal.
  setMaxListeners(0, abort.signal)
  const cancel = env.after(delayMs, () => abort.abort(new Error(`it took longer than ${delayMs} ms`)))
  try {
    return await work(abort.signal)
  } finally {
    cancel()
  }
}

/** Resolves with the result of `work`, or with undefined after `delayMs`. A timeout does not cancel the work. */
export async function inTime<T>(env: Env, delayMs: number, work: Promise<T>): Promise<T | undefined> {
  let cancel: () => void = () => undefined
  const timedOut = new Promise<undefined>((resolve) => {
    cancel = env.after(delayMs, () => resolve(undefined))
  })
  try {
    return await Promise.race([work, timedOut])
  } finally {
    cancel()
  }
}
