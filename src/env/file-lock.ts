import Database from 'better-sqlite3'
import { chmodSync, existsSync, writeFileSync } from 'node:fs'

/**
 * Locks a file, which is created if necessary. The kernel releases the lock even if the process crashes. SQLite takes
 * the lock, because Node.js has no call for it.
 * @returns a function that releases the lock, or undefined if it is taken.
 * @throws {Error} if the file cannot be created or opened.
 */
export function lockFile(path: string): (() => void) | undefined {
  // Keep the file private, because any user who can read it could lock it.
  if (existsSync(path)) chmodSync(path, 0o600)
  else writeFileSync(path, '', { mode: 0o600, flag: 'a' })
  const lock = new Database(path, { timeout: 0 })
  try {
    lock.exec('PRAGMA journal_mode = MEMORY; BEGIN EXCLUSIVE')
    return () => void lock.close()
  } catch (error) {
    lock.close()
    if (error instanceof Database.SqliteError && error.code === 'SQLITE_BUSY') return undefined
    throw error
  }
}
