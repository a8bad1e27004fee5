// Starts, lists and cancels operations, whatever their kind.
import { isDeepStrictEqual } from 'node:util'
import { SwarmError, wrongState } from '../../model/errors.js'
import {
  getHostname,
  type OperationStatus,
  type StoredOperation,
  type TransferProgress,
} from '../../model/objects.js'
import { running, undone } from '../../model/operations/operations.js'
import type { Tx, View } from '../../store/store.js'
import type { OperationKind, OperationReport, StoredKind } from './kind.js'

/** The `undoReason` of an operation that a user has cancelled. */
export const cancelReason = 'it was cancelled'

export const notBegun = running('waiting', 'Waiting for the leader')

/** The caller must have checked `operationsFeature`. */
export function createOperation(
  tx: Tx,
  operation: Pick<
    StoredOperation,
    'id' | 'kind' | 'subject' | 'stack' | 'author' | 'childIds' | 'drain' | 'lostData'
  >,
): { readonly id: string } {
  return { id: tx.create('operations', { ...operation, status: notBegun }).id }
}

export function listRunningOperations(view: View): readonly StoredOperation[] {
  return view.operations.list().filter(({ status }) => status.state === 'running')
}

/**
 * Returns a status that waits while some node is neither ready nor down, as all are after a change of leader. A refusal
 * during that time may be over in a moment, so it must not end an operation.
 */
export function awaitNodes(view: View): OperationStatus | undefined {
  const away = view.nodes.list().filter(({ status }) => status.state !== 'ready' && status.state !== 'down')
  return away.length === 0 ? undefined : running('waiting', `Waiting for ${away.map(getHostname).join(', ')}`)
}

/** Lists the operations of all kinds. A stored one has the progress of its children. */
export function listOperations(
  kinds: readonly OperationKind[],
  view: View,
  unixMs: number,
): readonly OperationReport[] {
  const recorded = kinds.flatMap((kind) => ('list' in kind ? kind.list(view, unixMs) : []))
  const progressById = new Map(recorded.map(({ id, progress }) => [id, progress]))

  function sumProgress(ids: readonly string[]): TransferProgress {
    const sum = { doneBytes: 0, totalBytes: 0 }
    for (const id of ids) {
      const part = progressById.get(id) ?? sumProgress(view.operations.get(id)?.childIds ?? [])
      sum.doneBytes += part.doneBytes
      sum.totalBytes += part.totalBytes
    }
    return sum
  }

  const stored = view.operations.list().map((one) => ({ ...one, progress: sumProgress(one.childIds) }))
  return [...stored, ...recorded]
}

/** @throws {SwarmError} NotFound. */
export function findOperation(operations: readonly OperationReport[], id: string): OperationReport {
  const found = operations.find((operation) => operation.id === id)
  if (found !== undefined) return found
  throw new SwarmError('NotFound', `operation ${id} not found: it may have expired. See 'skep operation ls'`)
}

export function findStoredKind<Manager>(
  kinds: readonly OperationKind<Manager>[],
  operation: StoredOperation,
): StoredKind<Manager> {
  const kind = kinds.filter((kind) => 'prepare' in kind).find(({ name }) => name === operation.kind)
  if (kind === undefined) throw new Error(`no code runs operations of the kind ${operation.kind}`)
  return kind
}

export function setStatus(tx: Tx, id: string, status: OperationStatus): void {
  if (isDeepStrictEqual(status, tx.operations.get(id)?.status)) return
  tx.update('operations', id, { status, ...(status.state !== 'running' && { endedAtMs: tx.clusterMs }) })
}

export function addWarnings(tx: Tx, id: string, added: readonly string[]): void {
  const known = tx.operations.get(id)?.warnings ?? []
  const warnings = [...new Set([...known, ...added])]
  if (warnings.length > known.length) tx.update('operations', id, { warnings })
}

/** Ends the operations that a backup of the swarm shows as running, because they have long ended. A set follows its parts. */
export function endRestoredOperations(tx: Tx): void {
  for (const { id, kind } of listRunningOperations(tx))
    if (kind !== 'restore-set') setStatus(tx, id, undone('The swarm was restored from a backup'))
}

/** Takes the first step back. The loop takes the others. */
export function undoOperation(kind: StoredKind, tx: Tx, id: string, reason: string): OperationStatus {
  const undoReason = tx.operations.get(id)?.undoReason ?? reason
  return kind.undo(tx, tx.update('operations', id, { undoReason }), undoReason)
}

/** @throws {SwarmError} NotFound; FailedPrecondition if it has ended, or its kind cannot be cancelled. */
export function cancelOperation(kinds: readonly OperationKind[], tx: Tx, id: string): void {
  const { kind: name, subject, status } = findOperation(listOperations(kinds, tx, tx.nowMs), id)
  if (status.state !== 'running') throw wrongState(`operation ${id} has already ended: it is ${status.state}`)
  const stored = tx.operations.get(id)
  if (stored !== undefined)
    return setStatus(tx, id, undoOperation(findStoredKind(kinds, stored), tx, id, cancelReason))

  const kind = kinds
    .filter((kind) => 'list' in kind)
    .find((kind) => kind.list(tx, tx.nowMs).some((operation) => operation.id === id))
  if (kind?.cancel === undefined)
    throw wrongState(`the operation ${name} of ${subject} cannot be cancelled. ${status.message}`)
  kind.cancel(tx, id)
}
