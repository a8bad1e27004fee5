import type { Constraint } from '../../../model/constraint.js'
import { isCurrent, userOf, volumeKey } from '../../../model/local-volumes.js'
import { taskName, type LocalVolume, type Node, type Task } from '../../../model/objects.js'
import { TaskState } from '../../../model/task-state.js'
import { holdOn, mayRun } from '../../../store/local-volumes.js'
import type { View } from '../../../store/schema.js'
import { hostnameOfCopy, isUnrecorded, stickinessOf } from '../../../store/stickiness.js'
import { fitsWithout, stoppingOn } from '../fits-instead.js'
import type { NodeSet } from '../node-set.js'
import type { Requirements } from '../requirements.js'
import { taskNameIn, verdictOf } from '../verdict.js'
import { homesOf, locationText, missingOn, requiredCopies, volumeGroupOf, type Home } from '../data-homes.js'

/** Where a task must go because of its local data. */
export type Choice =
  | { readonly kind: 'node'; readonly nodeId: string }
  | { readonly kind: 'wait'; readonly reason: string }
  /** The task can run on any node, preferably one that meets the constraints of the services that share its volumes. */
  | { readonly kind: 'anywhere'; readonly constraints: readonly Constraint[] }

export interface ChoiceContext {
  readonly view: View
  /**
   * Returns the assigned tasks that use a volume (key from `volumeKey`) or belong to a slot (key from `userOf`).
   * Includes assignments that are not committed yet.
   */
  readonly placed: (key: string) => readonly Task[]
  readonly nodes: NodeSet
  readonly requirements: Requirements
}

const wait = (reason: string): Choice => ({ kind: 'wait', reason })

/** Decides where a pending task with data mounts goes. See "Local data" in DESIGN.md. */
export function chooseByData(task: Task, context: ChoiceContext): Choice {
  const { view, placed } = context
  if (task.nodeId !== undefined) {
    const hold = holdOn(view, task, task.nodeId)
    return hold === undefined ? { kind: 'node', nodeId: task.nodeId } : wait(hold)
  }
  const stickiness = stickinessOf(view, task)
  const homes = homesOf(view, task)
  const [hold] = homes.flatMap(({ key, own }) =>
    own !== undefined && stickiness !== 'off' ? (own.hold ?? []) : holdsOf(view, key),
  )
  if (hold !== undefined) return wait(hold)
  if (stickiness === 'off') return { kind: 'anywhere', constraints: [] }

  const unplaced = homes.filter((home) => home.shares && requiredCopies(home).length === 0)
  return (
    awaitRecords(view, [userOf(task), ...unplaced.map(({ key }) => key)].flatMap(placed)) ??
    (stickiness === 'require' ? chooseRequired : choosePreferred)(task, homes, context) ??
    chooseNewHome(task, homes, context)
  )
}

/** Chooses the node for a task with `skep.sticky=require`. Returns undefined if the task has no data yet. */
function chooseRequired(task: Task, homes: readonly Home[], context: ChoiceContext): Choice | undefined {
  const { view } = context
  const copies = homes.flatMap(requiredCopies)
  const complete = copies.filter(({ nodeId }) => missingOn(homes, nodeId).length === 0)
  const [first] = [...complete, ...copies]
  if (first === undefined) return undefined
  const [apart] = missingOn(homes, first.nodeId)
  if (apart === undefined) return firstUsable(task, complete, context) ?? wait(unusableText(first, context))
  const wayOut =
    apart.type === 'volume' ? moveText(view, apart, hostnameOfCopy(view, first)) : forgetText(view, apart)
  return wait(`${locationText(view, first)}, but ${locationText(view, apart)}: ${wayOut}`)
}

/** Chooses the node for a task with `skep.sticky=prefer`. Returns undefined if no node with its data can run it. */
function choosePreferred(task: Task, homes: readonly Home[], context: ChoiceContext): Choice | undefined {
  const copies = [...homes.flatMap(({ own }) => own ?? []), ...homes.flatMap(({ shared }) => shared)]
  return firstUsable(task, copies, context)
}

/**
 * Chooses a node for a task that has no usable volume data yet. If several services share a volume, the first task to
 * be scheduled picks the node, and the others follow it.
 */
function chooseNewHome(task: Task, homes: readonly Home[], context: ChoiceContext): Choice {
  const { view, placed } = context
  const [hold] = homes.flatMap(({ key }) => holdsOf(view, key))
  if (hold !== undefined) return wait(hold)
  const { keys, constraints } = volumeGroupOf(view, task)
  const sharedKeys = homes.filter(({ shares }) => shares).map(({ key }) => key)
  const copies = keys.flatMap((key) => view.localVolumes.by('volume', key)).filter(isCurrent)
  return (
    firstUsable(task, copies, context) ??
    awaitRecords(view, [...sharedKeys, ...keys].flatMap(placed)) ?? { kind: 'anywhere', constraints }
  )
}

function holdsOf(view: View, key: string): readonly string[] {
  return view.localVolumes.by('volume', key).flatMap(({ hold }) => hold ?? [])
}

/**
 * Returns `wait` if any of `tasks`, which share a volume with the task being scheduled, has yet to confirm where that
 * volume is. Being assigned is not enough: the node may still reject the task, or find that the volume is not local.
 */
function awaitRecords(view: View, tasks: readonly Task[]): Choice | undefined {
  const other = tasks.find((task) => isUnrecorded(view, task))
  return other && wait(`shares a volume with ${taskName(other)}, which has not started yet`)
}

/** Picks the first node that has a copy of the volume and can run the task, now or soon. */
function firstUsable(task: Task, copies: readonly LocalVolume[], context: ChoiceContext): Choice | undefined {
  for (const copy of copies) {
    const choice = tryCopy(task, copy, context)
    if (choice !== undefined) return choice
  }
  return undefined
}

function tryCopy(task: Task, copy: LocalVolume, context: ChoiceContext): Choice | undefined {
  const { view, placed } = context
  const { nodeId } = copy
  const node = view.nodes.get(nodeId)
  if (node === undefined || (node.spec.Availability ?? 'active') !== 'active') return undefined
  const { state, tasksHeldUntilMs } = node.status
  if (state === 'down' && tasksHeldUntilMs === undefined) return undefined
  const location = locationText(view, copy)
  if (state !== 'ready') return wait(`${location}, which has not reconnected yet`)
  const hold = holdOn(view, task, nodeId)
  if (hold !== undefined) return wait(hold)

  // Also wait for tasks of removed services that use the volume: this may be the same service under a new name.
  const removed = placed(volumeKey(copy)).filter(
    ({ serviceId = '' }) => view.services.get(serviceId) === undefined,
  )
  const predecessors = [...placed(userOf(task)), ...removed].filter(
    (other) => other.nodeId === nodeId && mayRun(other),
  )
  const waitFor = (other: Task) => wait(`${location}, where ${taskName(other)} must stop first`)
  if (objections(nodeId, context).length === 0) {
    const writer = predecessors.find((other) => mustStopFirst(view, other, task))
    return writer === undefined ? { kind: 'node', nodeId } : waitFor(writer)
  }
  const leaving = [...predecessors, ...stoppingOn(view, nodeId)]
  const [old] = leaving
  return old !== undefined && fitsWithout(view, task, nodeId, leaving) ? waitFor(old) : undefined
}

/** Returns the reasons why the filters reject a node. Empty if the task fits. */
function objections(nodeId: string, { view, nodes, requirements }: ChoiceContext): readonly string[] {
  const state = nodes.get(nodeId)
  if (state === undefined) return [`node ${nodeId} not found`]
  return verdictOf(state, requirements, (id) => taskNameIn(view, id)).reasons.map(({ text }) => text)
}

/**
 * Whether `old` must stop before `task` is assigned, so that they never write to the volume at the same time. A
 * start-first update is allowed to overlap them.
 */
function mustStopFirst(view: View, old: Task, task: Task): boolean {
  if (old.serviceId !== task.serviceId) return true
  // With `skep.sticky=prefer`, a task with desired state READY need not wait here, because the orchestrator delays its
  // start until `old` has stopped or a timeout expires. Assigning it now lets the node pull the image early.
  const isHeldBack = task.desiredState === TaskState.Ready && stickinessOf(view, task) === 'prefer'
  return old.desiredState > TaskState.Complete && !isHeldBack
}

/** Explains why a volume's node cannot be used, and what to do: `volume db_data is on node-2, which is down: …`. */
function unusableText(copy: LocalVolume, context: ChoiceContext): string {
  const { view } = context
  const location = locationText(view, copy)
  const forget = forgetText(view, copy)
  const node = view.nodes.get(copy.nodeId)
  const namesake = node === undefined || node.status.state === 'down' ? namesakeOf(view, copy) : undefined
  if (namesake !== undefined)
    return `${location}, which is gone, but another node has its name: if that is the same host, add the constraint node.id==${namesake.id}, and then run '${forgetCommand(view, copy)}'`
  if (node === undefined) return `${location}, which was removed from the swarm: ${forget}`
  if (node.status.state === 'down') return `${location}, which is down: bring the node back, or ${forget}`
  const leave = copy.type === 'volume' ? moveText(view, copy, 'NODE') : forget
  const { Availability = 'active' } = node.spec
  if (Availability !== 'active')
    return `${location}, which is ${Availability === 'drain' ? 'drained' : 'paused'}: activate the node, or ${leave}`
  return `${location}, which cannot run the task (${objections(node.id, context).join('; ')}): change the service or the node, or ${leave}`
}

/**
 * Finds a ready node with the same hostname as the node that held the volume. It may be the same host after rejoining
 * the swarm, but only the user can tell.
 */
function namesakeOf(view: View, copy: LocalVolume): Node | undefined {
  const hostname = hostnameOfCopy(view, copy)
  return view.nodes
    .unsorted()
    .find(({ description, status }) => description?.Hostname === hostname && status.state === 'ready')
}

function moveText(view: View, copy: LocalVolume, target: string): string {
  return `run 'skep volume move ${copy.source} ${target}${nodeFlag(view, copy, '--from')}'`
}

function forgetText(view: View, copy: LocalVolume): string {
  return `run '${forgetCommand(view, copy)}' to start without the data`
}

function forgetCommand(view: View, copy: LocalVolume): string {
  return `skep volume forget ${copy.source}${nodeFlag(view, copy, '--node')}`
}

/**
 * Returns the option that picks a node in a suggested `skep volume` command, such as ` --from node-2`. Returns an empty
 * string if the volume exists on only one node.
 */
function nodeFlag(view: View, copy: LocalVolume, flag: string): string {
  return view.localVolumes.countBy('volume', volumeKey(copy)) > 1
    ? ` ${flag} ${hostnameOfCopy(view, copy)}`
    : ''
}
