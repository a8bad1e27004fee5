import type { Ledger, Row } from '../../../lib/soak/ledger.js'

export function aRow(file: string, fields: Partial<Row> = {}): Row {
  return {
    file,
    date: '2026-03-01T12:00Z',
    commit: '0123abcd',
    seed: 7,
    seconds: 60,
    result: 'passed',
    ...fields,
  }
}

export const ledgerOf = (...rows: readonly Row[]): Ledger => new Map(rows.map((row) => [row.file, row]))
