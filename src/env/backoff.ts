/** Limits of an exponential backoff, in milliseconds. */
export interface Backoff {
  readonly firstMs: number
  readonly maxMs: number
}

/** Returns the delay before a retry. It doubles with each failure. @param failures the count so far, from 1. */
export function backoffMs({ firstMs, maxMs }: Backoff, failures: number): number {
  return Math.min(firstMs * 2 ** (failures - 1), maxMs)
}
