import { isDeepStrictEqual } from 'node:util'
import { hasCode, SwarmError } from '../../model/errors.js'
import type { StoredOperation, TableName } from '../../model/objects.js'
import type { LoopFactory } from '../loop/loop.js'
import type { OperationKind, PreparedStep } from './kind.js'
import { findStoredKind, setStatus, undoOperation } from './operations.js'

/** How long clients can read the result of a stored operation. */
export const keptForMs = 7 * 24 * 3600_000
/** A step may also wait for time to pass, or have failed. */
const recheckMs = 1000
const awaitedTables: ReadonlySet<TableName> = new Set(['operations', 'volumeMoves', 'nodes', 'tasks'])

/** Control loop that advances the stored operations, and removes them once they have expired. */
export function createOperationLoop<Manager>(
  manager: Manager,
  kinds: readonly OperationKind<Manager>[],
): LoopFactory {
  return ({ store, newQueue }) => {
    const queue = newQueue()
    const runningIds = new Set<string>()

    async function visit(id: string, signal: AbortSignal): Promise<void> {
      const operation = store.view.operations.get(id)
      runningIds.delete(id)
      if (operation === undefined) return
      if (operation.endedAtMs !== undefined) return expire(id, operation.endedAtMs + keptForMs)
      runningIds.add(id)
      queue.addAfter(id, recheckMs)
      try {
        await takeStep(operation, await prepareStep(operation, signal))
      } catch (error) {
        if (signal.aborted || !(error instanceof SwarmError)) throw error
        await takeStep(operation, handleError(operation, error))
      }
    }

    function prepareStep(
      operation: StoredOperation,
      signal: AbortSignal,
    ): PreparedStep | Promise<PreparedStep> {
      const kind = findStoredKind(kinds, operation)
      const { undoReason } = operation
      if (undoReason !== undefined) return (tx) => kind.undo(tx, operation, undoReason)
      return kind.prepare(manager, operation, signal)
    }

    function handleError(operation: StoredOperation, error: SwarmError): PreparedStep {
      const isFinal = hasCode(error, 'FailedPrecondition') && operation.undoReason === undefined
      if (isFinal)
        return (tx) => undoOperation(findStoredKind(kinds, operation), tx, operation.id, error.message)
      return () => ({ ...operation.status, obstacle: error.message })
    }

    function takeStep(operation: StoredOperation, step: PreparedStep): Promise<void> {
      return store.update((tx) => {
        const isUnchanged = isDeepStrictEqual(tx.operations.get(operation.id), operation)
        if (isUnchanged) setStatus(tx, operation.id, step(tx))
      })
    }

    async function expire(id: string, atMs: number): Promise<void> {
      const waitMs = atMs - store.clock.nowMs()
      if (waitMs > 0) queue.addAfter(id, waitMs)
      else await store.update((tx) => tx.remove('operations', id))
    }

    queue.addAll(store.view.operations.list())
    return {
      name: 'operations',
      onChange({ table, id }) {
        if (table === 'operations') queue.add(id)
        if (awaitedTables.has(table)) for (const runningId of runningIds) queue.add(runningId)
      },
      tick: () => queue.runEach(visit),
    }
  }
}
