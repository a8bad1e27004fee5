// Reads the state of a database with a standby (`skep.standby`), for the status, drains and the feature's own loop.
import {
  getHostname,
  type Copy,
  type LocalVolume,
  type PairSlot,
  type Service,
  type Task,
} from '../../model/objects.js'
import { hasStandby } from '../../model/services/standby.js'
import { findNewestTask, isLive, mayRun, runsAsDesired } from '../../model/tasks/task-predicates.js'
import { TaskState } from '../../model/tasks/task-state.js'
import { parseServiceName, parseSlot, replicaName, volumeKey } from '../../model/volumes/local-volumes.js'
import type { View } from '../../store/schema.js'

export const findPairService = (view: View, name: string): Service | undefined =>
  view.services.by('name', name.toLowerCase())[0]

export const listPairCopies = (view: View, name: string, slot: PairSlot): readonly LocalVolume[] =>
  view.localVolumes.by('replica', `${name}.${slot}`)

/** Returns the task of a slot whose container may run, or else the one that will start next. */
export function findPairTask(view: View, name: string, slot: PairSlot): Task | undefined {
  const tasks = view.tasks.by('service', findPairService(view, name)?.id).filter((task) => task.slot === slot)
  const started = tasks.filter((task) => mayRun(task) && task.status.state >= TaskState.Starting)
  return findNewestTask(started) ?? findNewestTask(tasks.filter(isLive))
}

/** Whether a replica, such as `db.2`, only follows its service's primary. */
export function isStandbyReplica(view: View, replica: string): boolean {
  const pair = view.standbyPairs.get(parseServiceName(replica))
  return pair !== undefined && pair.generation > 0 && pair.primarySlot !== parseSlot(replica)
}

export function isPrimaryReplica(view: View, replica: string): boolean {
  const pair = view.standbyPairs.get(parseServiceName(replica))
  return pair !== undefined && pair.generation > 0 && pair.primarySlot === parseSlot(replica)
}

/** Whether a task is a standby that could not take over now. */
export function isLaggingStandby(view: View, task: Task): boolean {
  const pair = view.standbyPairs.get(task.serviceAnnotations.name)
  return pair !== undefined && pair.sync !== 'on' && isStandbyReplica(view, replicaName(task))
}

/** Whether only a standby uses this copy of a volume. */
export function isStandbyCopy(view: View, copy: Copy): boolean {
  const { users = [] } =
    view.localVolumes.by('volume', volumeKey(copy)).find(({ nodeId }) => nodeId === copy.nodeId) ?? {}
  return users.length > 0 && users.every((replica) => isStandbyReplica(view, replica))
}

/** Whether a task is a primary whose standby runs, and could take over once it is in sync. */
export function awaitsStandby(view: View, task: Task): boolean {
  const isPaired = [task.serviceAnnotations.labels, view.services.get(task.serviceId)?.spec.Labels].every(
    hasStandby,
  )
  if (task.databaseRole !== 'primary' || !isPaired) return false
  // The primary's own fault keeps the standby behind, and only its next task may be free of that.
  const { notes = [] } = view.standbyPairs.get(task.serviceAnnotations.name) ?? {}
  if (notes.some(({ slot, fault }) => slot === task.slot && fault !== undefined)) return false
  return view.tasks
    .by('service', task.serviceId)
    .some((other) => other.slot !== task.slot && runsAsDesired(other) && other.databaseRole !== 'standby')
}

/** Returns the host name of the node with a replica's task, or else with its data. */
export function findPairHostname(view: View, name: string, slot: PairSlot): string | undefined {
  const node = view.nodes.get(findPairTask(view, name, slot)?.nodeId)
  return node === undefined ? listPairCopies(view, name, slot)[0]?.hostname : getHostname(node)
}
