// The messages between `DatabaseThread`, on the main thread, and the worker thread that owns the SQLite connection.

import type { SqlOp, SqlRow } from './sql.js'

export type DatabaseRequest =
  | { readonly kind: 'write'; readonly writes: readonly Write[] }
  | { readonly kind: 'read'; readonly op: SqlOp }
  | { readonly kind: 'close' }

export interface SqlFailure {
  readonly code: string
  readonly message: string
}

/** The thread sends one reply when it has opened the file, and then one for each request, in their order. */
export interface DatabaseReply {
  /** Set if the whole request has failed. */
  readonly failure?: SqlFailure
  /** The failed writes of a group, by index. All its other writes are on disk. */
  readonly failedWrites?: ReadonlyMap<number, SqlFailure>
  readonly rows?: readonly SqlRow[]
}

/** SQL statements that are committed atomically. */
export interface Write {
  readonly ops: readonly SqlOp[]
  /** Groups writes that depend on each other: once one fails, all later writes with the same `chain` fail too. */
  readonly chain: string | undefined
}
