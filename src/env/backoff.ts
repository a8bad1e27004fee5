/** Limits of an exponential backoff, in milliseconds. */
export interface Backoff {
  readonly firstMs: number
  readonly maxMs: number
}

/**
 * Returns the delay before a retry, which doubles with each failure.
 * @param failures the number of failures so far, at least 1.
 */
export function backoffMs({ firstMs, maxMs }: Backoff, failures: number): number {
  return Math.min(firstMs * 2 ** (failures - 1), maxMs)
}
