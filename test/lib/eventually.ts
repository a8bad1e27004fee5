const firstPauseMs = 20
const maxPauseMs = 250
/** An attempt that starts programs is slow, and its repetition would take the CPU from the daemons that it waits for. */
const pausePerAttempt = 2
const maxPauseAfterSlowAttemptMs = 1500

/**
 * How long tests wait for a condition. It is long because it only detects hangs: machine load must not decide whether a
 * test passes.
 */
export const waitTimeoutMs = 300_000

/**
 * Retries `attempt` until it returns a value other than undefined or false without throwing, and resolves with that
 * value. After `waitTimeoutMs`, fails with `what` and the last error. The interval grows, to save CPU time.
 * @param isTimed keeps the pauses short after slow attempts too, for a benchmark.
 */
export async function eventually<T>(
  what: string,
  attempt: () => T | undefined | false | Promise<T | undefined | false>,
  { isTimed = false } = {},
): Promise<T> {
  const startedMs = performance.now()
  let last: unknown
  for (;;) {
    const attemptedMs = performance.now()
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
    const pauseMs = Math.max(
      firstPauseMs,
      Math.min(waitedMs / 10, maxPauseMs),
      isTimed ? 0 : Math.min(pausePerAttempt * (performance.now() - attemptedMs), maxPauseAfterSlowAttemptMs),
    )
    await new Promise((resolve) => setTimeout(resolve, pauseMs))
  }
}
