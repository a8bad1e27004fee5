// Works out which nodes a task may run on because of its local volumes and bind mounts. A replica returns to its own
// copy of a volume. A replica without a copy may share that of another service, or start empty. `choose.ts` makes the
// final choice from these results.
import { isDeepStrictEqual } from 'node:util'
import { parseStoredConstraints, nodeMatches } from '../../model/placement/constraint.js'
import { parseImageReference } from '../../model/images/image-reference.js'
import {
  isFound,
  isChosen,
  isCurrent,
  isTemplate,
  isWithin,
  overlaps,
  isReadOnlyBind,
  parseServiceName,
  parseSlot,
  replicaName,
  volumeKey,
  type LocalMount,
  type ReplicaIdentity,
  type VolumeName,
} from '../../model/volumes/local-volumes.js'
import { listCommonVolumeKeys, listDataMounts } from '../../model/volumes/mount-kinds.js'
import type { Copy, LocalVolume, Service, Task } from '../../model/objects.js'
import type { Constraint } from '../../model/placement/parse-constraint.js'
import { getPlacement } from '../policy/placement.js'
import { oneOffLabel } from '../../model/services/one-off.js'
import { isJob } from '../../model/services/service-mode.js'
import type { ServiceSpec } from '../../model/spec/index.js'
import { stackLabel, getStackName } from '../../model/stacks/stack.js'
import {
  listCopies,
  findReplicaCopy,
  getCopyHostname,
  isMissing,
  isUnknown,
  findReplicaService,
  listTasksUsing,
  wasRemoved,
} from './copies.js'
import type { View } from '../../store/schema.js'
import { findActiveReplica, isMirror, preferOrigins } from './mirrors.js'
import { listTaskDataMounts, findDeclaringSpec, hasStarted, inheritsData, isNonLocal } from './mounts.js'

/** Where the data of one of a task's volumes is. Volumes are local, so each node that has one holds its own "copy". */
export interface DataLocation {
  readonly volume: LocalMount
  /** The volume's `volumeKey`. */
  readonly key: string
  /** The copy of the volume, on a particular node, that earlier tasks in the same slot used. */
  readonly own: LocalVolume | undefined
  /** Whether the task should run on the same node as other replicas that mount this volume, to share their data. */
  readonly isShared: boolean
  /** The copies of the volume that other replicas use, and that this task may use too. */
  readonly shared: readonly LocalVolume[]
  /** Whether the leader must ask the nodes, because neither a task nor a user has said where the data is. */
  readonly isUnknown: boolean
}

/** Returns which nodes hold a task's data, with one entry for each data mount. */
export function findDataLocations(view: View, task: Task): readonly DataLocation[] {
  const hasOneCopy = wantsOneCopy(findDeclaringSpec(view, task))
  const locations = listTaskDataMounts(view, task).map((mount) =>
    findDataLocation(view, task, mount, hasOneCopy),
  )
  if (locations.length < 2) return locations
  const origin = locations
    .flatMap(listRequiredCopies)
    .find((copy) => findActiveReplica(view, copy) !== undefined)
  return origin === undefined ? locations : locations.map((one) => leaveEmptyCopies(view, task, one, origin))
}

/**
 * Lets a task follow an origin to another node, although it has an empty volume here. Tools are often built on the
 * database's image, whose `VOLUME` they never use. A task's last report says whether it has left files.
 */
function leaveEmptyCopies(view: View, task: Task, location: DataLocation, origin: LocalVolume): DataLocation {
  const owner = task.serviceAnnotations.labels[oneOffLabel] ?? task.serviceAnnotations.name
  const isNeeded = (copy: LocalVolume) => {
    const isOnlyPlanned = copy.users.length === 0 && copy.marker === undefined
    if (copy.nodeId === origin.nodeId || !(isOnlyPlanned || copy.marker?.hasFiles === false)) return true
    if (copy.users.some((replica) => parseServiceName(replica) !== owner)) return true
    return !isMissing(view, copy) && listTasksUsing(view, copy, copy.nodeId).some(hasStarted)
  }
  const { own, shared } = location
  return { ...location, own: own && isNeeded(own) ? own : undefined, shared: shared.filter(isNeeded) }
}

/** @param hasOneCopy whether the service has the label `skep.volume-copies=one`. */
function findDataLocation(view: View, task: Task, mount: LocalMount, hasOneCopy: boolean): DataLocation {
  const key = volumeKey(mount)
  const replica = replicaName(task)
  const own = findReplicaCopy(view, replica, key) ?? findFormerPath(view, task, mount)
  // A read-only bind mount follows the services that write there.
  if (isReadOnlyBind(mount)) {
    const shared = listCopiesToRead(view, task, mount)
    return { volume: mount, key, own, isShared: true, shared, isUnknown: false }
  }

  const isLocal = !isNonLocal(view, key)
  const isRemoved = wasRemoved(view, mount, replica)
  const canShare = isLocal && !isTemplate(mount)
  const isShared = canShare && (hasOneCopy || isRemoved || sharesByDefault(view, task, mount))
  const shared = isShared ? listSharedCopies(view, task, mount, own, hasOneCopy) : []
  const needsSearch = isLocal && own === undefined && (isRemoved || isUnknown(view, mount))
  const location = { volume: mount, key, own, isShared, shared, isUnknown: needsSearch }

  // Jobs prefer the copy of the volume that a service is using. Otherwise a backup job might read stale or no data.
  const followsServices = own === undefined || (task.jobIteration !== undefined && !hasReplicas(own))
  if (followsServices && shared.some(hasReplicas))
    return { ...location, own: undefined, shared: shared.filter(hasReplicas) }
  return location
}

/**
 * Lists the copies that a task may use besides its own. Copies that no task has used yet, and that only a search of the
 * nodes has found, are the last resort.
 */
function listSharedCopies(
  view: View,
  task: Task,
  mount: LocalMount,
  ownCopy: LocalVolume | undefined,
  hasOneCopy: boolean,
): readonly LocalVolume[] {
  const chosen: LocalVolume[] = []
  const foundBySearch: LocalVolume[] = []
  for (const copy of sortSameSlotFirst(task, listCopies(view, mount))) {
    if (copy === ownCopy || !isCurrent(copy)) continue
    if (isFound(copy)) {
      if (copy.marker?.hasFiles !== false && mayUseCopy(view, copy, task)) foundBySearch.push(copy)
      continue
    }
    // A task that only reads would find nothing in a new volume.
    const readsOthersData = mount.isReadOnly && ownCopy === undefined && hasReplicas(copy)
    if (hasOneCopy || readsOthersData || mayUseCopy(view, copy, task)) chosen.push(copy)
  }
  if (chosen.length === 0) return foundBySearch
  // The data of a replica that was scaled away comes before that of another service with the same slot.
  const inherited = chosen.filter((copy) => isInherited(view, task, copy))
  const takesOver = ownCopy === undefined && inherited.length > 0
  return takesOver ? inherited : preferOrigins(view, task.serviceAnnotations.name, chosen)
}

function isInherited(view: View, task: Task, { users }: LocalVolume): boolean {
  return users.some((replica) => inheritsData(view, task, replica))
}

/** Returns how many copies of a volume the service can use: one per replica, or one with `skep.volume-copies=one`. */
export function countNeededCopies(spec: ServiceSpec): number {
  return wantsOneCopy(spec) ? 1 : (spec.Mode?.Replicated?.Replicas ?? 1)
}

/** Whether no task of the service has used any of these copies. Only such a first start waits for other writers. */
export function isNewTo(serviceId: string | undefined, copies: readonly LocalVolume[]): boolean {
  return !copies.some(({ mountedBy }) => mountedBy.some((mount) => mount.serviceId === serviceId))
}

/**
 * Returns a service's duplicates: other services that run the same image and command on the same volume. That is most
 * likely one database under an old and a new name. Within a stack, the environment must be equal too, and
 * `skep.volume-copies=one` declares that the sharing is intended.
 */
export function findDuplicateServices(view: View, spec: ServiceSpec, volume: VolumeName): readonly Service[] {
  if (!writesTo(spec, volume)) return []
  return view.services.by('localVolume', volumeKey(volume)).filter((other) => {
    if (other.spec.Name === spec.Name || !writesTo(other.spec, volume)) return false
    const isSameStack = getStackName(other) === getStackName({ spec })
    if (isSameStack && wantsOneCopy(spec)) return false
    return isDeepStrictEqual(summarizeCommand(other.spec, isSameStack), summarizeCommand(spec, isSameStack))
  })
}

/** Whether a service, other than a job, writes data to the volume. */
function writesTo(spec: ServiceSpec, volume: VolumeName): boolean {
  if (isJob(spec)) return false
  return listDataMounts(spec).some((mount) => volumeKey(mount) === volumeKey(volume) && !mount.isReadOnly)
}

/** Returns a value that is equal for services that run the same application, in any version. */
function summarizeCommand(spec: ServiceSpec, includesEnv: boolean) {
  const { Image = '', Command = [], Args = [], Env = [] } = spec.TaskTemplate?.ContainerSpec ?? {}
  const repository = parseImageReference(Image)?.path ?? Image
  return { repository, Command, Args, Env: includesEnv ? Env : [] }
}

/**
 * Returns the copies with files that only removed services have used. A new replica takes one, because it may belong to
 * the same service under a new name.
 */
export function listOrphanedCopies(view: View, task: Task, volume: VolumeName): readonly LocalVolume[] {
  const isRemoved = (replica: string) => findReplicaService(view, replica) === undefined
  return sortSameSlotFirst(task, listCopies(view, volume))
    .filter((copy) => hasReplicas(copy) && copy.users.every(isRemoved) && copy.marker?.hasFiles !== false)
    .filter((copy) => !isMirror(view, copy))
}

function sortSameSlotFirst({ slot }: Task, copies: readonly LocalVolume[]): readonly LocalVolume[] {
  const hasSlot = ({ users }: LocalVolume) => Number(users.some((replica) => parseSlot(replica) === slot))
  return copies.toSorted((a, b) => hasSlot(b) - hasSlot(a))
}

function hasReplicas({ users }: LocalVolume): boolean {
  return users.some((replica) => parseSlot(replica) !== undefined)
}

/**
 * For a bind mount whose path has changed, finds a parent or child directory that the task's slot mounted earlier. For
 * example, after a change from `/srv/db` to `/srv/db/16`, the data is still on the same node.
 */
function findFormerPath(view: View, task: Task, mount: LocalMount): LocalVolume | undefined {
  if (mount.type !== 'bind' || isNonLocal(view, volumeKey(mount))) return undefined
  return view.localVolumes.by('replica', replicaName(task)).find((copy) => overlaps(copy, mount))
}

/**
 * Returns the copies that a read-only bind mount shows. A directory such as `/srv` may contain the data of any service,
 * so the data of other stacks counts only if the service's own stack has none there.
 */
export function listCopiesToRead(
  view: View,
  { serviceAnnotations }: ReplicaIdentity,
  mount: LocalMount,
): readonly LocalVolume[] {
  const overlapping = view.localVolumes
    .unsorted()
    .filter((copy) => isChosen(copy) && overlaps(copy, mount) && !isMirror(view, copy))
  const isOfStack = (replica: string) =>
    findReplicaService(view, replica)?.spec.Labels?.[stackLabel] === serviceAnnotations.labels[stackLabel]
  const related = overlapping.filter(({ source, users }) => source === mount.source || users.every(isOfStack))
  if (related.length > 0) return related

  const parents = overlapping.filter(({ source }) => isWithin(mount.source, source))
  const nearest = parents.filter(({ source }) => parents.every((other) => isWithin(source, other.source)))
  return nearest.length > 0 ? nearest : overlapping
}

/** Returns the copies of a volume on which a task may start. Empty if the volume is new. */
export function listRequiredCopies({ own, shared }: DataLocation): readonly LocalVolume[] {
  return own === undefined ? shared : [own]
}

/** Returns the volumes whose data the task would be missing on the given node, as one existing copy of each. */
export function listMissingVolumes(
  locations: readonly DataLocation[],
  nodeId: string,
): readonly LocalVolume[] {
  const missing: LocalVolume[] = []
  for (const location of locations) {
    const copies = listRequiredCopies(location)
    const [first] = copies
    if (first !== undefined && !copies.some((copy) => copy.nodeId === nodeId)) missing.push(first)
  }
  return missing
}

/** Describes where a copy is, such as `volume db_data is on node-2`. */
export function formatLocation(view: View, copy: Copy): string {
  return `${volumeKey(copy)} is on ${getCopyHostname(view, copy)}`
}

/** Services that must run on the same node, because they share volumes directly or indirectly. */
export interface VolumeGroup {
  /** The volumes that the services in this group mount, each identified by its `volumeKey`. */
  readonly keys: readonly string[]
  readonly constraints: readonly Constraint[]
}

/**
 * Returns the volumes and constraints of the services that must run on one node with the task's service, its own
 * included. Empty unless the service has the label `skep.volume-copies=one` and shares a volume with another that does.
 */
export function getVolumeGroup(view: View, task: Task): VolumeGroup {
  const isMember = ({ spec }: Service) => wantsOneCopy(spec)
  const first = view.services.get(task.serviceId)
  const members = new Set(first !== undefined && isMember(first) ? [first] : [])
  const keys = new Set<string>()
  // Iterating a Set also visits the members added during the loop, so this finds the whole group.
  for (const { spec } of members) {
    for (const key of listCommonVolumeKeys(spec)) {
      if (keys.has(key) || isNonLocal(view, key)) continue
      keys.add(key)
      for (const other of view.services.by('localVolume', key).filter(isMember)) members.add(other)
    }
  }
  if (members.size < 2) return { keys: [], constraints: [] }
  const constraints = [...members].flatMap(({ spec }) => parseStoredConstraints(spec.TaskTemplate?.Placement))
  return { keys: [...keys], constraints }
}

export function wantsOneCopy({ Labels }: ServiceSpec): boolean {
  return getPlacement(Labels).volumeCopies === 'one'
}

/**
 * Whether, by default, the task should run on the node where this volume already is. If all replicas of a service mount
 * the same volume name, this applies only to replica 1, and the others spread out as in Docker. For a job, it applies
 * to every task.
 *
 * Unrelated services often bind-mount the same path. So a host path counts only for a task without named volumes. A job
 * then runs where a service uses the path, and replica 1 of a service runs where the path has files that no other
 * service uses, or the files of a replica that was scaled away.
 */
function sharesByDefault(view: View, task: Task, mount: LocalMount): boolean {
  const { type, source, index } = mount
  if (type === 'bind') {
    if (listCopies(view, mount).some((copy) => isInherited(view, task, copy))) return true
    if (listTaskDataMounts(view, task).some((mount) => mount.type === 'volume')) return false
    const isTaken = listCopies(view, mount).some(hasReplicas)
    if (task.jobIteration !== undefined) return isTaken
    return !isTaken && task.slot === 1
  }
  const isNamedAfterSlot = task.spec.ContainerSpec?.Mounts?.[index]?.Source !== source
  return task.slot === 1 || task.jobIteration !== undefined || isNamedAfterSlot
}

/**
 * Whether the task may use `copy`, one node's copy of a volume. False if another replica of the same service uses it,
 * or if the task's placement constraints exclude that node.
 */
function mayUseCopy(view: View, copy: LocalVolume, task: Task): boolean {
  const node = view.nodes.get(copy.nodeId)
  const constraints = parseStoredConstraints(task.spec.Placement)
  if (node !== undefined && !nodeMatches(constraints, node)) return false

  const replica = replicaName(task)
  const users = [...copy.users, ...listTasksUsing(view, copy, copy.nodeId).map(replicaName)]
  const siblings = users.filter(
    (user) => user !== replica && parseServiceName(user) === task.serviceAnnotations.name,
  )
  if (siblings.length === 0) return true
  // A replica without data may take over the copy of replicas that were scaled away.
  const hasData =
    findReplicaCopy(view, replica, volumeKey(copy)) !== undefined || wasRemoved(view, copy, replica)
  return !hasData && siblings.every((sibling) => inheritsData(view, task, sibling))
}
