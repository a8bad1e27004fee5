import { firstError, ProgramError } from './programs.js'

/**
 * Applies `entries` in one batch by calling `run`, which invokes an external program such as `bridge`. If the batch
 * fails, each half is retried separately, so that one bad entry does not block the others.
 * @param run must be idempotent.
 * @returns the entries that the program rejected, each with a one-line reason.
 * @throws {ProgramError} if the program is missing or was killed.
 */
export async function refusedOf<T>(
  entries: readonly T[],
  run: (entries: readonly T[]) => Promise<void>,
): Promise<ReadonlyMap<T, string>> {
  if (entries.length === 0) return new Map()
  try {
    await run(entries)
    return new Map()
  } catch (error) {
    if (!(error instanceof ProgramError) || error.exitCode === undefined) throw error
    if (entries.length === 1) return new Map(entries.map((entry) => [entry, firstError(error)]))
    const half = entries.length >> 1
    const first = await refusedOf(entries.slice(0, half), run)
    return new Map([...first, ...(await refusedOf(entries.slice(half), run))])
  }
}
