// Writes what the core must know about a pair's two replicas.
import { switchTo } from '../../../manager/data/choices.js'
import { findCopy, markCopyOld } from '../../../manager/data/copies.js'
import { clusterVersion, replicaRolesFeature } from '../../../model/cluster/cluster-version.js'
import type { PairSlot, ReplicaRole, StandbyPair, Task } from '../../../model/objects.js'
import { hasStandby, otherSlot } from '../../../model/services/standby.js'
import { isDead, isLive, isMarkedForRemoval, isRunning } from '../../../model/tasks/task-predicates.js'
import { TaskState } from '../../../model/tasks/task-state.js'
import { listTaskMounts, replicaName } from '../../../model/volumes/local-volumes.js'
import type { Tx, View } from '../../../store/store.js'
import type { DatabaseReport } from '../calls.js'
import { findPairService, findPairTask, listPairCopies } from './lookup.js'
import type { ReportOf } from './members.js'

/** Whether the standby could take over now. Updates, drains and moves wait for that. */
export function canTakeOver({ sync }: StandbyPair): boolean {
  return sync === 'on'
}

/** Gives the tasks and the copies their roles, from which the core builds DNS, the order of updates, and its advice. */
export function writeRoles(tx: Tx, pair: StandbyPair, reportOf: ReportOf): void {
  const tasks = tx.tasks.by('service', findPairService(tx, pair.id)?.id)
  for (const task of tasks) {
    const replicaRole = chooseRole(tx, pair, task, reportOf(task.id))
    if (replicaRole !== task.replicaRole) tx.update('tasks', task.id, { replicaRole })
  }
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

/** Tells the data rule whose copies are the database, so that it takes the other replica's for mirrors. */
function markOrigin(tx: Tx, name: string, primarySlot: PairSlot | undefined): void {
  for (const slot of [1, 2] as const) {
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
  const copy = mount && findCopy(tx, mount, task.nodeId)
  if (copy?.state?.kind !== 'old') return
  const marker = { atMs: 0, ...copy.marker, oldSinceMs: Math.floor(copy.state.sinceMs) }
  switchTo(tx, [], tx.update('localVolumes', copy.id, { users: [replicaName(task)] }), marker)
}

/**
 * Ends the standby of a service that has lost the label. Its volumes become old copies, because the remaining replica
 * must never start on them. The record stays while a container may still need orders.
 */
export function retireStandby(tx: Tx, pair: StandbyPair): void {
  const { id, epoch, primarySlot, sync } = pair
  const slot = otherSlot(primarySlot)
  const tasks = tx.tasks.by('service', findPairService(tx, id)?.id)
  // Before the first choice, nothing says which replica has the database.
  if (pair.generation > 0) {
    for (const task of tasks.filter((task) => task.slot === slot && !isMarkedForRemoval(task)))
      if (hasStandby(task.serviceAnnotations.labels))
        tx.update('tasks', task.id, { desiredState: TaskState.Remove })
    for (const copy of listPairCopies(tx, id, slot)) {
      const users = copy.users.filter((replica) => replica !== `${id}.${slot}`)
      if (users.length === 0) markCopyOld(tx, copy)
      else tx.update('localVolumes', copy.id, { users })
    }
  }
  const isSupervised = (task: Task) =>
    hasStandby(task.serviceAnnotations.labels) && task.slot === primarySlot && !isDead(task)
  if (tasks.some(isSupervised)) {
    const alone = sync === 'off' ? pair : tx.update('standbyPairs', id, { epoch: epoch + 1, sync: 'off' })
    // Until the update replaces it, the primary restarts with the label, and needs its role.
    return writeRoles(tx, alone, () => undefined)
  }
  tx.remove('standbyPairs', id)
  markOrigin(tx, id, undefined)
  for (const task of tasks.filter(({ replicaRole }) => replicaRole !== undefined))
    tx.update('tasks', task.id, { replicaRole: undefined })
}
