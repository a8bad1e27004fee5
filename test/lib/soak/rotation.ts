// Decides which long test runs next, and when to stop.
import type { Ledger, Row } from './ledger.js'

/** A file that takes longer fails. */
const fileLimitSeconds = 15 * 60
/** The most that a complete pass may take on two cores. */
export const passLimitSeconds = 5 * 3600
/** Most tests wait for much of their time, so two cores carry three. */
export const jobsOnTwoCores = 3

/** Runs of one file differ by about this factor. */
const margin = 1.2

export interface Rotation {
  /** In the order of `inTurn`. */
  readonly files: readonly string[]
  readonly ledger: Ledger
  /** How many files run at once. */
  readonly jobs: number
  /** May return Infinity. */
  secondsLeft(): number
  /** Runs a file, and ends it after `limitSeconds`. */
  play(file: string, limitSeconds: number): Promise<Row & { readonly timedOut: boolean }>
  record(row: Row): void
}

/** Sorts files: first those that failed, then those that never ran, then those that have waited longest. */
export function inTurn(files: readonly string[], ledger: Ledger): readonly string[] {
  const hasFailed = (file: string) => Number(ledger.get(file)?.result === 'failed')
  const dateOf = (file: string) => ledger.get(file)?.date ?? ''
  return files.toSorted((a, b) => hasFailed(b) - hasFailed(a) || dateOf(a).localeCompare(dateOf(b)))
}

/** Returns the seed with which a file has failed. Another seed could miss the fault, and turn the row green. */
export function failedSeed(row: Row | undefined): number | undefined {
  return row?.result === 'failed' ? row.seed : undefined
}

/**
 * Runs each file at most once. It passes over a file whose last duration does not fit the time that is left.
 * A file that has never run counts as an average one.
 * @returns the files that got no new row.
 */
export async function rotate(rotation: Rotation): Promise<readonly string[]> {
  const waiting = new Set(rotation.files)
  const interrupted: string[] = []
  const averageSeconds = totalSeconds(rotation.ledger) / Math.max(1, rotation.ledger.size)
  const fits = (file: string) => {
    const expected = (rotation.ledger.get(file)?.seconds ?? averageSeconds) * margin
    return Math.min(expected, fileLimitSeconds) <= rotation.secondsLeft()
  }
  const work = async () => {
    for (let file = [...waiting].find(fits); file !== undefined; file = [...waiting].find(fits)) {
      waiting.delete(file)
      const limitSeconds = Math.min(fileLimitSeconds, rotation.secondsLeft())
      const { timedOut, ...row } = await rotation.play(file, limitSeconds)
      // The end of the rotation is not the file's fault.
      if (timedOut && limitSeconds < fileLimitSeconds) interrupted.push(file)
      else rotation.record(row)
    }
  }
  await Promise.all(Array.from({ length: rotation.jobs }, work))
  return [...interrupted, ...waiting]
}

/** Estimates a complete pass on two cores. */
export function passSeconds(ledger: Ledger): number {
  return totalSeconds(ledger) / jobsOnTwoCores
}

function totalSeconds(ledger: Ledger): number {
  return [...ledger.values()].reduce((sum, { seconds }) => sum + seconds, 0)
}
