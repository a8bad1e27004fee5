import type { SealedColumn } from './reseal.js'
import type { Sealer } from './seal.js'
import { blobColumn, textColumn, type SqlOp, type Database } from './sql.js'

/**
 * A sealed summary of some tables, which changes in the same transaction as they do. The seal of a row proves only that
 * row. The manifest proves that no row is missing, and that the unsealed columns are right.
 */
export interface Manifest {
  /** Names the tables in errors. */
  readonly name: string
  /** Plain JSON, such as counts and a digest. */
  readonly summary: object
}

export const manifestSchema = `CREATE TABLE IF NOT EXISTS manifests (
    name TEXT PRIMARY KEY, data BLOB NOT NULL) WITHOUT ROWID`

const contextOf = (name: string) => `manifest ${name}`

/** For `reseal`. */
export const sealedManifests: SealedColumn = {
  table: 'manifests',
  column: 'data',
  key: ['name'],
  context: (row) => contextOf(textColumn(row, 'name')),
}

export function putManifest(sealer: Sealer, { name, summary }: Manifest): SqlOp {
  const data = sealer.seal(Buffer.from(JSON.stringify(summary)), contextOf(name))
  return { sql: 'INSERT OR REPLACE INTO manifests (name, data) VALUES (?, ?)', params: [name, data] }
}

/**
 * @returns the summary, or undefined if none was written.
 * @throws {SealError} if it is damaged.
 */
export async function readManifest(
  db: Pick<Database, 'read'>,
  sealer: Sealer,
  name: string,
): Promise<unknown> {
  const [row] = await db.read('SELECT data FROM manifests WHERE name = ?', [name])
  return row && JSON.parse(Buffer.from(sealer.open(blobColumn(row, 'data'), contextOf(name))).toString())
}
