import Database from 'better-sqlite3'
import { chmodSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { OptionError } from './options.js'

/**
 * Locks the data root for this process. The lock is an SQLite lock on a dedicated file, so the kernel releases it even
 * if the process crashes.
 * @returns a function that releases the lock.
 * @throws {OptionError} if another daemon holds the lock, or the directory is not writable.
 */
export function lockDataRoot(dataRoot: string): () => void {
  const pidPath = join(dataRoot, 'skepd.pid')
  try {
    mkdirSync(dataRoot, { recursive: true, mode: 0o711 })
  } catch (error) {
    throw new OptionError(`cannot use the data root ${dataRoot}: ${(error as Error).message}`, {
      cause: error,
    })
  }
  let lock: Database.Database | undefined
  loadSqlite()
  try {
    const path = join(dataRoot, 'skepd.lock')
    // Keep the lock file private, because any user who can read it could lock it.
    writeFileSync(path, '', { mode: 0o600, flag: 'a' })
    chmodSync(path, 0o600)
    lock = new Database(path, { timeout: 0 })
    lock.exec('BEGIN EXCLUSIVE')
  } catch (error) {
    lock?.close()
    const isTaken = (error as { code?: string }).code === 'SQLITE_BUSY'
    if (!isTaken) throw new OptionError(`cannot use the data root ${dataRoot}: ${(error as Error).message}`)
    throw new OptionError(`another skepd (pid ${readPid(pidPath)}) already uses the data root ${dataRoot}`)
  }
  writeFileSync(pidPath, `${process.pid}\n`)
  const held = lock
  return () => {
    rmSync(pidPath, { force: true })
    held.close()
  }
}

/** @throws {OptionError} if SQLite's native module is missing or was built for another version of Node.js. */
function loadSqlite(): void {
  try {
    new Database(':memory:').close()
  } catch (error) {
    throw new OptionError(
      `cannot load SQLite for Node.js ${process.version}: run "npm rebuild better-sqlite3", with --global if skep was installed so`,
      { cause: error },
    )
  }
}

/**
 * Writes the process ID to `path`. Behaviour: moby pkg/pidfile.
 * @returns a function that removes the file.
 * @throws {OptionError} if the file names a running process, or cannot be written.
 */
export function writePidfile(path: string): () => void {
  const old = Number(readPid(path))
  if (Number.isInteger(old) && old > 0 && old !== process.pid && isAlive(old)) {
    throw new OptionError(
      `pid file found, ensure skepd is not running or delete ${path} (process ${old} is alive)`,
    )
  }
  try {
    writeFileSync(path, String(process.pid))
  } catch (error) {
    throw new OptionError(`cannot write the pid file ${path}: ${(error as Error).message}`, { cause: error })
  }
  return () => rmSync(path, { force: true })
}

function readPid(path: string): string {
  try {
    return readFileSync(path, 'utf8').trim()
  } catch {
    return 'unknown'
  }
}

function isAlive(pid: number): boolean {
  try {
    process.kill(pid, 0)
    return true
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'EPERM'
  }
}
