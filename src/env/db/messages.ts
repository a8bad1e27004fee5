import type { SqlOp, SqlRow, SqlValue } from './sql.js'

/**
 * The writes of one group commit, as flat arrays. Cloning thousands of small objects and buffers between threads would
 * cost more than SQLite's own work.
 */
export interface EncodedGroup {
  readonly statements: readonly string[]
  /** For each write, how many SQL operations it contains. */
  readonly writes: readonly number[]
  /** The `Write.chain` of each write, in order. */
  readonly chains: readonly (string | undefined)[]
  /** Two numbers for each SQL operation: the index of its SQL text in `statements`, and its parameter count. */
  readonly ops: readonly number[]
  /** The parameters of all operations, concatenated. `undefined` is a placeholder for the next blob. */
  readonly values: readonly (Exclude<SqlValue, Uint8Array> | undefined)[]
  /** All blobs, concatenated. */
  readonly blobs: Uint8Array
  readonly blobLengths: readonly number[]
}

export type DatabaseRequest =
  | { readonly kind: 'write'; readonly id: number; readonly group: EncodedGroup }
  | { readonly kind: 'read'; readonly id: number; readonly op: SqlOp }
  | { readonly kind: 'close'; readonly id: number }

export interface SqlFailure {
  readonly code: string
  readonly message: string
}

export type DatabaseReply =
  | { readonly kind: 'opened' }
  | { readonly kind: 'openFailed'; readonly failure: SqlFailure }
  /** Reports a group commit. `failures` lists the failed writes by index; all other writes are on disk. */
  | { readonly kind: 'written'; readonly id: number; readonly failures: ReadonlyMap<number, SqlFailure> }
  | { readonly kind: 'rows'; readonly id: number; readonly rows: readonly SqlRow[] }
  | { readonly kind: 'readFailed'; readonly id: number; readonly failure: SqlFailure }
  | { readonly kind: 'closed'; readonly id: number }
  /** A checkpoint failed. No data is lost, but the write-ahead log grows. */
  | { readonly kind: 'checkpointFailed'; readonly failure: SqlFailure }

/** SQL statements that are committed atomically. */
export interface Write {
  readonly ops: readonly SqlOp[]
  /** Groups writes that depend on each other: once one fails, all later writes with the same `chain` fail too. */
  readonly chain: string | undefined
}

/** Packs writes into a few flat arrays and one buffer, which are cheap to send to the database thread. */
export function encodeGroup(writes: readonly Write[]): EncodedGroup {
  const statementIndex = new Map<string, number>()
  const opNumbers: number[] = []
  const values: (Exclude<SqlValue, Uint8Array> | undefined)[] = []
  const blobs: Uint8Array[] = []
  for (const { ops } of writes) {
    for (const op of ops) {
      const known = statementIndex.get(op.sql)
      const index = known ?? statementIndex.size
      if (known === undefined) statementIndex.set(op.sql, index)
      opNumbers.push(index, op.params.length)
      for (const value of op.params) {
        if (value instanceof Uint8Array) {
          blobs.push(value)
          values.push(undefined)
        } else {
          values.push(value)
        }
      }
    }
  }
  return {
    statements: [...statementIndex.keys()],
    writes: writes.map(({ ops }) => ops.length),
    chains: writes.map(({ chain }) => chain),
    ops: opNumbers,
    values,
    blobs: joined(blobs),
    blobLengths: blobs.map(({ byteLength }) => byteLength),
  }
}

/** Concatenates the blobs into a new, unpooled buffer that can be transferred to another thread. */
function joined(blobs: readonly Uint8Array[]): Uint8Array {
  const all = new Uint8Array(blobs.reduce((sum, { byteLength }) => sum + byteLength, 0))
  let at = 0
  for (const blob of blobs) {
    all.set(blob, at)
    at += blob.byteLength
  }
  return all
}

/** Reverses `encodeGroup`. The blobs are views into the transferred buffer. */
export function decodeGroup(group: EncodedGroup): Write[] {
  const { buffer, byteOffset } = group.blobs
  let opAt = 0
  let valueAt = 0
  let blobAt = 0
  let blobCount = 0
  const nextBlob = () => {
    const lengthBytes = group.blobLengths[blobCount++] ?? 0
    const blob = Buffer.from(buffer, byteOffset + blobAt, lengthBytes)
    blobAt += lengthBytes
    return blob
  }
  return group.writes.map((count, position) => {
    const ops: SqlOp[] = []
    for (let i = 0; i < count; i++) {
      const sql = group.statements[group.ops[opAt] ?? -1]
      if (sql === undefined) throw new Error('malformed group of writes')
      const paramCount = group.ops[opAt + 1] ?? 0
      opAt += 2
      const params = group.values
        .slice(valueAt, valueAt + paramCount)
        .map((value) => (value === undefined ? nextBlob() : value))
      valueAt += paramCount
      ops.push({ sql, params })
    }
    return { ops, chain: group.chains[position] }
  })
}
