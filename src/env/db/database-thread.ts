import { once } from 'node:events'
import { Worker } from 'node:worker_threads'
import type { DatabaseReply, DatabaseRequest, SqlFailure, Write } from './messages.js'
import { DatabaseError, type Database, type SqlOp, type SqlRow, type SqlValue } from './sql.js'
import type { Logger } from '../log.js'
import type { BallastClaim } from '../ballast.js'
import { stackTrace } from '../stack-trace.js'

/**
 * Limits on the writes batched into one commit. Beyond these, disk bandwidth is the bottleneck, so a larger batch would
 * only add latency.
 */
const groupOps = 4096
const groupBytes = 4 * 1024 * 1024

interface PendingWrite extends Write {
  readonly resolve: () => void
  readonly reject: (error: Error) => void
}

export interface DatabaseOptions {
  /** Statements that run at every open, so they must be idempotent (`CREATE TABLE IF NOT EXISTS …`). */
  readonly schema: readonly string[]
  readonly log?: Logger
  /** The part of the reserved disk space (see `ballast.ts`) that the database may use if the disk is full. */
  readonly ballast?: BallastClaim | undefined
}

/**
 * One SQLite file (WAL, `synchronous=FULL`) behind a worker thread, so that no fsync blocks the event loop.
 *
 * Group commit: all writes of one event loop turn, and all writes that arrive while the disk is busy, share one
 * transaction and one fsync. Writes are always stored in call order. So do not wait for one write before starting the
 * next, unless the order of the *acknowledgements* matters.
 */
export class DatabaseThread implements Database {
  readonly path: string
  readonly #worker: Worker
  readonly #queue: PendingWrite[] = []
  /** Resolves when the queue is empty, and its last group has been committed. */
  #flushing: Promise<void> | undefined
  /** The requests that await their replies, oldest first. */
  readonly #awaited: ((reply: DatabaseReply) => void)[] = []
  #closing: Promise<void> | undefined
  /** Why the thread has ended. */
  #end: SqlFailure | undefined

  /**
   * Opens `path`, creating it with mode 0600 if it is absent. Its directory must exist.
   * @throws {DatabaseError} if the file cannot be opened or is not a database, or if the schema fails.
   */
  static async open(path: string, options: DatabaseOptions): Promise<DatabaseThread> {
    const db = new DatabaseThread(path, options)
    const { failure } = await db.#nextReply()
    if (failure !== undefined) throw db.#error('open', failure)
    return db
  }

  private constructor(path: string, { schema, ballast, log }: DatabaseOptions) {
    this.path = path
    this.#worker = new Worker(new URL('./worker.js', import.meta.url), {
      workerData: { path, schema, ballast },
    })
    this.#worker.on('message', (reply: DatabaseReply) => {
      this.#awaited.shift()?.(reply)
      // An idle database does not keep the process alive.
      if (this.#awaited.length === 0) this.#worker.unref()
    })
    this.#worker.on('error', (error) => {
      log?.error({ stack: stackTrace(error) }, 'the database thread ended')
      this.#onEnd(error.message)
    })
    this.#worker.on('exit', () => this.#onEnd('unexpected exit'))
  }

  write(ops: readonly SqlOp[], options: { readonly chain?: string } = {}): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#requireOpen()
      this.#queue.push({ ops, chain: options.chain, resolve, reject })
      this.#flushing ??= this.#flush()
    })
  }

  async read(sql: string, params: readonly SqlValue[] = []): Promise<readonly SqlRow[]> {
    this.#requireOpen()
    const { failure, rows = [] } = await this.#request({ kind: 'read', op: { sql, params } })
    if (failure !== undefined) throw this.#error('read from', failure)
    return rows
  }

  async copyTo(into: string): Promise<void> {
    const { path } = this
    const worker = new Worker(new URL('./copy-worker.js', import.meta.url), { workerData: { path, into } })
    const [{ failure }] = (await once(worker, 'message')) as [DatabaseReply]
    if (failure === undefined) return
    throw new DatabaseError(path, failure.code, `cannot copy ${path} to ${into}: ${failure.message}`)
  }

  close(): Promise<void> {
    return (this.#closing ??= this.#close())
  }

  async #close(): Promise<void> {
    await this.#flushing
    await this.#request({ kind: 'close' })
  }

  #requireOpen(): void {
    if (this.#closing !== undefined) throw new DatabaseError(this.path, 'CLOSED', `${this.path} is closed`)
  }

  async #flush(): Promise<void> {
    await new Promise(setImmediate)
    while (this.#queue.length > 0) {
      const group = takeGroup(this.#queue)
      const writes = group.map(({ ops, chain }) => ({ ops, chain }))
      const reply = await this.#request({ kind: 'write', writes })
      for (const [position, { resolve, reject }] of group.entries()) {
        const failure = reply.failure ?? reply.failedWrites?.get(position)
        if (failure === undefined) resolve()
        else reject(this.#error('write to', failure))
      }
    }
    this.#flushing = undefined
  }

  #request(request: DatabaseRequest): Promise<DatabaseReply> {
    if (this.#end !== undefined) return Promise.resolve({ failure: this.#end })
    this.#worker.postMessage(request, [])
    return this.#nextReply()
  }

  #nextReply(): Promise<DatabaseReply> {
    this.#worker.ref()
    return new Promise((resolve) => this.#awaited.push(resolve))
  }

  #onEnd(reason: string): void {
    this.#end ??= { code: 'THREAD', message: `the database thread ended: ${reason}` }
    for (const resolve of this.#awaited.splice(0)) resolve({ failure: this.#end })
  }

  #error(action: string, { code, message }: SqlFailure): DatabaseError {
    return new DatabaseError(this.path, code, `cannot ${action} ${this.path}: ${message} (${code})`)
  }
}

/** Dequeues the writes for the next group commit. Takes at least one, even if it exceeds the size limits. */
function takeGroup(queue: PendingWrite[]): PendingWrite[] {
  let count = 0
  let opCount = 0
  let bytes = 0
  for (const write of queue) {
    opCount += write.ops.length
    for (const op of write.ops) {
      for (const value of op.params) {
        if (value instanceof Uint8Array || typeof value === 'string') bytes += value.length
      }
    }
    if (count > 0 && (opCount > groupOps || bytes > groupBytes)) break
    count++
  }
  return queue.splice(0, count)
}
