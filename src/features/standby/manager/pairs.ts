// Writes what the core must know about a pair's two replicas.
import { switchTo } from '../../../manager/data/choices.js'
import { ensureCopy, findCopy, findReplicaCopy, markCopyOld } from '../../../manager/data/copies.js'
import { hasStarted } from '../../../manager/data/mounts.js'
import { moveSharers } from '../../../manager/data/sharers.js'
import { clusterVersion, replicaRolesFeature } from '../../../model/cluster/cluster-version.js'
import type { PairSlot, ReplicaRole, StandbyPair, Task } from '../../../model/objects.js'
import { hasStandby, otherSlot } from '../../../model/services/standby.js'
import {
  findNewestTask,
  isDead,
  isLive,
  isMarkedForRemoval,
  isRunning,
} from '../../../model/tasks/task-predicates.js'
import { TaskState } from '../../../model/tasks/task-state.js'
import {
  getOldSinceMs,
  listTaskMounts,
  replicaName,
  volumeKey,
} from '../../../model/volumes/local-volumes.js'
import type { Patch } from '../../../store/action.js'
import type { Tx, View } from '../../../store/store.js'
import type { DatabaseReport } from '../calls.js'
import { findPairService, findPairTask, listPairCopies } from './lookup.js'
import type { ReportOf } from './members.js'
import { canTakeOver } from './proof.js'

const slots = [1, 2] as const

/** Gives the tasks and the copies their roles, from which the core builds DNS, the order of updates, and its advice. */
export function writeRoles(tx: Tx, pair: StandbyPair, reportOf: ReportOf): void {
  const tasks = tx.tasks.by('service', findPairService(tx, pair.id)?.id)
  for (const task of tasks) {
    const replicaRole = chooseRole(tx, pair, task, reportOf(task.id))
    if (replicaRole !== task.replicaRole) tx.update('tasks', task.id, { replicaRole })
  }
  if (pair.generation > 0) bringSharers(tx, pair)
  if (clusterVersion(tx) < replicaRolesFeature.since) return
  for (const task of tasks) {
    const skipsHandover = isFaultyPrimary(pair, task) || undefined
    if (skipsHandover !== task.skipsHandover) tx.update('tasks', task.id, { skipsHandover })
  }
  markOrigin(tx, pair.id, pair.generation === 0 ? undefined : pair.primarySlot)
}

function chooseRole(
  view: View,
  pair: StandbyPair,
  task: Task,
  report: DatabaseReport | undefined,
): ReplicaRole | undefined {
  const { id, generation, primarySlot, isPromoting } = pair
  if (isDead(task) || generation === 0) return undefined
  if (task.slot === primarySlot) return isPromoting ? undefined : 'active'
  // A failed update has started a plain server on the standby's files.
  if (!hasStandby(task.serviceAnnotations.labels)) return 'deposed'
  const wasPrimary = task.replicaRole === 'active' || task.replicaRole === 'deposed'
  if (wasPrimary && isRunning(task) && report?.order?.role !== 'standby') return 'deposed'
  const isStandby = task.id === findPairTask(view, id, otherSlot(primarySlot))?.id
  return isStandby && canTakeOver(pair) ? 'in-sync' : undefined
}

/** The primary's own fault keeps the standby behind, and only its next task may be free of that. */
function isFaultyPrimary({ primarySlot, notes = [] }: StandbyPair, task: Task): boolean {
  if (task.slot !== primarySlot || isDead(task)) return false
  return notes.some(({ slot, fault }) => slot === primarySlot && fault !== undefined)
}

/** Jobs and other services that mount the database's volumes follow the primary. */
function bringSharers(tx: Tx, { id, primarySlot }: StandbyPair): void {
  for (const mirror of listPairCopies(tx, id, otherSlot(primarySlot))) {
    const origin = findReplicaCopy(tx, `${id}.${primarySlot}`, volumeKey(mirror))
    if (origin !== undefined && origin.id !== mirror.id) moveSharers(tx, id, mirror, origin)
  }
}

/** Tells the data rule whose copies are the database, so that it takes the other replica's for mirrors. */
function markOrigin(tx: Tx, name: string, primarySlot: PairSlot | undefined): void {
  for (const slot of slots) {
    const activeReplica = slot === primarySlot ? `${name}.${slot}` : undefined
    for (const copy of listPairCopies(tx, name, slot))
      if (copy.activeReplica !== activeReplica) tx.update('localVolumes', copy.id, { activeReplica })
  }
}

/**
 * Gives the standby the old copy that blocks its start, such as a forgotten primary's. That needs no user's choice: the
 * standby serves nobody, and its supervisor keeps whatever the primary may lack.
 */
export function adoptOldCopy(tx: Tx, { id, generation, primarySlot, sync }: StandbyPair): void {
  if (generation === 0 || sync !== 'off' || listPairCopies(tx, id, primarySlot).length === 0) return
  const task = findPairTask(tx, id, otherSlot(primarySlot))
  const fault = task?.status.data?.fault
  if (task?.nodeId === undefined || fault === undefined || !isLive(task)) return
  const mount = listTaskMounts(task).find(({ index }) => index === fault.index)
  if (mount === undefined || fault.writer !== undefined || fault.isUnmounted) return
  const copy = findCopy(tx, mount, task.nodeId)
  // A host that has joined again has files of which the swarm has no record.
  if (copy !== undefined && copy.state?.kind !== 'old') return
  const oldSinceMs = copy && getOldSinceMs(copy)
  const marker = {
    atMs: 0,
    ...copy?.marker,
    ...(oldSinceMs !== undefined && { oldSinceMs: Math.floor(oldSinceMs) }),
  }
  const { id: copyId } = ensureCopy(tx, mount, task.nodeId)
  switchTo(tx, [], tx.update('localVolumes', copyId, { users: [replicaName(task)] }), marker)
}

/**
 * Returns the replica that has the database, for a pair whose primary is not chosen. Undefined if the records do not
 * say, so that the files must decide.
 */
export function findServingSlot(view: View, name: string): PairSlot | undefined {
  const withData = slots.filter((slot) => listPairCopies(view, name, slot).length > 0)
  const plainTasks = view.tasks
    .by('service', findPairService(view, name)?.id)
    .filter((task) => hasStarted(task) && !hasStandby(task.serviceAnnotations.labels))
  // Clients have last seen this replica's rows, whatever the other one has.
  const last = findNewestTask(plainTasks.filter(isLive)) ?? findNewestTask(plainTasks)
  return withData.length === 1 ? withData[0] : withData.find((slot) => slot === last?.slot)
}

/**
 * Ends the standby of a service that has lost the label. Its volumes become old copies, because the remaining replica
 * must never start on them. The record stays while a container may still need orders, or a promotion.
 */
export function retireStandby(tx: Tx, stored: StandbyPair): void {
  const pair = chooseSurvivor(tx, stored)
  const { id, primarySlot, isPromoting } = pair
  removeStandbyTasks(tx, pair)
  bringSharers(tx, pair)
  releaseStandbyCopies(tx, pair)

  const tasks = tx.tasks.by('service', findPairService(tx, id)?.id)
  const isSupervised = (task: Task) =>
    hasStandby(task.serviceAnnotations.labels) && task.slot === primarySlot && !isDead(task)
  const needsPromotion = isPromoting && listPairCopies(tx, id, primarySlot).length > 0
  // Until the update replaces it, the primary restarts with the label, and needs its role.
  if (tasks.some(isSupervised) || needsPromotion) return writeRoles(tx, pair, () => undefined)
  tx.remove('standbyPairs', id)
  markOrigin(tx, id, undefined)
  for (const task of tasks.filter((task) => task.replicaRole !== undefined && !isMarkedForRemoval(task)))
    tx.update('tasks', task.id, { replicaRole: undefined })
}

/** Makes the replica that stays the primary, and lets it commit alone. */
function chooseSurvivor(tx: Tx, pair: StandbyPair): StandbyPair {
  const { id, epoch, generation, primarySlot, sync } = pair
  const change = (patch: Patch<StandbyPair>) =>
    tx.update('standbyPairs', id, { epoch: epoch + 1, sync: 'off', ...patch })
  if (generation === 0) {
    const hasFiles = (slot: PairSlot) => listPairCopies(tx, id, slot).some(({ marker }) => marker?.hasFiles)
    return change({ generation: 1, primarySlot: findServingSlot(tx, id) ?? slots.find(hasFiles) ?? 1 })
  }
  // A user has given the primary's files up, or the first replica has inherited them.
  const other = otherSlot(primarySlot)
  if (listPairCopies(tx, id, primarySlot).length === 0 && listPairCopies(tx, id, other).length > 0)
    return change({ generation: generation + 1, primarySlot: other, isPromoting: true })
  return sync === 'off' ? pair : change({})
}

function removeStandbyTasks(tx: Tx, { id, primarySlot }: StandbyPair): void {
  const tasks = tx.tasks
    .by('service', findPairService(tx, id)?.id)
    .filter((task) => !isMarkedForRemoval(task))
  const hasPrimary = tasks.some((task) => task.slot === primarySlot && isLive(task))
  const [primaryCopy] = listPairCopies(tx, id, primarySlot)
  for (const task of tasks.filter(({ slot }) => slot === otherSlot(primarySlot))) {
    // A service that starts again has only the first slot, whose plain task inherits the primary's files.
    const isElsewhere =
      primaryCopy !== undefined && (task.nodeId ?? primaryCopy.nodeId) !== primaryCopy.nodeId
    if (hasPrimary || isElsewhere || hasStandby(task.serviceAnnotations.labels))
      tx.update('tasks', task.id, { desiredState: TaskState.Remove })
  }
}

function releaseStandbyCopies(tx: Tx, { id, primarySlot }: StandbyPair): void {
  const slot = otherSlot(primarySlot)
  for (const copy of listPairCopies(tx, id, slot)) {
    const users = copy.users.filter((replica) => replica !== `${id}.${slot}`)
    if (users.length === 0) markCopyOld(tx, copy)
    else tx.update('localVolumes', copy.id, { users })
  }
}
