// The ledger is a local file with the results of the long tests. It lets a run resume, and tells what a release needs.
import { appendFileSync, existsSync, mkdirSync, readFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { concerns } from './areas.js'

/** One line of JSON for each run of a file. */
export const ledgerPath = 'build/soak/ledger.jsonl'

export interface Row {
  /** Relative to `test`. */
  readonly file: string
  /** Missing if the working tree had changes. */
  readonly commit?: string | undefined
  readonly seed: number
  readonly seconds: number
  readonly result: 'passed' | 'failed'
}

/** Returns the latest row of each file. */
export function readLedger(): ReadonlyMap<string, Row> {
  const lines = existsSync(ledgerPath) ? readFileSync(ledgerPath, 'utf8').split('\n').filter(Boolean) : []
  return new Map(lines.map((line) => JSON.parse(line) as Row).map((row) => [row.file, row]))
}

export function appendRow(row: Row, path = ledgerPath): void {
  mkdirSync(dirname(path), { recursive: true })
  appendFileSync(path, `${JSON.stringify(row)}\n`)
}

/**
 * Returns the reason why a file must run, or undefined if its last result still counts.
 * @param changesSince the paths that have changed since a commit, or undefined if it is not an ancestor of HEAD.
 */
export function reasonToRun(
  row: Row | undefined,
  changesSince: (commit: string) => readonly string[] | undefined,
): string | undefined {
  if (row === undefined) return 'has not run yet'
  if (row.result === 'failed') return `failed with seed ${row.seed}`
  if (row.commit === undefined) return 'ran with uncommitted changes'
  const changes = changesSince(row.commit)
  if (changes === undefined) return `ran on ${row.commit}, which is not an ancestor of HEAD`
  const change = changes.find((path) => concerns(path, row.file))
  return change === undefined ? undefined : `ran before ${change} changed`
}
