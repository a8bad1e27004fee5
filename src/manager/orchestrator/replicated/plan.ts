// Scales a replicated service: decides which slots (numbered replicas) to add, and which to remove.
import { groupBy } from '../../../env/group-by.js'
import { getCluster } from '../../../model/cluster/cluster-of.js'
import { listSpecMounts, parseServiceName, parseSlot } from '../../../model/volumes/local-volumes.js'
import { acceptsTasks } from '../../../model/nodes/node-absence.js'
import type { Node, Service, Task } from '../../../model/objects.js'
import { getPlacement, spreadDescriptors, spreadValue, type Strategy } from '../../policy/placement.js'
import { describeOversize } from '../../policy/service-size.js'
import { isUnproven } from '../../../model/services/releases.js'
import { isMarkedForRemoval, runsAsDesired } from '../../../model/tasks/task-predicates.js'
import type { View } from '../../../store/schema.js'
import { findActiveReplica } from '../../data/mirrors.js'
import { followsData } from '../../data/mounts.js'
import type { NodeOf } from '../node.js'
import { listFillingTasks } from '../slot.js'
import { getReplicaCount } from '../spec.js'

/** Reads the inputs of `planReplicated` from the store. @param tasks all tasks of the service. */
export function replicatedView(view: View, { spec }: Service, tasks: readonly Task[]): ReplicatedView {
  const strategy = getPlacement(spec.Labels).strategy ?? getPlacement(getCluster(view)?.spec.Labels).strategy
  const hasLocalData = listSpecMounts(spec).length > 0 && tasks.some((task) => followsData(view, task))
  const copies = hasLocalData ? view.localVolumes.by('service', spec.Name) : []
  const active = copies.flatMap((copy) => findActiveReplica(view, copy) ?? [])
  const activeSlot = parseSlot(active.find((replica) => parseServiceName(replica) === spec.Name) ?? '')
  return { nodeOf: (id) => view.nodes.get(id), strategy, hasLocalData, activeSlot }
}

/** The current state of one replica. */
export interface Slot {
  readonly slot: number
  /** All tasks of the slot, including ended ones. */
  readonly tasks: readonly Task[]
  /** The tasks that occupy the slot, normally those that are meant to run (see `listFillingTasks`). Never empty. */
  readonly filling: readonly Task[]
}

export interface ReplicatedPlan {
  /** Slot numbers that get a new task. */
  readonly createSlots: readonly number[]
  /** True if further slots must be created by a later plan. */
  readonly isPartial: boolean
  /** Tasks to stop and then delete. */
  readonly removeTaskIds: readonly string[]
  readonly slots: readonly Slot[]
}

/** The inputs for choosing which replicas to remove when scaling down. */
interface ReplicatedView {
  readonly nodeOf: NodeOf
  readonly strategy: Strategy | undefined
  /**
   * Whether the replicas keep data on their nodes. If so, scaling down keeps the lowest slot numbers, which are the
   * ones that a fresh deployment would use.
   */
  readonly hasLocalData?: boolean
  /** The slot whose data the others only mirror. It stays, whatever its number is. */
  readonly activeSlot?: number | undefined
}

/**
 * Plans how a service reaches its number of replicas. Writes nothing.
 * @param tasks all tasks of the service by slot number.
 * @param allowedSlots the most slots to create.
 *
 * Behaviour: moby/swarmkit manager/orchestrator/replicated. Unlike in swarmkit, tasks of removed slots are told to
 * stop, and are never deleted while they may still run. The remaining replicas stay spread, or packed, as they were
 * placed.
 */
export function planReplicated(
  service: Service,
  tasks: ReadonlyMap<number, readonly Task[]>,
  view: ReplicatedView,
  allowedSlots = Infinity,
): ReplicatedPlan {
  const { slots, extra, dead } = divideSlots(service, tasks, view)
  const lacking = getReplicaCount(service.spec) - slots.length
  // A service that is too large only fills the slots again that it has had.
  const missing = describeOversize(service.spec) === undefined ? lacking : Math.min(lacking, dead.size)
  const createSlots = findFreeSlots(slots, Math.min(missing, allowedSlots))
  const isPartial = createSlots.length < missing
  // A slot that is filled again, now or by a later plan, keeps its old tasks as history.
  if (isPartial) dead.clear()
  for (const slot of createSlots) dead.delete(slot)
  const surplus = [...extra.map(({ tasks }) => tasks), ...dead.values()].flat()
  return {
    createSlots,
    isPartial,
    removeTaskIds: surplus
      .filter((task) => !isMarkedForRemoval(task))
      .map(({ id }) => id)
      .sort(),
    slots,
  }
}

/**
 * Divides the existing slots into those that stay (`slots`), those that scaling down removes (`extra`), and those that
 * no task occupies (`dead`). The cost does not depend on the desired number of replicas, so an API request may call
 * this before its quota is checked.
 */
export function divideSlots(
  service: Service,
  tasks: ReadonlyMap<number, readonly Task[]>,
  view: ReplicatedView,
): { slots: readonly Slot[]; extra: readonly Slot[]; dead: Map<number, readonly Task[]> } {
  const filled: Slot[] = []
  const dead = new Map<number, readonly Task[]>()
  for (const [slot, slotTasks] of tasks) {
    const filling = listFillingTasks(service, slotTasks)
    if (filling.length === 0) dead.set(slot, slotTasks)
    else filled.push({ slot, tasks: slotTasks, filling })
  }
  const replicas = getReplicaCount(service.spec)
  const ordered = filled.length > replicas ? sortForScalingDown(filled, service, view) : filled
  const slots = ordered.slice(0, replicas).sort((a, b) => a.slot - b.slot)
  return { slots, extra: ordered.slice(replicas), dead }
}

/** The `count` lowest slot numbers that are not filled. */
function findFreeSlots(filled: readonly Slot[], count: number): readonly number[] {
  if (count <= 0) return []
  const taken = new Set(filled.map(({ slot }) => slot))
  const free: number[] = []
  for (let slot = 1; free.length < count; slot++) if (!taken.has(slot)) free.push(slot)
  return free
}

/**
 * Sorts slots for scaling down, so that the ones to remove come last. Removal picks slots with several tasks or no node
 * first. Next it takes from the spread group (such as a zone) and node with the most replicas, or with `binpack`, from
 * the node with the fewest. Ties go to slots that are not running, then to those of an unfinished release, then to
 * those on nodes that accept no tasks, then to the highest slot number.
 */
function sortForScalingDown(
  slots: readonly Slot[],
  service: Service,
  { nodeOf, strategy, hasLocalData, activeSlot }: ReplicatedView,
): readonly Slot[] {
  const rank = ({ slot }: Slot) => (slot === activeSlot ? 0 : slot)
  if (hasLocalData === true) return slots.toSorted((a, b) => rank(a) - rank(b))
  const placed = slots.map((slot) => {
    const nodeId = slot.filling.length === 1 ? slot.filling[0]?.nodeId : undefined
    return { slot, nodeId, node: nodeOf(nodeId) }
  })
  const onNode = groupBy(placed, ({ nodeId }) => nodeId)
  const packs = strategy === 'binpack'
  const runs = ({ slot }: PlacedSlot) => slot.filling.some(runsAsDesired)
  const isProven = ({ slot }: PlacedSlot) => slot.filling.some((task) => !isUnproven(service, task))
  const countOnNode = ({ nodeId }: PlacedSlot) => onNode.get(nodeId)?.length ?? 0
  const ranked = placed.toSorted((a, b) => {
    if (runs(a) !== runs(b)) return runs(a) ? -1 : 1
    if (isProven(a) !== isProven(b)) return isProven(a) ? -1 : 1
    if (takesTasks(a.node) !== takesTasks(b.node)) return takesTasks(a.node) ? -1 : 1
    if (packs && countOnNode(a) !== countOnNode(b)) return countOnNode(b) - countOnNode(a)
    return a.slot.slot - b.slot.slot
  })

  const levels = spreadDescriptors(service.spec.TaskTemplate?.Placement?.Preferences).map(
    (descriptor) =>
      ({ node }: PlacedSlot) =>
        node === undefined ? '' : spreadValue(descriptor, node),
  )
  const byNode = ({ nodeId }: PlacedSlot) => nodeId
  const settled = ranked.filter(({ nodeId }) => nodeId !== undefined)
  const others = ranked.filter(({ nodeId }) => nodeId === undefined)
  return [...interleave(settled, packs ? levels : [...levels, byNode]), ...others].map(({ slot }) => slot)
}

interface PlacedSlot {
  readonly slot: Slot
  /** Undefined if the slot has several tasks, or its task has no node. */
  readonly nodeId: string | undefined
  readonly node: Node | undefined
}

/**
 * Orders slots round-robin across groups, for example zone A, zone B, zone A, zone B. The first function in `levels`
 * defines the groups (by spread label or by node). The rest order the slots within each group in the same way.
 */
function interleave(
  slots: readonly PlacedSlot[],
  levels: readonly ((slot: PlacedSlot) => string | undefined)[],
): readonly PlacedSlot[] {
  const [level, ...deeper] = levels
  if (level === undefined) return slots
  const rounds = new Map<PlacedSlot, number>()
  for (const branch of groupBy(slots, level).values()) {
    for (const [round, slot] of interleave(branch, deeper).entries()) rounds.set(slot, round)
  }
  return slots.toSorted((a, b) => (rounds.get(a) ?? 0) - (rounds.get(b) ?? 0))
}

function takesTasks(node: Node | undefined): boolean {
  return node === undefined || acceptsTasks(node)
}
