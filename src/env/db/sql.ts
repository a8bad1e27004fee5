/** The value of a column or a parameter. Reads return blobs as plain `Uint8Array`s. */
export type SqlValue = null | number | bigint | string | Uint8Array

/** One statement. Positional parameters (`?`) only. */
export interface SqlOp {
  readonly sql: string
  readonly params: readonly SqlValue[]
}

export type SqlRow = Readonly<Record<string, SqlValue>>

/** A failure of the database. `message` names the file; `code` is SQLite's, such as `SQLITE_FULL`. */
export class DatabaseError extends Error {
  override readonly name = 'DatabaseError'
  readonly code: string
  readonly path: string

  constructor(path: string, code: string, message: string, options?: ErrorOptions) {
    super(message, options)
    this.path = path
    this.code = code
  }
}

/** Returns `row[column]`. @throws {TypeError} if it is not a number. */
export function numberColumn(row: SqlRow, column: string): number {
  const value = row[column]
  if (typeof value !== 'number') throw new TypeError(`column ${column}: number expected`)
  return value
}

/** Returns `row[column]`. @throws {TypeError} if it is not a string. */
export function textColumn(row: SqlRow, column: string): string {
  const value = row[column]
  if (typeof value !== 'string') throw new TypeError(`column ${column}: text expected`)
  return value
}

/** Returns `row[column]`. @throws {TypeError} if it is not a blob. */
export function blobColumn(row: SqlRow, column: string): Uint8Array {
  const value = row[column]
  if (!(value instanceof Uint8Array)) throw new TypeError(`column ${column}: blob expected`)
  return value
}

/** One SQLite file. All methods reject with a `DatabaseError` that names the file. */
export interface Database {
  readonly path: string
  /**
   * Runs `ops` atomically, and resolves once they are synced to disk. Until then, do not modify their arrays or blobs.
   * Writes are applied in call order. A failed write is rolled back, and affects no others unless the disk has failed.
   * @param options.chain links writes that depend on each other. Once a write fails, all later writes with the same
   * chain name fail too, until the file is reopened.
   */
  write(ops: readonly SqlOp[], options?: { readonly chain?: string }): Promise<void>
  /** Sees every write that resolved before the call. Reads hold up writes, so fetch large tables in pages. */
  read(sql: string, params?: readonly SqlValue[]): Promise<readonly SqlRow[]>
  /** Copies all committed data into a new file, as of one moment. Commits continue meanwhile. */
  copyTo(path: string): Promise<void>
  /** Waits for earlier calls, then closes the file. May be called twice. */
  close(): Promise<void>
}
