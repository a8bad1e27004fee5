// Turns expected errors, such as a missing file, into values. All other errors are rethrown.

/** An error's `code`, such as `ENOENT` or `NotFound`, or its class. */
type Expected = string | (abstract new (...args: never) => Error)

/** Whether a system call has failed with one of these codes. */
export function hasErrno(error: unknown, ...codes: readonly string[]): boolean {
  return codes.includes(String((error as NodeJS.ErrnoException | undefined)?.code))
}

/** Returns a handler for `Promise.catch` that turns the expected errors into undefined. */
export function ignoring(...expected: readonly Expected[]): (error: unknown) => undefined {
  return (error) => {
    if (!expected.some((kind) => (typeof kind === 'string' ? hasErrno(error, kind) : error instanceof kind)))
      throw error
  }
}

/** Returns the result of the synchronous `work`, or `fallback` after an expected error. By default, all are expected. */
export function tryOr<const F, T>(fallback: F, work: () => T, ...expected: readonly Expected[]): F | T {
  try {
    return work()
  } catch (error) {
    if (expected.length > 0) ignoring(...expected)(error)
    return fallback
  }
}
