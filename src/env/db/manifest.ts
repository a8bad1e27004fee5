import type { SealedColumn } from './reseal.js'
import type { Sealer } from './seal.js'
import { blobColumn, textColumn, type SqlOp, type Database } from './sql.js'

/**
 * An encrypted summary of a group of database tables, updated in the same transaction as the tables. Row encryption
 * authenticates each row on its own; the manifest also detects missing rows and altered plaintext columns.
 */
export interface Manifest {
  /** The name of the group of tables, as shown in error messages. */
  readonly name: string
  /** Describes the tables' contents, for example with row counts and a digest. Must be serializable as JSON. */
  readonly summary: object
}

export const manifestSchema = `CREATE TABLE IF NOT EXISTS manifests (
    name TEXT PRIMARY KEY, data BLOB NOT NULL) WITHOUT ROWID`

const getSealContext = (name: string) => `manifest ${name}`

/** Tells `reseal` which column of the `manifests` table to re-encrypt when the key changes. */
export const sealedManifests: SealedColumn = {
  table: 'manifests',
  column: 'data',
  key: ['name'],
  context: (row) => getSealContext(textColumn(row, 'name')),
}

export function putManifest(sealer: Sealer, { name, summary }: Manifest): SqlOp {
  const data = sealer.seal(Buffer.from(JSON.stringify(summary)), getSealContext(name))
  return { sql: 'INSERT OR REPLACE INTO manifests (name, data) VALUES (?, ?)', params: [name, data] }
}

/** Returns the stored summary, or undefined if there is none. @throws {SealError} if it is corrupt. */
export async function readManifest(
  db: Pick<Database, 'read'>,
  sealer: Sealer,
  name: string,
): Promise<unknown> {
  const [row] = await db.read('SELECT data FROM manifests WHERE name = ?', [name])
  return row && JSON.parse(Buffer.from(sealer.open(blobColumn(row, 'data'), getSealContext(name))).toString())
}
