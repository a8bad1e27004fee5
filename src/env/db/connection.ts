import Database from 'better-sqlite3'
import { closeSync, existsSync, fsyncSync, openSync } from 'node:fs'
import { dirname } from 'node:path'
import { tryOr } from '../expected-errors.js'
import type { SqlFailure, Write } from './messages.js'
import type { SqlOp, SqlRow, SqlValue } from './sql.js'

/** The limit of the prepared statement cache. It is only a safety bound, because skepd has far fewer statements. */
const preparedStatements = 500
/** Keep the page cache small, because most rows are read only once, at startup. The default would waste 16 MB. */
const cacheKiB = 1024

/** How long to wait for a lock held by a tool such as `sqlite3`. */
const busyTimeoutMs = 5000

/** The codes that SQLite gives for a full disk, or for one without free inodes. */
const mayBeDiskFull = /^SQLITE_(FULL|CANTOPEN|IOERR_SHM)/
/** The error codes that point to the disk, and not to one particular write. */
const diskFault = /^SQLITE_(FULL|CANTOPEN|IOERR|BUSY)/

/** The only connection that writes to the database. It runs in the thread of `worker.ts`. */
export class DatabaseConnection {
  readonly #db: Database.Database
  readonly #statements = new Map<string, Database.Statement>()
  /** The first error in each failed chain, by name. Once a write fails, all later ones in its `chain` fail too. */
  readonly #broken = new Map<string, SqlFailure>()
  readonly #freeUpSpace: () => boolean

  /** Like the constructor, but frees up space and tries again if the disk is full. */
  static open(path: string, schema: readonly string[], freeUpSpace: () => boolean): DatabaseConnection {
    for (;;) {
      try {
        return new DatabaseConnection(path, schema, freeUpSpace)
      } catch (error) {
        if (!mayBeDiskFull.test(toFailure(error).code) || !freeUpSpace()) throw error
      }
    }
  }

  /**
   * Opens or creates `path` (mode 0600) and runs `schema`, whose statements must be idempotent.
   * @param freeUpSpace frees a little of a full disk, and returns false if it cannot.
   */
  constructor(path: string, schema: readonly string[], freeUpSpace = () => false) {
    this.#freeUpSpace = freeUpSpace
    createPrivate(path)
    this.#db = new Database(path, { timeout: busyTimeoutMs })
    try {
      this.#db.pragma('journal_mode = WAL')
      // An acknowledged Raft vote or log entry must survive a power loss, which NORMAL mode does not guarantee.
      this.#db.pragma('synchronous = FULL')
      this.#db.pragma(`cache_size = -${cacheKiB}`)
      this.#db.pragma('foreign_keys = ON')
      for (const sql of schema) this.#db.exec(sql)
    } catch (error) {
      this.#db.close()
      throw error
    }
  }

  /**
   * Commits the writes in one transaction, with one fsync. Each write is atomic: a failed write stores nothing and does
   * not affect the others, except that later writes with the same `chain` name fail too.
   * @returns the failures, keyed by the index in `writes`.
   */
  commit(writes: readonly Write[]): Map<number, SqlFailure> {
    const [broken] = writes.flatMap(({ chain }) =>
      chain === undefined ? [] : (this.#broken.get(chain) ?? []),
    )
    const failure = broken ?? this.#tryCommit(writes)
    const failures = new Map<number, SqlFailure>()
    if (failure === undefined) return failures
    // The shared transaction has failed. Unless the disk is at fault, retry each write in a transaction of its own, so
    // that the good ones succeed.
    const failsAll = writes.length === 1 || (broken === undefined && diskFault.test(failure.code))
    for (const [position, write] of writes.entries()) {
      const own = failsAll ? failure : this.commit([write]).get(0)
      if (own === undefined) continue
      failures.set(position, own)
      if (write.chain !== undefined) this.#broken.set(write.chain, own)
    }
    return failures
  }

  #tryCommit(writes: readonly Write[], isRetry = false): SqlFailure | undefined {
    try {
      this.#db.exec('BEGIN IMMEDIATE')
      for (const { ops } of writes) for (const { sql, params } of ops) this.#prepare(sql).run(...params)
      this.#db.exec('COMMIT')
      return undefined
    } catch (error) {
      if (this.#db.inTransaction) this.#db.exec('ROLLBACK')
      const failure = toFailure(error)
      // The first retry frees no space, because a checkpoint alone may let the write-ahead log reuse its file.
      if (!mayBeDiskFull.test(failure.code) || (isRetry && !this.#freeUpSpace())) return failure
      // If the database file cannot grow either, the commit reports that.
      tryOr(undefined, () => this.checkpoint())
      return this.#tryCommit(writes, true)
    }
  }

  read(op: SqlOp): SqlRow[] {
    return this.#prepare(op.sql).all(...op.params) as Record<string, SqlValue>[]
  }

  /**
   * Copies the write-ahead log into the database file, without waiting for other connections. If everything was copied,
   * the next commit reuses the log file from its start.
   */
  checkpoint(): void {
    this.#db.pragma('wal_checkpoint(PASSIVE)')
  }

  /** Closes the connection. If it was the last one, SQLite also deletes the write-ahead log. */
  close(): void {
    this.#statements.clear()
    this.#db.close()
  }

  #prepare(sql: string): Database.Statement {
    const known = this.#statements.get(sql)
    if (known !== undefined) return known
    const statement = this.#db.prepare(sql)
    if (this.#statements.size >= preparedStatements) this.#statements.clear()
    this.#statements.set(sql, statement)
    return statement
  }
}

/** Copies a consistent snapshot of the database without blocking writers. @throws if `into` exists. */
export function copyDatabaseFile(path: string, into: string): void {
  createPrivate(into)
  const db = new Database(path, { readonly: true, timeout: busyTimeoutMs })
  try {
    db.prepare('VACUUM INTO ?').run(into)
  } finally {
    db.close()
  }
}

function createPrivate(path: string): void {
  if (path === ':memory:' || existsSync(path)) return
  closeSync(openSync(path, 'a', 0o600))
  // Sync the directory, so that the new file's name survives a power loss too.
  const directory = openSync(dirname(path), 'r')
  try {
    fsyncSync(directory)
  } finally {
    closeSync(directory)
  }
}

export function toFailure(error: unknown): SqlFailure {
  if (!(error instanceof Error)) return { code: 'UNKNOWN', message: String(error) }
  const code = 'code' in error && typeof error.code === 'string' ? error.code : error.name
  return { code, message: error.message }
}
