import type { LocalVolume, VolumeMove } from '../../model/objects.js'
import { hasEnded } from '../../model/volumes/volume-move.js'
import type { Tx, View } from '../../store/store.js'
import type { LoopFactory } from '../loop/loop.js'

const keepsLocks = (move: VolumeMove | undefined): boolean =>
  move !== undefined && (!hasEnded(move) || (move.needsUndo === true && !move.isCleanedUp))

/** Whether the copy has a lock that no running backup or move will release. */
function hasStrayLock(view: View, { lock }: LocalVolume): boolean {
  if (lock === undefined) return false
  if (lock.kind === 'backup') return view.backups.get(lock.ownerId)?.run === undefined
  return !keepsLocks(view.volumeMoves.get(lock.ownerId))
}

function repairLock(tx: Tx, id: string): void {
  const copy = tx.localVolumes.get(id)
  if (copy === undefined || !hasStrayLock(tx, copy)) return
  const move = tx.volumeMoves.list().find((move) => keepsLocks(move) && move.volumes.includes(copy.source))
  const kind = move?.needsUndo ? 'undo' : move?.restore ? 'restore' : 'move'
  tx.update('localVolumes', id, { lock: move && { kind, ownerId: move.id, target: move.to.hostname } })
}

/**
 * Gives each lock without an owner to the move of its volume, or releases it. Only data of earlier builds has such
 * locks (see `model/old-formats`), so a new leader looks once. They would keep a database down forever.
 */
export const createStrayLockLoop: LoopFactory = ({ store, newQueue }) => {
  const { view } = store
  const copies = newQueue()
  copies.addAll(view.localVolumes.unsorted().filter((copy) => hasStrayLock(view, copy)))
  return {
    name: 'stray locks',
    onChange: () => undefined,
    tick: (work) => work.updateInChunks(copies, 1, repairLock),
  }
}
