// Finds the service, the tasks and the volumes of a pair.
import {
  getHostname,
  type LocalVolume,
  type PairSlot,
  type Service,
  type Task,
} from '../../../model/objects.js'
import { findNewestTask, isLive, mayRun } from '../../../model/tasks/task-predicates.js'
import { TaskState } from '../../../model/tasks/task-state.js'
import type { View } from '../../../store/store.js'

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

/** Returns the host name of the node with a replica's task, or else with its data. */
export function findPairHostname(view: View, name: string, slot: PairSlot): string | undefined {
  const node = view.nodes.get(findPairTask(view, name, slot)?.nodeId)
  return node === undefined ? listPairCopies(view, name, slot)[0]?.hostname : getHostname(node)
}
