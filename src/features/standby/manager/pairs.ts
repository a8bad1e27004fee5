// Writes what the core must know about a pair's two replicas.
import { switchTo } from '../../../manager/data/choices.js'
import { findCopy, markCopyOld } from '../../../manager/data/copies.js'
import type { DatabaseRole, StandbyPair, Task } from '../../../model/objects.js'
import { hasStandby, otherSlot } from '../../../model/services/standby.js'
import { isDead, isLive, isMarkedForRemoval, isRunning } from '../../../model/tasks/task-predicates.js'
import { TaskState } from '../../../model/tasks/task-state.js'
import { listTaskMounts, replicaName } from '../../../model/volumes/local-volumes.js'
import type { Tx, View } from '../../../store/store.js'
import type { DatabaseReport } from '../calls.js'
import { findPairService, findPairTask, listPairCopies } from './lookup.js'
import type { ReportOf } from './members.js'

/** Gives each task its `databaseRole`, from which the core builds DNS, load balancing and the order of updates. */
export function writeRoles(tx: Tx, pair: StandbyPair, reportOf: ReportOf): void {
  for (const task of tx.tasks.by('service', findPairService(tx, pair.id)?.id)) {
    const databaseRole = chooseRole(tx, pair, task, reportOf(task.id))
    if (databaseRole !== task.databaseRole) tx.update('tasks', task.id, { databaseRole })
  }
}

function chooseRole(
  view: View,
  { id, generation, primarySlot, isPromoting, sync }: StandbyPair,
  task: Task,
  report: DatabaseReport | undefined,
): DatabaseRole | undefined {
  if (isDead(task) || generation === 0) return undefined
  if (task.slot === primarySlot) return isPromoting ? undefined : 'primary'
  const wasPrimary = task.databaseRole === 'primary' || task.databaseRole === 'deposed'
  if (wasPrimary && isRunning(task) && report?.order?.role !== 'standby') return 'deposed'
  return sync === 'on' && task.id === findPairTask(view, id, otherSlot(primarySlot))?.id
    ? 'standby'
    : undefined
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
  for (const task of tasks) if (task.databaseRole) tx.update('tasks', task.id, { databaseRole: undefined })
}
