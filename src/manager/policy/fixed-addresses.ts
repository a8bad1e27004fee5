// Says who has a fixed address (`skep.ip`). The tasks of one slot share it, so that a new task can be prepared while the
// old one runs. Only one of them is ever told to run. See "Fixed addresses" in `allocator/DESIGN.md`.
import { findFixedAddress, hasFixedAddress } from '../../model/networks/fixed-addresses.js'
import { withoutPrefix } from '../../model/networks/ip.js'
import { isLostNode } from '../../model/nodes/node-absence.js'
import type { Network, Node, Service, Task, TaskNetwork } from '../../model/objects.js'
import { listLiveReleases } from '../../model/services/releases.js'
import { findNewestTask, isCandidate, isDead, isDesired, mayRun } from '../../model/tasks/task-predicates.js'
import { TaskState } from '../../model/tasks/task-state.js'
import type { NewObject } from '../../store/action.js'
import { slotKey } from '../../store/index-keys.js'
import type { View } from '../../store/schema.js'

/** Lists the services that have this fixed address in a release that may still get tasks. */
export function listReservingServices(view: View, networkId: string, address: string): readonly Service[] {
  const networkName = view.networks.get(networkId)?.spec.Name
  return view.services
    .by('fixedAddress', address)
    .filter((service) =>
      listLiveReleases(service).some(({ spec }) => findFixedAddress(spec.Labels, networkName) === address),
    )
}

/** Whether an address is fixed, so that no other task and no virtual IP may get it. */
export function isReserved(view: View, networkId: string, address: string): boolean {
  if (listReservingServices(view, networkId, address).length > 0) return true
  // A task may outlast its release or its service.
  return view.tasks.by('fixedAddress', address).some((task) => holds(task, networkId, address))
}

/** Lists the tasks that have been given this address, fixed or not, and have not ended. */
export function listHolders(view: View, networkId: string, address: string): readonly Task[] {
  return view.tasks.by('network', networkId).filter((task) => holds(task, networkId, address))
}

function holds(task: Task, networkId: string, address: string): boolean {
  if (task.status.state === TaskState.New || isDead(task)) return false
  const addresses = task.networks.find((network) => network.networkId === networkId)?.addresses ?? []
  return addresses.some((held) => withoutPrefix(held) === address)
}

export function findVirtualIpOwner(view: View, networkId: string, address: string): Service | undefined {
  return view.services
    .by('network', networkId)
    .find(({ endpoint }) =>
      endpoint?.virtualIPs.some((ip) => ip.networkId === networkId && withoutPrefix(ip.addr) === address),
    )
}

/**
 * Whether a container of the task may be using its addresses. A node that is down may only be cut off from the
 * managers. So its containers count, unless it has reported their end, or a user vouches for that by draining it.
 */
function mayUseAddresses(task: Task, node: Node | undefined): boolean {
  if (!mayRun(task) || node === undefined) return false
  // Such a task starts only after it has become its slot's current task.
  if (isCandidate(task) && hasFixedAddress(task.serviceAnnotations.labels)) return false
  if (!isLostNode(node)) return true
  return node.status.evidence !== 'engine-stopped' && node.spec.Availability !== 'drain'
}

/** Returns a task that keeps `task` from getting its fixed address in this network. */
export function findBlockingTask(view: View, task: NewObject<Task>, network: Network): Task | undefined {
  const address = findFixedAddress(task.serviceAnnotations.labels, network.spec.Name)
  if (address === undefined) return undefined
  return listHolders(view, network.id, address).find((holder) => {
    const node = view.nodes.get(holder.nodeId)
    if (slotKey(holder) !== slotKey(task)) return isDesired(holder) || mayUseAddresses(holder, node)
    // The orchestrator holds a READY task back while its predecessor runs. If that wait has no end in sight, the task
    // waits in the allocator instead, where its status gives the reason.
    const isHeldBack = task.desiredState === TaskState.Ready && !isLostNode(node)
    return !isHeldBack && mayUseAddresses(holder, node)
  })
}

/** Returns another of a slot's tasks whose container may be using an address that `task` has too. */
export function findAddressUser(
  task: Task,
  slotTasks: readonly Task[],
  nodeOf: (id: string | undefined) => Node | undefined,
): Task | undefined {
  if (!hasFixedAddress(task.serviceAnnotations.labels)) return undefined
  const sharesAddress = (other: Task) =>
    task.networks.some(({ networkId, addresses }) =>
      addresses.some((address) => holds(other, networkId, withoutPrefix(address))),
    )
  return slotTasks.find(
    (other) => other.id !== task.id && mayUseAddresses(other, nodeOf(other.nodeId)) && sharesAddress(other),
  )
}

/**
 * Whether nodes must route the task's address in a network to it. Of the tasks that share a fixed address, that is the
 * one that should run, or else the one that has started last.
 */
export function ownsRoute(view: View, task: Task, { networkId, addresses }: TaskNetwork): boolean {
  const address = withoutPrefix(addresses[0] ?? '')
  const fixed = view.tasks.by('fixedAddress', address).filter((other) => holds(other, networkId, address))
  if (fixed.length === 0) return true
  const assigned = [task, ...fixed].filter(mayRun)
  const owner =
    assigned.find(({ desiredState }) => desiredState === TaskState.Running) ??
    findNewestTask(assigned.filter(({ status }) => status.state >= TaskState.Starting))
  return owner?.id === task.id
}
