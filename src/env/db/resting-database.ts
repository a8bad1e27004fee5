import type { Env } from '../env.js'
import { DatabaseError, type Database, type SqlOp, type SqlRow, type SqlValue } from './sql.js'

type Awake = Omit<Database, 'copyTo'>

/** A new thread costs about 0.1 s of CPU time, so the thread outlasts the pauses of a deployment. */
export const restAfterMs = 30_000

/**
 * A database that stops its worker thread while idle, to save the thread's 10 MB of memory. The next call reopens the
 * database. Calls stay in order, and otherwise behave as on a `Database`.
 */
export class RestingDatabase {
  readonly #env: Pick<Env, 'after'>
  readonly #open: () => Promise<Awake>
  readonly #path: string
  #awake: Promise<Awake> | undefined
  /** Resolves when the most recently stopped thread has closed the database file. */
  #resting: Promise<void> = Promise.resolve()
  #calls = 0
  #cancelRest: () => void = () => undefined
  #isClosed = false

  private constructor(env: Pick<Env, 'after'>, open: () => Promise<Awake>, first: Awake) {
    this.#env = env
    this.#open = open
    this.#path = first.path
    this.#awake = Promise.resolve(first)
    this.#restLater()
  }

  /** @throws if the first `open` fails. If a later reopen fails, the pending calls fail and the next call retries. */
  static async open(env: Pick<Env, 'after'>, open: () => Promise<Awake>): Promise<RestingDatabase> {
    return new RestingDatabase(env, open, await open())
  }

  write(ops: readonly SqlOp[]): Promise<void> {
    return this.#use((db) => db.write(ops))
  }

  read(sql: string, params?: readonly SqlValue[]): Promise<readonly SqlRow[]> {
    return this.#use((db) => db.read(sql, params))
  }

  close(): Promise<void> {
    this.#isClosed = true
    this.#cancelRest()
    this.#rest()
    return this.#resting
  }

  async #use<T>(call: (db: Awake) => Promise<T>): Promise<T> {
    if (this.#isClosed) throw new DatabaseError(this.#path, 'CLOSED', `${this.#path} is closed`)
    this.#cancelRest()
    this.#calls++
    try {
      return await (this.#awake ??= this.#wake()).then(call)
    } finally {
      if (--this.#calls === 0) this.#restLater()
    }
  }

  async #wake(): Promise<Awake> {
    try {
      await this.#resting
      return await this.#open()
    } catch (error) {
      this.#awake = undefined
      throw error
    }
  }

  #restLater(): void {
    if (!this.#isClosed) this.#cancelRest = this.#env.after(restAfterMs, () => this.#rest())
  }

  #rest(): void {
    // If `open` failed, the calls that waited for it have already reported the error.
    const ignore = () => undefined
    this.#resting = this.#awake?.then((db) => db.close(), ignore) ?? this.#resting
    this.#awake = undefined
  }
}
