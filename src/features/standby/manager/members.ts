// Reads a pair's two replicas from the store.
import { isDownOrRemoved } from '../../../manager/data/leases.js'
import { withoutPrefix } from '../../../model/networks/ip.js'
import type { LocalVolume, PairSlot, StandbyPair, Task } from '../../../model/objects.js'
import { isOutOfService } from '../../../model/nodes/node-absence.js'
import { hasStandby, otherSlot } from '../../../model/services/standby.js'
import { isDead, isLive, isRunning, mayRun } from '../../../model/tasks/task-predicates.js'
import { TaskState } from '../../../model/tasks/task-state.js'
import { isUnconfirmed } from '../../../model/volumes/local-volumes.js'
import type { View } from '../../../store/store.js'
import type { DatabaseReport } from '../calls.js'
import type { Members, PairMember } from './inputs.js'
import { findPairService, findPairTask, listPairCopies } from './lookup.js'

export type ReportOf = (taskId: string | undefined) => DatabaseReport | undefined

/** Lists the tasks whose containers take orders, or soon will. */
export function listSupervisedTasks(view: View, name: string): readonly Task[] {
  return view.tasks
    .by('service', findPairService(view, name)?.id)
    .filter(({ serviceAnnotations }) => hasStandby(serviceAnnotations.labels))
    .filter((task) => mayRun(task) && task.status.state >= TaskState.Ready)
    .filter((task) => task.desiredState !== TaskState.Ready)
}

export function readMembers(view: View, { id, primarySlot }: StandbyPair, reportOf: ReportOf): Members {
  return {
    primary: readMember(view, id, primarySlot, reportOf),
    standby: readMember(view, id, otherSlot(primarySlot), reportOf),
  }
}

function readMember(view: View, name: string, slot: PairSlot, reportOf: ReportOf): PairMember {
  const task = findPairTask(view, name, slot)
  const copies = listPairCopies(view, name, slot)
  const isHeld = copies.some((copy) => isUnconfirmed(copy) || isLockedBriefly(view, copy))
  const [address] = task?.networks.find(({ networkId }) => isOwnOverlay(view, networkId))?.addresses ?? []
  return {
    task: isHeld ? 'held' : describeTask(view, task),
    dataNodeId: copies[0]?.nodeId,
    report: reportOf(task?.id),
    address: address && withoutPrefix(address),
  }
}

/** A move also locks the data, but the standby should take over meanwhile. A lost node cannot undo a restore. */
function isLockedBriefly(view: View, { lock, nodeId }: LocalVolume): boolean {
  if (lock === undefined || lock.kind === 'move') return false
  return lock.kind !== 'undo' || !isDownOrRemoved(view, nodeId)
}

function describeTask(view: View, task: Task | undefined): PairMember['task'] {
  if (task === undefined || isDead(task)) return 'leaving'
  if (!isLive(task)) return hasSuccessorOnNode(view, task) ? 'replaced' : 'leaving'
  // A task without a node either waits for its data's node, or has only just been created.
  if (task.nodeId === undefined) return task.status.err ? 'leaving' : 'starting'
  if (isDownOrRemoved(view, task.nodeId)) return 'leaving'
  return isReady(task) || task.restart !== undefined ? 'running' : 'starting'
}

/** A task runs as soon as its container does. Its node reports it ready once the supervisor has its role. */
export const isReady = (task: Task): boolean => isRunning(task) && task.status.portWait === undefined

function hasSuccessorOnNode(view: View, { serviceId, slot, nodeId }: Task): boolean {
  const node = view.nodes.get(nodeId)
  if (node === undefined || isOutOfService(node)) return false
  return view.tasks
    .by('service', serviceId)
    .some((other) => other.slot === slot && other.nodeId === nodeId && isLive(other))
}

/** Whether containers on different nodes reach each other in this network. */
export function isOwnOverlay(view: View, networkId: string | undefined): boolean {
  const { Driver = 'overlay', Ingress = false } = view.networks.get(networkId)?.spec ?? { Driver: 'none' }
  return Driver === 'overlay' && !Ingress
}
