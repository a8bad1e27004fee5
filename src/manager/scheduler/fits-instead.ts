import { groupBy } from '../../env/group-by.js'
import { isOnDataPath } from '../../model/networks/data-path.js'
import { hasLocalMounts } from '../../model/volumes/local-volumes.js'
import type { Task } from '../../model/objects.js'
import { isRealNode } from '../../model/cluster/simulated-nodes.js'
import { isActiveTask } from '../../model/tasks/task-predicates.js'
import { ClusterFacts } from './cluster-facts.js'
import { failingFilter } from './filters/index.js'
import { findDataLocations, listMissingVolumes } from '../data/locations.js'
import type { TimedView, View } from '../../store/store.js'
import { getTaskLoad } from './node-info.js'
import { NodeSet } from './node-set.js'
import { getRequirements } from './requirements.js'

/**
 * Whether stopping `old` would let the pending `task` be scheduled, either by making room on the node that `old` runs
 * on or by releasing a cluster volume.
 */
export function fitsAsReplacement(store: TimedView, task: Task, old: Task): boolean {
  return findNodeForReplacement(store, task, old) !== undefined
}

/** Whether the pending `task` fits on no node for as long as `old` runs, but does afterwards. */
export function fitsOnlyAsReplacement(store: TimedView, task: Task, old: Task): boolean {
  const { view } = store
  const fits = fitTest(store, task, [])
  const nodeIds = task.nodeId === undefined ? view.nodes.list().map(({ id }) => id) : [task.nodeId]
  const takesIt = (id: string) => fits(id) && !(hasLocalMounts(task) && belongsElsewhere(view, task, id))
  return !nodeIds.some(takesIt) && fitsAsReplacement(store, task, old)
}

/** Returns the ID of a node on which the pending `task` fits once `old` has stopped. */
export function findNodeForReplacement(store: TimedView, task: Task, old: Task): string | undefined {
  return fitsOnSameNode(store, task, old) ? old.nodeId : findNodeForVolume(store, task, old)
}

/** Returns the fewest of `others` that must leave one node, so that the pending `task` fits there. Empty if none would help. */
export function tasksInTheWay(store: TimedView, task: Task, others: readonly Task[]): readonly Task[] {
  const { view } = store
  for (const [nodeId, there] of groupBy(others, (other) => other.nodeId)) {
    if (nodeId === undefined || (task.nodeId ?? nodeId) !== nodeId || belongsElsewhere(view, task, nodeId))
      continue
    const stopping = listStoppingTasks(view, nodeId)
    const fits = (gone: readonly Task[]) => fitsWithout(store, task, nodeId, [...gone, ...stopping])
    if (!fits(there)) continue
    return there.reduce((needed, task) => {
      const fewer = needed.filter((other) => other !== task)
      return fits(fewer) ? fewer : needed
    }, there)
  }
  return []
}

/** Returns another node on which `task` can run once `old` has released a cluster volume. */
function findNodeForVolume(store: TimedView, task: Task, old: Task): string | undefined {
  const { view } = store
  if (old.assignment?.volumes === undefined || task.nodeId !== undefined) return undefined
  const [fitsNow, fitsThen] = [fitTest(store, task, []), fitTest(store, task, [old])]
  const mayGoTo = (id: string) =>
    id !== old.nodeId && !(hasLocalMounts(task) && belongsElsewhere(view, task, id))
  const load = (id: string) => view.tasks.by('node', id).filter(isActiveTask).length
  return view.nodes
    .list()
    .map(({ id }) => id)
    .filter((id) => fitsThen(id) && !fitsNow(id) && mayGoTo(id))
    .sort((a, b) => load(a) - load(b))[0]
}

function fitsOnSameNode(store: TimedView, task: Task, old: Task): boolean {
  const { view } = store
  const { nodeId } = old
  if (nodeId === undefined || (task.nodeId ?? nodeId) !== nodeId) return false
  if (!hasLocalMounts(task)) return fitsWithout(store, task, nodeId, [old])
  // Stopping `old` does not help if the task's data is on another node, or if the task will fit anyway once the tasks
  // that are already stopping have exited.
  const stopping = listStoppingTasks(view, nodeId)
  if (belongsElsewhere(view, task, nodeId) || fitsWithout(store, task, nodeId, stopping)) return false
  return fitsWithout(store, task, nodeId, [old, ...stopping])
}

/** The tasks of a node that were told to stop, but still hold their resources. */
function listStoppingTasks(view: View, nodeId: string): readonly Task[] {
  return view.tasks.by('node', nodeId).filter((task) => getTaskLoad(task)?.active === false)
}

/**
 * Whether `task` would pass all filters on a node if `others` were gone. Reads only the nodes and tasks that can change
 * the result, so it is fast enough for a transaction.
 */
export function fitsWithout(store: TimedView, task: Task, nodeId: string, others: readonly Task[]): boolean {
  return fitTest(store, task, others)(nodeId)
}

/** Returns a function that runs the `fitsWithout` check on a given node, so that many nodes can share the setup. */
function fitTest(store: TimedView, task: Task, others: readonly Task[]): (nodeId: string) => boolean {
  const { view } = store
  const facts = new ClusterFacts(store)
  const requirements = getRequirements(task, facts)
  const gone = new Set(others.map(({ id }) => id))
  const stays = ({ id }: Task) => !gone.has(id)
  const isActive = (other: Task) => stays(other) && getTaskLoad(other)?.active === true

  // For each service named in the affinity rules, load just one active task. All we need to know here is whether that
  // service is running anywhere.
  const partners = requirements.affinity
    .flatMap(({ services }) => [...services])
    .flatMap((serviceId) => view.tasks.by('service', serviceId).find(isActive) ?? [])
  const volumeUsers = view.volumes.list().flatMap(({ id }) => view.tasks.by('volume', id))
  const nodes = new NodeSet()
  for (const node of [
    view.nodes.list().find(isOnDataPath),
    view.nodes.list().find(isRealNode),
    ...partners.map((partner) => view.nodes.get(partner.nodeId)),
  ]) {
    if (node !== undefined) nodes.setNode(node)
  }
  for (const partner of partners) nodes.setTask(partner)
  for (const other of volumeUsers.filter(stays)) facts.volumes.setTask(other)
  for (const other of others) facts.volumes.assumeReleased(other)

  return (nodeId) => {
    const node = view.nodes.get(nodeId)
    if (node !== undefined) nodes.setNode(node)
    for (const other of view.tasks.by('node', nodeId).filter(stays)) nodes.setTask(other)
    const state = nodes.get(nodeId)
    return state !== undefined && failingFilter(state, requirements) === undefined
  }
}

function belongsElsewhere(view: View, task: Task, nodeId: string): boolean {
  return listMissingVolumes(findDataLocations(view, task), nodeId).length > 0
}
