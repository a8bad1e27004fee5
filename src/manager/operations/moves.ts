// Volume moves and restores as operations. `manager/transfer` runs them.
import { wrongState } from '../../model/errors.js'
import type { OperationStatus, VolumeMove } from '../../model/objects.js'
import { done, getOperationId, running, undone } from '../../model/operations/operations.js'
import { formatSecond } from '../../model/volumes/data-check.js'
import { hasEnded } from '../../model/volumes/volume-move.js'
import type { View } from '../../store/store.js'
import { findLeaseEndMs } from '../data/leases.js'
import { abandonMove, findUndoObstacle, isUndoing, listWaitingReplicas } from '../data/moves.js'
import type { RecordedKind } from './kind.js'

/** After a move, the operation waits this long for the tasks to start. */
const startTimeoutMs = 60_000

export const moveKind: RecordedKind = {
  list: (view, unixMs) =>
    view.volumeMoves.list().map((move) => ({
      id: move.id,
      kind: move.restore ? 'restore' : 'move',
      subject: move.volumes.join(', '),
      ...(move.author !== undefined && { author: move.author }),
      status: getMoveStatus(view, move, unixMs),
      progress: { doneBytes: Math.min(move.copiedBytes, move.totalBytes), totalBytes: move.totalBytes },
      childIds: move.recovery ? [getOperationId('recovery', move.id)] : [],
      updatedAtMs: move.updatedAtMs,
    })),
  cancel(tx, id) {
    const move = tx.volumeMoves.get(id)
    if (move === undefined || hasEnded(move))
      throw wrongState(`operation ${id} is about to end, and can no longer be cancelled`)
    abandonMove(tx, move)
  },
}

export function getMoveStatus(view: View, move: VolumeMove, unixMs: number): OperationStatus {
  return hasEnded(move) ? describeEnd(view, move, unixMs) : describeStep(view, move)
}

function describeStep(view: View, move: VolumeMove): OperationStatus {
  const { state, from, to, restore, error } = move
  if (move.awaitsSet) return running('waiting', 'Waiting for the other parts of its set')
  if (state === 'copying') return running('copying', 'Copying and verifying', error)
  if (state === 'installing') return running('switching', `Switching to ${to.hostname}`, error)
  if (state === 'checking') {
    const checked = restore ? to.hostname : `both nodes, and getting images to ${to.hostname}`
    return running('preparing', `Checking ${checked}`, error)
  }
  const leaseEndMs = findLeaseEndMs(view, move)
  if (leaseEndMs === undefined) return running('stopping', 'Stopping the tasks', error)
  const message = `Waiting until ${formatSecond(leaseEndMs)}, when ${from.hostname} must have stopped its tasks (skep.failover)`
  return running('stopping', message, error)
}

function describeEnd(view: View, move: VolumeMove, unixMs: number): OperationStatus {
  const { state, from, to, restore, error } = move
  if (isUndoing(move))
    return running('undoing', `Putting the former files back on ${to.hostname}`, findUndoObstacle(view, move))
  if (state !== 'done') {
    const stays = restore ? 'Nothing was replaced' : `The data stays on ${from.hostname}`
    return undone(`${stays}: ${error ?? 'it was cancelled'}`)
  }
  // After a restore, its recovery waits for the tasks.
  const isRecent = move.recovery === undefined && unixMs - move.updatedAtMs < startTimeoutMs
  const waiting = isRecent ? listWaitingReplicas(view, move) : []
  if (waiting.length > 0) return running('starting', `Starting ${waiting.join(', ')}`)
  if (restore) return done(`Restored on ${to.hostname}`)
  return done(`Moved to ${to.hostname}. The old copy stays on ${from.hostname}`)
}
