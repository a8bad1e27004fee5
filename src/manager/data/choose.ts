import { getTaskVisibility, taskNameFor } from '../../model/access/visibility.js'
import { parseStoredConstraints, nodeMatches } from '../../model/placement/constraint.js'
import { fieldGroup } from '../../model/field-group.js'
import {
  isCurrent,
  listTaskMounts,
  readsPath,
  replicaName,
  parseServiceName,
  volumeKey,
  type VolumeName,
} from '../../model/volumes/local-volumes.js'
import {
  getHostname,
  type Copy,
  type DataWait,
  type LocalVolume,
  type Task,
  type TaskData,
} from '../../model/objects.js'
import type { Constraint } from '../../model/placement/parse-constraint.js'
import { isGlobal } from '../../model/services/service-mode.js'
import {
  isActiveTask,
  isDesired,
  isStopping,
  mayRun,
  newestTask,
  runsAsDesired,
} from '../../model/tasks/task-predicates.js'
import { TaskState } from '../../model/tasks/task-state.js'
import { findInheritedVolumes, listOtherWriters } from './anonymous.js'
import {
  copiesInReach,
  listCopies,
  findCopy,
  findLock,
  hostnameOfCopy,
  readyNodeWithHostname,
  takesTasks,
  findFirstLock,
} from './copies.js'
import type { View } from '../../store/schema.js'
import { listTaskDataMounts, declaringSpec, hasStarted, isUnrecorded, wasOnShare } from './mounts.js'
import { findTaskSharingResources } from '../policy/successors.js'
import {
  copiesNeededBy,
  findDataLocations,
  isNewTo,
  listMissingVolumes,
  orphanedCopies,
  requiredCopies,
  findDuplicateServices,
  getVolumeGroup,
  type DataLocation,
} from './locations.js'
import { leasesLeftBy } from './leases.js'
import { mayRespond } from './search.js'

// `chooseByData` picks a task's node, and `listExpectedData` says what that node must find. See DESIGN.md.

/** Where a task must go because of its local data. */
export type Choice =
  /** `isTaken`: the slot's running task must stop there before this one starts (see `Task.assignment.insteadOf`). */
  | { readonly kind: 'node'; readonly nodeId: string; readonly isTaken?: boolean }
  /** Without a reason, the task waits only for a moment, and its status stays as it is. */
  | { readonly kind: 'wait'; readonly reason?: DataWait }
  /**
   * The task can run on any node. It prefers one that meets the constraints of the services that share its volumes,
   * and that is not among `avoided`. Among equals, it takes `lastNodeId`, which has its scratch files.
   */
  | {
      readonly kind: 'anywhere'
      readonly constraints: readonly Constraint[]
      readonly avoided: ReadonlySet<string>
      readonly lastNodeId?: string
    }

export interface ChoiceContext {
  readonly view: View
  /**
   * Returns the assigned tasks that use a volume (key from `volumeKey`) or belong to a slot (key from `replicaName`).
   * Includes assignments that are not committed yet.
   */
  readonly placed: (key: string) => readonly Task[]
  /** Returns the reasons why the scheduler's filters reject a node. Empty if the task fits. */
  readonly explainUnfit: (nodeId: string) => readonly string[]
  /** Whether the task would fit on a node if these tasks were gone. */
  readonly fitsWithout: (nodeId: string, others: readonly Task[]) => boolean
}

/** After this many quick failures in a row, a task leaves its anonymous volumes, because their node may be the cause. */
const maxFailuresNearData = 5

const wait = (reason: DataWait): Choice => ({ kind: 'wait', reason })

/** Decides where a pending task with local mounts goes. */
export function chooseByData(task: Task, context: ChoiceContext): Choice {
  const { view, placed } = context
  if (task.nodeId !== undefined) {
    const locked = findLock(view, task, task.nodeId)
    return locked === undefined ? { kind: 'node', nodeId: task.nodeId } : wait({ kind: 'locked', ...locked })
  }
  const locations = findDataLocations(view, task)
  // A lock also concerns scratch, because a move or a backup of another service's data must have no writer.
  const locked = findFirstLock(
    listTaskMounts(task).flatMap((mount) => {
      const own = locations.find(({ volume }) => volume.index === mount.index)?.own
      return own ?? copiesInReach(view, mount)
    }),
  )
  if (locked !== undefined) return wait({ kind: 'locked', ...locked })
  const leased = listTaskMounts(task)
    .flatMap((mount) => leasesLeftBy(view, replicaName(task), mount))
    .find(({ id }) => !locations.some(({ own }) => own?.id === id))
  if (leased !== undefined) return wait({ kind: 'leased', copy: copyName(view, leased) })
  if (locations.length === 0)
    return (
      nearAnonymousData(task, context) ??
      nearScratch(task, { kind: 'anywhere', constraints: [], avoided: new Set() }, context)
    )

  const unplaced = locations.filter(
    (location) => location.isShared && requiredCopies(location).every(({ isFound }) => isFound),
  )
  // A current task and its candidate must not wait for each other's start. Without data yet, they stay together
  // instead.
  const mate = placed(replicaName(task)).find(
    (other) => other.serviceId === task.serviceId && isActiveTask(other) && !hasStarted(other),
  )
  const sharers = [replicaName(task), ...unplaced.map(({ key }) => key)].flatMap(placed)
  const others = sharers.filter(({ id }) => id !== mate?.id)
  return (
    awaitRecords(view, task, others) ??
    awaitSearch(view, task, locations) ??
    awaitDuplicates(task, locations, context) ??
    chooseCopy(task, locations, context) ??
    (mate?.nodeId === undefined ? undefined : { kind: 'node', nodeId: mate.nodeId, isTaken: true }) ??
    nearScratch(task, chooseNodeForNewData(task, locations, context), context)
  )
}

/** Returns what the node must find in each of the task's data mounts. */
export function listExpectedData(view: View, task: Task, nodeId: string): NonNullable<TaskData['expected']> {
  const mounts = listTaskDataMounts(view, task).filter((mount) => !readsPath(mount))
  return mounts.map((mount) => {
    const copy = findCopy(view, mount, nodeId)
    const isFirstStart = !mount.isReadOnly && isNewTo(task.serviceId, copy === undefined ? [] : [copy])
    const expected = {
      index: mount.index,
      ...(isFirstStart && { isFirstStart }),
      ...(wasOnShare(view, task, mount) && { wasOnShare: true as const }),
    }
    if (copy === undefined) {
      const isElsewhere =
        !isGlobal(declaringSpec(view, task)) && listCopies(view, mount).some(({ isFound }) => !isFound)
      return { ...expected, ...(isElsewhere && { mustBeNew: true }) }
    }
    const { marker, oldSinceMs, isFound } = copy
    if (oldSinceMs !== undefined) return { ...expected, oldSinceMs }
    return marker === undefined || isFound ? expected : { ...expected, marker }
  })
}

/**
 * Chooses the node with the task's anonymous volumes, if it can run the task. Many images declare a `VOLUME` that holds
 * nothing of value, so the task never waits for a node that cannot.
 */
function nearAnonymousData(
  task: Task,
  { view, explainUnfit, fitsWithout }: ChoiceContext,
): Choice | undefined {
  const node = view.nodes.get(findInheritedVolumes(view, task)?.nodeId)
  if (node === undefined || node.status.state === 'down') return undefined
  if ((task.restart?.quickFailures ?? 0) >= maxFailuresNearData) return undefined
  if (node.status.state !== 'ready') return { kind: 'wait' }
  if (explainUnfit(node.id).length === 0) return { kind: 'node', nodeId: node.id }
  const writers = listOtherWriters(view, task, node.id)
  if (writers.length === 0 || !fitsWithout(node.id, writers)) return undefined
  return writers.some(runsAsDesired) ? { kind: 'node', nodeId: node.id, isTaken: true } : { kind: 'wait' }
}

/** Lets a task that may run anywhere prefer the node with its slot's scratch files. It never waits for that node. */
function nearScratch(task: Task, choice: Choice, context: ChoiceContext): Choice {
  const { view, placed, explainUnfit, fitsWithout } = context
  const last = newestTask(placed(replicaName(task)).filter(hasStarted))
  const nodeId = last?.status.data?.localMounts?.length === 0 ? undefined : last?.nodeId
  if (choice.kind !== 'anywhere' || nodeId === undefined) return choice
  const running = findTaskSharingResources(view, task)
  const replacesIt =
    running?.nodeId === nodeId && task.desiredState === TaskState.Ready && choice.avoided.size === 0
  // The node may have room, or a host port, only once the old task has stopped.
  if (replacesIt && explainUnfit(nodeId).length > 0 && fitsWithout(nodeId, [running]))
    return { kind: 'node', nodeId, isTaken: true }
  return { ...choice, lastNodeId: nodeId }
}

/** Waits until the nodes have said whether they have the volumes that no task uses. A dead node delays nothing. */
function awaitSearch(view: View, task: Task, locations: readonly DataLocation[]): Choice | undefined {
  const unknown = locations.find((location) => location.isUnknown)
  if (unknown === undefined) return undefined
  if (task.data?.unsearchedNodes === undefined) return { kind: 'wait' }
  // The search cannot change the node of a task that already has data.
  if (locations.some(({ own }) => own !== undefined)) return undefined
  const hostnames = task.data.unsearchedNodes
    .flatMap((id) => view.nodes.get(id) ?? [])
    .filter(mayRespond)
    .map(getHostname)
  return hostnames.length === 0
    ? undefined
    : wait({ kind: 'unsearched', volume: volumeName(unknown.volume), hostnames })
}

/** Delays a first start while a duplicate of the service writes to the data that the task would get. */
function awaitDuplicates(
  task: Task,
  locations: readonly DataLocation[],
  { view, placed }: ChoiceContext,
): Choice | undefined {
  const spec = view.services.get(task.serviceId)?.spec ?? {}
  for (const location of locations.filter(({ volume }) =>
    isNewTo(task.serviceId, listCopies(view, volume)),
  )) {
    const { volume, key } = location
    const nodes = requiredCopies(location).map(({ nodeId }) => nodeId)
    // A task without a copy conflicts with a duplicate only if its constraints allow the duplicate's node.
    const constraints = parseStoredConstraints(task.spec.Placement)
    const isInReach = ({ nodeId }: Task) => {
      const node = view.nodes.get(nodeId)
      return nodes.length > 0
        ? nodes.some((id) => id === nodeId)
        : node !== undefined && nodeMatches(constraints, node)
    }
    // Between two of its tasks, as after a reboot, the duplicate still owns the data.
    const returns = (other: Task) =>
      isDesired(other) &&
      requiredCopies(location).some(
        (copy) => copy.users.includes(replicaName(other)) && !isNewTo(other.serviceId, [copy]),
      )
    const duplicate = findDuplicateServices(view, spec, volume).find(
      ({ id }) =>
        view.tasks.by('service', id).some(returns) ||
        placed(key).some((other) => other.serviceId === id && mayRun(other) && isInReach(other)),
    )
    if (duplicate !== undefined)
      return wait({ kind: 'duplicate', volume: volumeName(volume), serviceName: duplicate.spec.Name })
  }
  return undefined
}

/** Chooses the node that has the task's data. Returns undefined if the task has no data yet. */
function chooseCopy(
  task: Task,
  locations: readonly DataLocation[],
  context: ChoiceContext,
): Choice | undefined {
  const { view } = context
  const copies = locations.flatMap(requiredCopies)
  const complete = copies.filter(({ nodeId }) => listMissingVolumes(locations, nodeId).length === 0)
  const [first] = [...complete, ...copies]
  if (first === undefined) return undefined
  const doubted = copies.find(({ isUnconfirmed }) => isUnconfirmed)
  if (doubted !== undefined) return wait(whyUnconfirmed(view, doubted))
  const [apart] = listMissingVolumes(locations, first.nodeId)
  if (apart !== undefined) return wait(whyApart(first, apart, context))
  const hostnames = new Map(complete.map((copy) => [copy.nodeId, hostnameOfCopy(view, copy)]))
  const spec = view.services.get(task.serviceId)?.spec ?? {}
  if (complete.every(({ isFound }) => isFound) && hostnames.size > copiesNeededBy(spec))
    return wait({ kind: 'ambiguous', volume: volumeName(first), hostnames: [...hostnames.values()] })
  return firstUsable(task, complete, context) ?? wait(whyUnusable(first, context))
}

export function whyUnconfirmed(view: View, copy: LocalVolume): DataWait {
  const { newerOn, seenOn } = copy
  return { kind: 'unconfirmed', copy: copyName(view, copy), ...fieldGroup({ newerOn, seenOn }) }
}

function whyApart(a: LocalVolume, b: LocalVolume, context: ChoiceContext): DataWait {
  const { view } = context
  const gone = [a, b].find(({ nodeId }) => (view.nodes.get(nodeId)?.status.state ?? 'down') === 'down')
  if (gone !== undefined) return whyUnusable(gone, context)
  // Advise moving the volume rather than the host path, which the host's programs may use. If both have the same type,
  // keep the one whose record changed last, because the user has just chosen it.
  const keepsB = a.type === b.type ? b.version > a.version : b.type === 'bind'
  const [stays, moves] = keepsB ? [b, a] : [a, b]
  const oldSinceMs = findCopy(view, moves, stays.nodeId)?.oldSinceMs
  return {
    kind: 'apart',
    stays: copyName(view, stays),
    moves: copyName(view, moves),
    ...(oldSinceMs !== undefined && { oldSinceMs }),
  }
}

function whyUnusable(record: LocalVolume, { view, explainUnfit }: ChoiceContext): DataWait {
  const copy = copyName(view, record)
  const node = view.nodes.get(copy.nodeId)
  if (node === undefined || node.status.state === 'down') {
    const namesake = readyNodeWithHostname(view, copy)
    return { kind: node ? 'down' : 'removed', copy, ...(namesake && { sameHostnameNodeId: namesake.id }) }
  }
  const { Availability = 'active' } = node.spec
  if (Availability === 'active') return { kind: 'unfit', copy, reasons: explainUnfit(node.id) }
  return { kind: Availability === 'drain' ? 'drained' : 'paused', copy }
}

// A task stores its reason to wait, so that must not contain whole records.
const volumeName = ({ type, source }: VolumeName): VolumeName => ({ type, source })
const copyName = (view: View, copy: LocalVolume): Copy => ({
  ...volumeName(copy),
  nodeId: copy.nodeId,
  hostname: hostnameOfCopy(view, copy),
})

/**
 * Chooses a node for a task that has no usable volume data yet. If several services share a volume, the first task to
 * be scheduled picks the node, and the others follow it.
 */
function chooseNodeForNewData(
  task: Task,
  locations: readonly DataLocation[],
  context: ChoiceContext,
): Choice {
  const { view, placed } = context
  const { keys, constraints } = getVolumeGroup(view, task)
  const sharedKeys = locations.filter(({ isShared }) => isShared).map(({ key }) => key)
  const copies = keys.flatMap((key) => view.localVolumes.by('volume', key)).filter(isCurrent)
  return (
    firstUsable(task, copies, context) ??
    chooseOrphaned(task, locations, context) ??
    awaitRecords(view, task, [...sharedKeys, ...keys].flatMap(placed)) ?? {
      kind: 'anywhere',
      constraints,
      avoided: new Set([
        ...locations.flatMap((location) => nodesToAvoid(task, location, context)),
        // A node that has rejected the replica probably lacks one of its paths.
        ...placed(replicaName(task)).flatMap(
          ({ status, nodeId }) => (status.state === TaskState.Rejected && nodeId) || [],
        ),
      ]),
    }
  )
}

/** Gives a new replica the copy of a removed service, or lets it wait for that copy. */
function chooseOrphaned(
  task: Task,
  locations: readonly DataLocation[],
  context: ChoiceContext,
): Choice | undefined {
  const { view } = context
  const copies = locations.flatMap(({ key, volume }) => {
    const busy = nodesOfSiblings(task, key, context)
    return orphanedCopies(view, task, volume).filter(({ nodeId }) => !busy.has(nodeId))
  })
  // If the task has named volumes, they alone decide whether it waits.
  const type = locations.some(({ volume }) => volume.type === 'volume') ? 'volume' : 'bind'
  const needed = copies.find((copy) => copy.type === type)
  return firstUsable(task, copies, context) ?? (needed && wait(whyUnusable(needed, context)))
}

/** Returns the nodes on which other tasks of the same service use a volume. */
function nodesOfSiblings(task: Task, key: string, { placed }: ChoiceContext): ReadonlySet<string> {
  const siblings = placed(key).filter((other) => mayRun(other) && other.serviceId === task.serviceId)
  return new Set(siblings.flatMap(({ nodeId }) => nodeId ?? []))
}

/**
 * Returns the nodes on which a new replica should not create its data. If there are copies that no replica has
 * taken, these are all other nodes. Otherwise they are the nodes with an old copy, or with that of an idle replica.
 */
function nodesToAvoid(task: Task, { key, volume }: DataLocation, context: ChoiceContext): readonly string[] {
  const { view } = context
  const copies = listCopies(view, volume)
  const isSibling = (replica: string) => parseServiceName(replica) === task.serviceAnnotations.name
  const busy = nodesOfSiblings(task, key, context)
  const untaken = copies.filter(
    (copy) => isCurrent(copy) && copy.users.length === 0 && !busy.has(copy.nodeId) && takesTasks(view, copy),
  )
  const chosen = untaken.filter(({ isFound }) => isFound !== true)
  const free = new Set((chosen.length > 0 ? chosen : untaken).map(({ nodeId }) => nodeId))
  if (free.size > 0) return view.nodes.unsorted().flatMap(({ id }) => (free.has(id) ? [] : id))
  return copies
    .filter((copy) =>
      isCurrent(copy)
        ? copy.users.some(isSibling) && !busy.has(copy.nodeId)
        : copy.marker?.hasFiles !== false,
    )
    .flatMap(
      ({ nodeId, hostname }) => view.nodes.get(nodeId) ?? view.nodes.by('name', hostname.toLowerCase()),
    )
    .map(({ id }) => id)
}

/**
 * Returns `wait` if any of `tasks`, which share a volume with the task being scheduled, has yet to confirm where that
 * volume is. Being assigned is not enough: the node may still reject the task, or find that the volume is not local.
 */
function awaitRecords(view: View, task: Task, tasks: readonly Task[]): Choice | undefined {
  const other = tasks.find((task) => isUnrecorded(view, task))
  return other && wait({ kind: 'unrecorded', taskName: taskNameFor(getTaskVisibility(task), other) })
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
  const { view, placed, explainUnfit, fitsWithout } = context
  const { nodeId } = copy
  const node = view.nodes.get(nodeId)
  if (node === undefined || (node.spec.Availability ?? 'active') !== 'active') return undefined
  if (node.status.state === 'down') return undefined
  if (node.status.state !== 'ready') return wait({ kind: 'disconnected', copy: copyName(view, copy) })
  const locked = findLock(view, task, nodeId)
  if (locked !== undefined) return wait({ kind: 'locked', ...locked })

  const present = (key: string) => placed(key).filter((other) => other.nodeId === nodeId && mayRun(other))
  // Also wait for tasks of removed services that use the volume: this may be the same service under a new name.
  const removed = present(volumeKey(copy)).filter(
    ({ serviceId }) => view.services.get(serviceId) === undefined,
  )
  const predecessors = [...present(replicaName(task)), ...removed]
  const waitForOccupant = (other: Task) =>
    wait({
      kind: 'occupied',
      copy: copyName(view, copy),
      taskName: taskNameFor(getTaskVisibility(task), other),
    })
  // Only a start-first update lets a task of the service overlap with its successor.
  const writer = predecessors.find((other) => other.serviceId !== task.serviceId || !isDesired(other))
  const running = findTaskSharingResources(view, task)
  const isThere = running?.nodeId === nodeId
  if (explainUnfit(nodeId).length === 0) {
    const isTaken = isThere && task.desiredState === TaskState.Ready
    return writer === undefined ? { kind: 'node', nodeId, isTaken } : waitForOccupant(writer)
  }
  if (isThere && writer === undefined && fitsWithout(nodeId, [running]))
    return { kind: 'node', nodeId, isTaken: true }
  const leaving = [...predecessors, ...view.tasks.by('node', nodeId).filter(isStopping)]
  const [old] = leaving
  return old !== undefined && fitsWithout(nodeId, leaving) ? waitForOccupant(old) : undefined
}
