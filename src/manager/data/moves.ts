// Updates the records of local volumes at each step of `skep volume move` or a restore: locks the volumes, hands them
// over to the target node, or unlocks them after an abort. `manager/transfer` copies the files. A "copy" is the record
// of a volume on one node (`LocalVolume`).
import { isDeepStrictEqual } from 'node:util'
import type { Env } from '../../env/env.js'
import { groupBy } from '../../env/group-by.js'
import { wrongState } from '../../model/errors.js'
import { describeLock, type VolumeLock } from '../../model/volumes/lock.js'
import {
  getOldSinceMs,
  isCurrent,
  isWithin,
  parseVolumeName,
  replicaName,
  volumeKey,
} from '../../model/volumes/local-volumes.js'
import type { CopyState, LocalVolume, Task, VolumeMove } from '../../model/objects.js'
import { argv } from '../../model/text/shell.js'
import {
  endedByItself,
  isActiveTask,
  isLive,
  isMarkedForRemoval,
  isRunning,
  findNewestTask,
} from '../../model/tasks/task-predicates.js'
import { hasEnded } from '../../model/volumes/volume-move.js'
import type { Tx, View, TimedView } from '../../store/store.js'
import {
  isMissing,
  listCopies,
  listReachableCopies,
  findCopy,
  ensureCopy,
  handOver,
  replaceTasks,
  listTasksUsing,
  findFirstLock,
} from './copies.js'
import { isDownOrRemoved, listSourceCopies } from './leases.js'
import { interruptTask } from '../policy/stop-task.js'
import { errorWithRemedies, otherStep } from '../../model/problems/remedies.js'

/** Asks the scheduler why a task cannot run on a node. Returns an empty list if it can. */
export type ObstaclesOn = (
  env: Env,
  store: TimedView,
  task: Task,
  nodeId: string,
  signal: AbortSignal,
) => Promise<readonly string[]>

export function findActiveMove(view: View, name: string): VolumeMove | undefined {
  return view.volumeMoves.list().find((move) => !hasEnded(move) && move.volumes.includes(name))
}

/** @throws {SwarmError} AlreadyExists during a move or restore; FailedPrecondition during another lock. */
export function mustNotBeMoving(view: View, name: string): void {
  const move = findActiveMove(view, name)
  if (move !== undefined) {
    throw errorWithRemedies(
      'AlreadyExists',
    )`volume ${name} is being ${move.restore ? 'restored on' : 'moved to'} ${move.to.hostname}: wait, or ${otherStep('cancel the move', argv('skep volume move', name, { '--cancel': true }))}`
  }
  const locked = findFirstLock(listReachableCopies(view, parseVolumeName(name)))
  if (locked !== undefined)
    throw wrongState(
      `${describeLock(volumeKey(locked.volume), locked.lock)}: wait for that, or remove the node if it is gone for good`,
    )
}

/** Lists the newest task of each replica that should be running on these copies, whether or not the task is running. */
function listTasksOfCopies(view: View, copies: readonly LocalVolume[]): readonly Task[] {
  const tasks = copies.flatMap((copy) =>
    view.tasks.by('localVolume', volumeKey(copy)).filter((task) => copy.users.includes(replicaName(task))),
  )
  const following: Task[] = []
  for (const replicaTasks of groupBy(tasks, replicaName).values()) {
    const task = findNewestTask(replicaTasks)
    if (task === undefined || isMarkedForRemoval(task)) continue
    if (isActiveTask(task) || !endedByItself(task)) following.push(task)
  }
  return following
}

/**
 * Lists the tasks whose successors start on the target of a move or restore: the running ones that it must stop, and
 * those that wait for a lost node.
 */
export function listStoppedTasks(
  view: View,
  move: Pick<VolumeMove, 'volumes' | 'from' | 'to'>,
): readonly Task[] {
  const { volumes, from, to } = move
  const tasks = volumes.flatMap((name) =>
    [from, to].flatMap(({ nodeId }) => listTasksUsing(view, parseVolumeName(name), nodeId)),
  )
  const readers = listReaders(view, to.nodeId, volumes).map(({ task }) => task)
  // A task on a lost node may still say RUNNING, but that report is stale.
  const running = [...new Set([...tasks, ...readers])].filter(
    (task) => isActiveTask(task) && isRunning(task) && !isDownOrRemoved(view, task.nodeId ?? ''),
  )
  if (!isDownOrRemoved(view, from.nodeId)) return running
  return [...running, ...listTasksOfCopies(view, listSourceCopies(view, move))]
}

/**
 * Locks the volumes on both the source and the target node. Tasks that use them are stopped, and their
 * replacements wait until the lock is released.
 */
export function lockVolumes(tx: Tx, { id, volumes, from, to, restore }: VolumeMove): void {
  const lock: VolumeLock = { kind: restore ? 'restore' : 'move', ownerId: id, target: to.hostname }
  const placeholders: string[] = []
  for (const name of volumes) {
    for (const { nodeId } of [from, to]) {
      const isNew = findCopy(tx, parseVolumeName(name), nodeId) === undefined
      const copy = tx.update('localVolumes', ensureCopy(tx, parseVolumeName(name), nodeId).id, { lock })
      if (isNew) placeholders.push(copy.id)
    }
  }
  tx.update('volumeMoves', id, { state: 'stopping', placeholders, error: undefined })
}

/** Completes a volume move: records that the replicas' data is now on the target node, and lets their tasks start. */
export function completeMove(
  tx: Tx,
  { id, volumes, from, to, restore, awaitsSet }: VolumeMove,
  setAsideVolumes: readonly string[],
): void {
  for (const volume of volumes.map(parseVolumeName)) {
    const source = ensureCopy(tx, volume, from.nodeId)
    const target = ensureCopy(tx, volume, to.nodeId)
    if (from.nodeId !== to.nodeId) {
      replaceTasks(tx, source, `${volumeKey(volume)} is now on ${to.hostname}`)
      // The move has waited for the old tasks to end, so their lease is no longer needed.
      tx.update('localVolumes', source.id, { lease: undefined })
    }
    // The marker travels with the files. Restored files have none yet.
    const moved = handOver(tx, [source], target, restore ? { atMs: 0 } : source.marker)
    const replicas = new Set(moved.users)
    if (restore?.replica !== undefined && restore.names?.includes(volume.source))
      replicas.add(restore.replica)
    const users = [...replicas]
    // An old copy stays old, unless it replaces the files of a replica.
    const sinceMs = restore || users.length > 0 ? undefined : getOldSinceMs(source)
    tx.update('localVolumes', target.id, {
      users,
      ...(sinceMs !== undefined && { state: { kind: 'old', sinceMs } }),
    })
  }
  for (const { task, path } of listReaders(tx, to.nodeId, volumes))
    interruptTask(tx, task, `path ${path} was ${restore ? 'restored' : 'replaced'}`)
  tx.update('volumeMoves', id, {
    state: 'done',
    setAsideVolumes,
    error: undefined,
    ...(awaitsSet && { awaitsSet: undefined }),
  })
  if (restore?.replica !== undefined)
    tx.update('volumeMoves', id, { recovery: { step: 'starting', sinceMs: tx.clusterMs, restarted: [] } })
}

/**
 * Lists the tasks that bind-mount these paths. Locks do not stop read-only mounts, so such a task would keep seeing the
 * files that a restore has replaced.
 */
function listReaders(view: View, nodeId: string, names: readonly string[]) {
  const paths = names.filter((name) => name.startsWith('/'))
  const readers: { readonly task: Task; readonly path: string }[] = []
  for (const task of view.tasks.by('node', nodeId)) {
    if (!isActiveTask(task)) continue
    const binds = task.spec.ContainerSpec?.Mounts?.filter(({ Source }) => Source?.startsWith('/')) ?? []
    const path = paths.find((path) => binds.some(({ Source = '' }) => isWithin(Source, path)))
    if (path !== undefined) readers.push({ task, path })
  }
  return readers
}

/**
 * Aborts a move, and lets the tasks start on their old node. Marks it as failed if `error` is set, else as cancelled.
 * If the target may have begun to install the copy, its volumes stay locked until it has restored them.
 */
export function abandonMove(tx: Tx, move: VolumeMove, error?: string): void {
  const { id, state, from, to } = move
  const needsUndo = state === 'installing' || undefined
  releaseVolumes(tx, move, from.nodeId)
  if (needsUndo) lockForUndo(tx, move)
  else releaseVolumes(tx, move, to.nodeId)
  if (move.awaitsSet) tx.update('volumeMoves', id, { awaitsSet: undefined, setAsideVolumes: [] })
  tx.update('volumeMoves', id, { state: error === undefined ? 'cancelled' : 'failed', error, needsUndo })
}

/**
 * Keeps tasks away from the target node's volumes after an aborted move, until that node has put its own files back.
 * @param obstacle why the node cannot do that now.
 */
export function lockForUndo(tx: Tx, { id, volumes, to, placeholders }: VolumeMove, obstacle?: string): void {
  const lock: VolumeLock = { kind: 'undo', ownerId: id, target: to.hostname, ...(obstacle && { obstacle }) }
  for (const name of volumes) {
    const copy = ensureCopy(tx, parseVolumeName(name), to.nodeId)
    // Mark the record that the move has created as old, or the scheduler would take it for real data.
    const isPlaceholder = placeholders.includes(copy.id) && copy.users.length === 0
    const state: CopyState | undefined =
      isPlaceholder && isCurrent(copy) ? { kind: 'old', sinceMs: tx.nowMs } : copy.state
    if (!isDeepStrictEqual(copy.lock, lock)) tx.update('localVolumes', copy.id, { lock, state })
  }
}

/** Releases the locks of an aborted move on one of its nodes. */
export function releaseVolumes(tx: Tx, { id, placeholders }: VolumeMove, nodeId: string): void {
  for (const copy of tx.localVolumes.by('lockOwner', id)) {
    if (copy.nodeId !== nodeId) continue
    // Delete the placeholder record that this move created, unless it is now in use. Otherwise the scheduler would
    // think that the node has the volume's data.
    if (placeholders.includes(copy.id) && copy.users.length === 0) tx.remove('localVolumes', copy.id)
    else tx.update('localVolumes', copy.id, { lock: undefined })
  }
}

/** Whether an aborted move's target has yet to put its former files back. */
export const isUndoing = ({ needsUndo, isCleanedUp }: VolumeMove): boolean =>
  needsUndo === true && !isCleanedUp

export function findUndoObstacle(view: View, { id }: VolumeMove): string | undefined {
  const locks = view.localVolumes.by('lockOwner', id).map(({ lock }) => lock)
  return locks.flatMap((lock) => (lock?.kind === 'undo' ? (lock.obstacle ?? []) : []))[0]
}

/** Lists the replica's lost volumes that a restore does not bring back. */
export function listLackingVolumes(view: View, { volumes, restore }: VolumeMove): readonly string[] {
  return view.localVolumes
    .by('replica', restore?.replica ?? '')
    .filter((copy) => isMissing(view, copy) && !volumes.includes(copy.source))
    .map(({ source }) => source)
}

/** Returns the replicas that cannot run until the move ends. */
export function listWaitingReplicas(view: View, { volumes, from, to }: VolumeMove): readonly string[] {
  const tasks = volumes.flatMap((name) => view.tasks.by('localVolume', volumeKey(parseVolumeName(name))))
  const liveTasks = tasks.filter(isLive)
  const waiting = new Set(liveTasks.map(replicaName))
  // A replica that runs is not waiting, even if it also has a pending task of a new release.
  for (const task of liveTasks.filter(isRunning)) waiting.delete(replicaName(task))
  // The move does not affect a replica that uses a copy on a third node.
  for (const copy of volumes.flatMap((name) => listCopies(view, parseVolumeName(name)))) {
    if (copy.nodeId === from.nodeId || copy.nodeId === to.nodeId) continue
    for (const replica of copy.users) waiting.delete(replica)
  }
  return [...waiting].sort()
}
