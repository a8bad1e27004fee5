// Restores the data of several replicas together. Each part is a restore that pauses twice (`VolumeMove.awaitsSet`):
// when it has fetched its files, and when it has installed them. One transaction then locks all parts, and another
// releases all. Until the second, any part that ends undoes the others. So no task starts on half a set.
import type { Env } from '../../../env/env.js'
import { newId } from '../../../env/id.js'
import type { ControlPart } from '../../../manager/control/context.js'
import type { WriteArgs } from '../../../manager/control/interface.js'
import { findReplicaService } from '../../../manager/data/copies.js'
import {
  abandonMove,
  completeMove,
  findActiveMove,
  findUndoObstacle,
  isUndoing,
  lockVolumes,
} from '../../../manager/data/moves.js'
import type { StoredKind } from '../../../manager/operations/kind.js'
import { cancelReason, createOperation } from '../../../manager/operations/operations.js'
import type { ManagerContext } from '../../../manager/part.js'
import { wrongState } from '../../../model/errors.js'
import type { OperationStatus, StoredOperation, VolumeMove } from '../../../model/objects.js'
import { done, running, undone } from '../../../model/operations/operations.js'
import { getStackName } from '../../../model/stacks/stack.js'
import { isWithin } from '../../../model/volumes/local-volumes.js'
import { hasEnded } from '../../../model/volumes/volume-move.js'
import type { Tx, View } from '../../../store/store.js'
import { createRestore } from './writes.js'

type SetArgs = WriteArgs<'restoreSet'>

/** Implements `Control.restoreSet`. */
export function createRestoreSet(env: Env, tx: Tx, { parts, author }: SetArgs) {
  mustNotOverlap(parts)
  const earlier = parts.map(({ names: [first = ''] }) => findActiveMove(tx, first))
  const moveIds = parts.map((part) => createRestore(env, tx, part).id)
  const joined = earlier.find((move) => move !== undefined)
  if (joined !== undefined) {
    // A repeated request gets the set that is already running.
    const { setId } = joined
    if (setId !== undefined && earlier.every((move) => move?.setId === setId)) return { id: setId, moveIds }
    throw wrongState(`${joined.volumes.join(', ')} is already being restored: see 'skep operation ls'`)
  }

  const id = newId(env)
  for (const moveId of moveIds) tx.update('volumeMoves', moveId, { setId: id, author })
  const stack = findCommonStack(tx, parts)
  const subject = parts.map(({ replica }) => replica).join(', ')
  createOperation(tx, {
    id,
    kind: 'restore-set',
    subject,
    childIds: moveIds,
    author,
    ...(stack && { stack }),
  })
  return { id, moveIds }
}

/** Two parts cannot replace the same files at once. */
function mustNotOverlap(parts: SetArgs['parts']): void {
  for (const outer of parts) {
    for (const inner of parts.filter((part) => part !== outer)) {
      const name = inner.names.find((name) => outer.names.some((other) => isWithin(name, other)))
      if (name === undefined) continue
      throw wrongState(
        `the data of ${outer.replica} includes ${name} of ${inner.replica}: restore ${outer.replica} first, and then the other`,
      )
    }
  }
}

function findCommonStack(view: View, parts: SetArgs['parts']): string | undefined {
  const services = parts.map(({ replica }) => findReplicaService(view, replica))
  const stacks = new Set(services.map((service) => service && getStackName(service)))
  return stacks.size === 1 ? [...stacks][0] : undefined
}

export const restoreSetKind: StoredKind<ManagerContext> = {
  name: 'restore-set',
  prepare: (manager, operation) => (tx) => advance(manager.parts, tx, operation),
  undo(tx, operation, reason) {
    const error = reason === cancelReason ? undefined : reason
    for (const part of listParts(tx, operation)) if (!hasEnded(part)) abandonMove(tx, part, error)
    const undoing = listParts(tx, operation).filter(isUndoing)
    if (undoing.length === 0) return undone(`Nothing was replaced: ${reason}`)
    const [obstacle] = undoing.flatMap((part) => findUndoObstacle(tx, part) ?? [])
    return running('undoing', 'Putting the former files back. All data stays as it was', obstacle)
  },
}

const listParts = (view: View, { childIds }: StoredOperation): readonly VolumeMove[] =>
  childIds.flatMap((id) => view.volumeMoves.get(id) ?? [])

/** @throws {SwarmError} FailedPrecondition if a part has ended, or a feature refuses it. */
function advance(features: readonly ControlPart[], tx: Tx, operation: StoredOperation): OperationStatus {
  const parts = listParts(tx, operation)
  const ended = parts.find(hasEnded)
  if (ended !== undefined) {
    const fate = ended.error === undefined ? 'was cancelled' : `has failed: ${ended.error}`
    throw wrongState(`the restore of ${ended.volumes.join(', ')} ${fate}`)
  }
  const isFetching = parts.some(({ state }) => state === 'checking' || state === 'copying')
  const areAllReady = parts.every(({ awaitsSet }) => awaitsSet)
  if (isFetching) return areAllReady ? stopTasks(tx, parts) : running('copying', 'Copying and verifying')
  return areAllReady ? commit(features, tx, parts) : switching
}

const switching = running('switching', 'Stopping the tasks, and switching to the restored files')

function stopTasks(tx: Tx, parts: readonly VolumeMove[]): OperationStatus {
  // The other parts would stay stopped until that node is back.
  const absent = parts.find(({ to }) => tx.nodes.get(to.nodeId)?.status.state !== 'ready')
  if (absent !== undefined)
    return running('waiting', 'Waiting for all nodes', `${absent.to.hostname} is not ready`)
  for (const { id } of parts) lockVolumes(tx, tx.update('volumeMoves', id, { awaitsSet: undefined }))
  return switching
}

function commit(features: readonly ControlPart[], tx: Tx, parts: readonly VolumeMove[]): OperationStatus {
  for (const part of parts) {
    for (const feature of features) feature.admitRestore?.(tx, part)
    completeMove(tx, part, part.setAsideVolumes)
  }
  return done('All parts are restored. The replaced files stay under other names')
}
