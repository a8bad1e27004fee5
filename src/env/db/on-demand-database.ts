import type { Env } from '../env.js'
import { DatabaseError, type Database, type SqlOp, type SqlRow, type SqlValue } from './sql.js'

type OpenDatabase = Omit<Database, 'copyTo'>

/** A new thread costs about 0.1 s of CPU time, so keep the thread through the short pauses of a deployment. */
export const closeAfterIdleMs = 30_000

/**
 * A database that stops its worker thread while idle, to save the thread's 10 MB of memory. The next call reopens the
 * database. Calls stay in order, and otherwise behave as on a `Database`.
 */
export class OnDemandDatabase {
  readonly #env: Pick<Env, 'after'>
  readonly #open: () => Promise<OpenDatabase>
  readonly #path: string
  #opened: Promise<OpenDatabase> | undefined
  /** Resolves when the most recently stopped thread has closed the database file. */
  #closing: Promise<void> = Promise.resolve()
  #calls = 0
  #cancelIdleTimer: () => void = () => undefined
  #isClosed = false

  private constructor(env: Pick<Env, 'after'>, open: () => Promise<OpenDatabase>, first: OpenDatabase) {
    this.#env = env
    this.#open = open
    this.#path = first.path
    this.#opened = Promise.resolve(first)
    this.#closeWhenIdle()
  }

  /** @throws if the first `open` fails. If a later reopen fails, the pending calls fail and the next call retries. */
  static async open(env: Pick<Env, 'after'>, open: () => Promise<OpenDatabase>): Promise<OnDemandDatabase> {
    return new OnDemandDatabase(env, open, await open())
  }

  write(ops: readonly SqlOp[]): Promise<void> {
    return this.#use((db) => db.write(ops))
  }

  read(sql: string, params?: readonly SqlValue[]): Promise<readonly SqlRow[]> {
    return this.#use((db) => db.read(sql, params))
  }

  close(): Promise<void> {
    this.#isClosed = true
    this.#cancelIdleTimer()
    this.#closeThread()
    return this.#closing
  }

  async #use<T>(call: (db: OpenDatabase) => Promise<T>): Promise<T> {
    if (this.#isClosed) throw new DatabaseError(this.#path, 'CLOSED', `${this.#path} is closed`)
    this.#cancelIdleTimer()
    this.#calls++
    try {
      return await (this.#opened ??= this.#reopen()).then(call)
    } finally {
      if (--this.#calls === 0) this.#closeWhenIdle()
    }
  }

  async #reopen(): Promise<OpenDatabase> {
    try {
      await this.#closing
      return await this.#open()
    } catch (error) {
      this.#opened = undefined
      throw error
    }
  }

  #closeWhenIdle(): void {
    if (!this.#isClosed) this.#cancelIdleTimer = this.#env.after(closeAfterIdleMs, () => this.#closeThread())
  }

  #closeThread(): void {
    // If `open` failed, the calls that waited for it have already reported the error.
    const ignore = () => undefined
    this.#closing = this.#opened?.then((db) => db.close(), ignore) ?? this.#closing
    this.#opened = undefined
  }
}
