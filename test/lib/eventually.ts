const firstPauseMs = 20
const maxPauseMs = 250

/**
 * How long tests wait for what has to happen, in ms. It only ends a hang: how busy the machine is must not decide
 * whether a test passes.
 */
export const waitTimeoutMs = 300_000

/**
 * Tries `attempt` again and again until it neither throws nor returns undefined or false, and resolves
 * with what it returned. After `waitTimeoutMs` it fails, naming `what` and the last error. What takes long is asked for
 * more rarely, so that those who are waited for have the processor.
 */
export async function eventually<T>(
  what: string,
  attempt: () => T | undefined | false | Promise<T | undefined | false>,
): Promise<T> {
  const startedMs = performance.now()
  let last: unknown
  for (;;) {
    try {
      const value = await attempt()
      if (value !== undefined && value !== false) return value
      last = undefined
    } catch (error) {
      last = error
    }
    const waitedMs = performance.now() - startedMs
    if (waitedMs > waitTimeoutMs) {
      throw new Error(`waited ${waitTimeoutMs} ms in vain for ${what}`, { cause: last })
    }
    const pauseMs = Math.min(Math.max(firstPauseMs, waitedMs / 10), maxPauseMs)
    await new Promise((resolve) => setTimeout(resolve, pauseMs))
  }
}
