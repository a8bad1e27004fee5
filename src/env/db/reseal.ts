import type { Sealer } from './seal.js'
import { blobColumn, type SqlOp, type SqlRow, type SqlValue, type Database } from './sql.js'

/** A database column whose values are encrypted. */
export interface SealedColumn {
  readonly table: string
  readonly column: string
  readonly key: readonly string[]
  /** Returns the context that the row's payload was encrypted with (see `Sealer.seal`). */
  readonly context: (row: SqlRow) => string
}

/** The rows per batch. Re-encrypting one batch takes a few milliseconds. */
const pageRows = 50

/**
 * Re-encrypts with the current key all rows that still use an older one. Skips rows that are written concurrently,
 * because writers already use the current key. It is safe to abort and run again.
 * @throws {SealError} if a row cannot be decrypted.
 * @throws {DatabaseError} if a query fails.
 * @throws the abort reason if `signal` aborts.
 */
export async function reseal(
  db: Pick<Database, 'read' | 'write'>,
  sealer: Sealer,
  { table, column, key, context }: SealedColumn,
  signal: AbortSignal,
): Promise<void> {
  const keys = key.join(', ')
  const placeholders = key.map(() => '?').join(', ')
  const isRow = key.map((each) => `${each} = ?`).join(' AND ')
  // Wait for queued writes, which may still use the old key.
  await db.write([])
  let after: readonly SqlValue[] | undefined
  for (;;) {
    signal.throwIfAborted()
    const isNext = after === undefined ? '' : `WHERE (${keys}) > (${placeholders})`
    const rows = await db.read(
      `SELECT * FROM ${table} ${isNext} ORDER BY ${keys} LIMIT ${pageRows}`,
      after ?? [],
    )
    const ops: SqlOp[] = []
    for (const row of rows) {
      if (row[column] === null) continue
      const sealed = blobColumn(row, column)
      if (sealed[0] === sealer.currentKeyId) continue
      const rowContext = context(row)
      ops.push({
        sql: `UPDATE ${table} SET ${column} = ? WHERE ${isRow} AND ${column} = ?`,
        params: [
          sealer.seal(sealer.open(sealed, rowContext), rowContext),
          ...getPrimaryKey(row, key),
          sealed,
        ],
      })
    }
    if (ops.length > 0) await db.write(ops)
    const last = rows.at(-1)
    if (last === undefined || rows.length < pageRows) return
    after = getPrimaryKey(last, key)
  }
}

function getPrimaryKey(row: SqlRow, key: readonly string[]): readonly SqlValue[] {
  return key.map((each) => row[each] ?? null)
}
