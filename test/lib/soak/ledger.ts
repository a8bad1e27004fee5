// The ledger says when each long test last ran, and how it ended.
import assert from 'node:assert/strict'

export const ledgerPath = 'test/lib/soak/ledger.tsv'

/** The latest run of one file. */
export interface Row {
  /** Relative to `test`. */
  readonly file: string
  /** When it ended, in UTC: `2026-12-30T11:05Z`. */
  readonly date: string
  /** Abbreviated. It ends in `-dirty` if the working tree had changes. */
  readonly commit: string
  readonly seed: number
  readonly seconds: number
  readonly result: 'passed' | 'failed'
}

/** The rows, by their file. */
export type Ledger = ReadonlyMap<string, Row>

/** A release refuses an older row. */
const maxAgeDays = 14

const columns = ['file', 'date', 'commit', 'seed', 'seconds', 'result'] as const
const rowPattern =
  /^(\S+)\t(\d{4}-\d\d-\d\dT\d\d:\d\dZ)\t([\da-f]+(?:-dirty)?)\t(\d+)\t(\d+)\t(passed|failed)$/

/** @throws if a line is not a row or a file has several, as after a merge conflict. */
export function parseLedger(text: string): Ledger {
  const rows = text
    .trimEnd()
    .split('\n')
    .slice(1)
    .map((line): Row => {
      const [, file = '', date = '', commit = '', seed, seconds, result] = rowPattern.exec(line) ?? []
      assert.ok(result === 'passed' || result === 'failed', `${ledgerPath} has a malformed line: ${line}`)
      assert.ok(Date.parse(date) > 0, `${ledgerPath} has a malformed date: ${line}`)
      return { file, date, commit, seed: Number(seed), seconds: Number(seconds), result }
    })
  const ledger = new Map(rows.map((row) => [row.file, row]))
  const hidden = rows.find((row) => ledger.get(row.file) !== row)
  assert.ok(hidden === undefined, `${ledgerPath} has several rows for ${hidden?.file}: keep the newest`)
  return ledger
}

/** Returns the ledger's text, without the rows of files that no longer exist. */
export function formatLedger(ledger: Ledger, files: readonly string[]): string {
  const rows = files.toSorted().flatMap((file) => ledger.get(file) ?? [])
  const lines = [columns, ...rows.map((row) => columns.map((column) => row[column]))]
  return lines.map((cells) => `${cells.join('\t')}\n`).join('')
}

/**
 * Returns the reason why a file's row does not allow a release, or undefined if it does.
 * @param isCurrent whether the row's commit has the code that is to be released.
 */
export function objectionTo(
  row: Row | undefined,
  nowMs: number,
  isCurrent: (row: Row) => boolean,
): string | undefined {
  if (row === undefined) return 'has never run'
  if (row.result === 'failed') return `failed on ${row.commit} with seed ${row.seed}`
  const days = Math.floor((nowMs - Date.parse(row.date)) / 86_400_000)
  // Clocks differ, so a row may be up to a day ahead.
  if (days < -1) return `has a date in the future (${row.date})`
  if (days > maxAgeDays) return `last ran ${days} days ago`
  return isCurrent(row) ? undefined : `last ran on other code (${row.commit})`
}
