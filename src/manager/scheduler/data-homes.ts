import { isDeepStrictEqual } from 'node:util'
import { nodeMatches, tryParseConstraints, type Constraint } from '../../model/constraint.js'
import { parseImageReference } from '../../model/image-reference.js'
import {
  commonVolumeKeys,
  dataMountsOf,
  declaredDataMounts,
  isCurrent,
  isTemplate,
  isWithin,
  serviceOfUser,
  slotOfUser,
  userOf,
  volumeKey,
  type DataMount,
  type VolumeName,
} from '../../model/local-volumes.js'
import type { LocalVolume, Service, Task } from '../../model/objects.js'
import { placementOf } from '../../model/placement.js'
import { isJob } from '../../model/service-mode.js'
import type { ServiceSpec } from '../../model/spec/index.js'
import { stackOf } from '../../model/stack.js'
import { copiesOf, isUnknown, tasksUsing } from '../policy/local-volumes.js'
import type { View } from '../../store/schema.js'
import {
  copyUsedBy,
  hostnameOfCopy,
  isNonLocal,
  inheritsData,
  stickinessOf,
  stickinessOfService,
} from '../policy/stickiness.js'

/** Where the data of one of a task's volumes is. Volumes are local, so each node that has one holds its own "copy". */
export interface Home {
  readonly volume: DataMount
  /** The volume's `volumeKey`. */
  readonly key: string
  /** The copy of the volume, on a particular node, that earlier tasks in the same slot used. */
  readonly own: LocalVolume | undefined
  /** Whether the task should run on the same node as other replicas that mount this volume, to share their data. */
  readonly shares: boolean
  /** The copies of the volume that other replicas use, and that this task may use too. */
  readonly shared: readonly LocalVolume[]
  /** Whether the leader must ask the nodes, because neither a task nor a user has said where the data is. */
  readonly isUnknown: boolean
}

/** Returns which nodes hold a task's data, with one entry for each volume or bind mount that stores data. */
export function homesOf(view: View, task: Task): readonly Home[] {
  const hasOneCopy = wantsOneCopy(
    view.services.get(task.serviceId)?.spec.Labels ?? task.serviceAnnotations.labels,
  )
  return dataMountsOf(task).map((mount) => {
    const key = volumeKey(mount)
    const own = copyUsedBy(view, userOf(task), key) ?? formerPathOf(view, task, mount)
    const isLocal = !isNonLocal(view, key)
    const shares = !isTemplate(mount) && (hasOneCopy || sharesByDefault(view, task, mount)) && isLocal
    const usable = (shares ? sameSlotFirst(task, copiesOf(view, mount)) : []).filter((copy) => {
      if (copy === own || !isCurrent(copy)) return false
      if (copy.isFound) return copy.stamp?.hasFiles !== false && suitsSpreadTask(view, copy, task)
      // A task that only reads would find nothing in a new volume.
      const onlyReads = task.spec.ContainerSpec?.Mounts?.[mount.index]?.ReadOnly === true
      return (
        hasOneCopy ||
        (onlyReads && own === undefined && hasReplicas(copy)) ||
        suitsSpreadTask(view, copy, task)
      )
    })
    const shared = usable.every(({ isFound }) => isFound) ? usable : usable.filter(({ isFound }) => !isFound)
    const home = {
      volume: mount,
      key,
      shares,
      isUnknown: isLocal && own === undefined && isUnknown(view, mount),
    }
    // Jobs prefer the copy of the volume that a service is using. Otherwise a backup job might read stale or no data.
    const followsServices = own === undefined || (task.jobIteration !== undefined && !hasReplicas(own))
    if (followsServices && shared.some(hasReplicas))
      return { ...home, own: undefined, shared: shared.filter(hasReplicas) }
    return { ...home, own, shared }
  })
}

/** Returns how many nodes may have a copy of a service's volume, with a replica for each. */
export function copiesNeededBy({ Labels, Mode }: ServiceSpec): number {
  return wantsOneCopy(Labels) ? 1 : (Mode?.Replicated?.Replicas ?? 1)
}

/**
 * Returns the other services that run the same program as `spec`, and also write to the volume. Services may share files
 * on purpose, but this is most likely one database under an old and a new name. The weaker the other signs are, the
 * more of their settings must be equal.
 */
export function twinsOf(view: View, spec: ServiceSpec, volume: VolumeName): readonly Service[] {
  const program = programOn(view, spec, volume)
  if (program === undefined) return []
  const isRequired = stickinessOfService(view, spec) === 'require'
  return view.services.by('localVolume', volumeKey(volume)).filter(({ spec: other }) => {
    if (other.Name === spec.Name || !isDeepStrictEqual(programOn(view, other, volume), program)) return false
    const isAlike = isDeepStrictEqual(settingsOf(other), settingsOf(spec))
    if (stackOf({ spec: other }) !== stackOf({ spec }))
      return isAlike || (isRequired && (volume.type === 'volume' || wantsOneCopy(spec.Labels)))
    // Within a stack, `skep.volume-copies=one` says that the services belong together.
    return isAlike && isRequired && !wantsOneCopy(spec.Labels) && !wantsOneCopy(other.Labels)
  })
}

/** Returns the image and the command of a sticky server that writes to the volume. */
function programOn(view: View, spec: ServiceSpec, volume: VolumeName): unknown {
  const { Image = '', Command = [], Args = [], Mounts = [] } = spec.TaskTemplate?.ContainerSpec ?? {}
  const writes = declaredDataMounts(spec.TaskTemplate).some(
    (mount) => volumeKey(mount) === volumeKey(volume) && Mounts[mount.index]?.ReadOnly !== true,
  )
  if (!writes || isJob(spec) || stickinessOfService(view, spec) === 'off') return undefined
  return [parseImageReference(Image)?.path ?? Image, Command, Args]
}

function settingsOf({ TaskTemplate: task }: ServiceSpec): unknown {
  const { Env = [], Mounts = [], Configs = [] } = task?.ContainerSpec ?? {}
  return [
    Env,
    Mounts.map(({ Source, Target }) => [Source, Target]),
    Configs.map(({ ConfigID }) => ConfigID),
    task?.Placement?.Constraints ?? [],
  ]
}

/**
 * Returns the copies with files that only removed services have used. A new replica takes one, because it may belong to
 * the same service under a new name.
 */
export function orphanedCopies(view: View, task: Task, volume: VolumeName): readonly LocalVolume[] {
  const isRemoved = (user: string) => view.services.countBy('name', serviceOfUser(user).toLowerCase()) === 0
  return sameSlotFirst(task, copiesOf(view, volume)).filter(
    (copy) => hasReplicas(copy) && copy.users.every(isRemoved) && copy.stamp?.hasFiles !== false,
  )
}

function sameSlotFirst({ slot }: Task, copies: readonly LocalVolume[]): readonly LocalVolume[] {
  const hasSlot = ({ users }: LocalVolume) => Number(users.some((user) => slotOfUser(user) === slot))
  return copies.toSorted((a, b) => hasSlot(b) - hasSlot(a))
}

function hasReplicas({ users }: LocalVolume): boolean {
  return users.some((user) => slotOfUser(user) !== undefined)
}

/**
 * For a bind mount whose path has changed, finds a parent or child directory that the task's slot mounted earlier. For
 * example, after a change from `/srv/db` to `/srv/db/16`, the data is still on the same node.
 */
function formerPathOf(view: View, task: Task, mount: DataMount): LocalVolume | undefined {
  if (mount.type !== 'bind' || isNonLocal(view, volumeKey(mount))) return undefined
  return view.localVolumes
    .by('user', userOf(task))
    .find(
      ({ type, source }) =>
        type === 'bind' && (isWithin(source, mount.source) || isWithin(mount.source, source)),
    )
}

/**
 * Returns the copies of a volume that a task may use when it must run where its data is (`skep.sticky=require`). Empty
 * if the volume is new.
 */
export function requiredCopies({ own, shared }: Home): readonly LocalVolume[] {
  return own === undefined ? shared : [own]
}

/** Returns the volumes whose data the task would be missing on the given node, as one existing copy of each. */
export function missingOn(homes: readonly Home[], nodeId: string): readonly LocalVolume[] {
  return homes
    .map(requiredCopies)
    .flatMap((copies) => (copies.some((copy) => copy.nodeId === nodeId) ? [] : copies.slice(0, 1)))
}

/** Describes where a copy is, such as `volume db_data is on node-2`. */
export function locationText(view: View, copy: LocalVolume): string {
  return `${volumeKey(copy)} is on ${hostnameOfCopy(view, copy)}`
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
export function volumeGroupOf(view: View, task: Task): VolumeGroup {
  const isMember = ({ spec }: Service) => wantsOneCopy(spec.Labels)
  const first = view.services.get(task.serviceId)
  const members = new Set(first !== undefined && isMember(first) ? [first] : [])
  const keys = new Set<string>()
  // Iterating a Set also visits the members added during the loop, so this finds the whole group.
  for (const { spec } of members) {
    for (const key of commonVolumeKeys(spec)) {
      if (keys.has(key) || isNonLocal(view, key)) continue
      keys.add(key)
      for (const other of view.services.by('localVolume', key).filter(isMember)) members.add(other)
    }
  }
  if (members.size < 2) return { keys: [], constraints: [] }
  const constraints = [...members].flatMap(
    ({ spec }) => tryParseConstraints(spec.TaskTemplate?.Placement?.Constraints) ?? [],
  )
  return { keys: [...keys], constraints }
}

function wantsOneCopy(labels: Service['spec']['Labels']): boolean {
  return placementOf(labels).volumeCopies === 'one'
}

/**
 * Whether, by default, the task should run on the node where this volume already is. If all replicas of a service mount
 * the same volume name, this applies only to replica 1, and the others spread out as in Docker. For a job, it applies to
 * every task.
 *
 * Unrelated services often bind-mount the same path. So a path counts only for a task without named volumes: a job
 * follows a service there, and a service with `require` takes files that no other service uses.
 */
function sharesByDefault(view: View, task: Task, mount: DataMount): boolean {
  const { type, source, index } = mount
  if (type === 'bind') {
    if (dataMountsOf(task).some((one) => one.type === 'volume')) return false
    const isTaken = copiesOf(view, mount).some(hasReplicas)
    if (task.jobIteration !== undefined) return isTaken
    return !isTaken && task.slot === 1 && stickinessOf(view, task) === 'require'
  }
  const isNamedAfterSlot = task.spec.ContainerSpec?.Mounts?.[index]?.Source !== source
  return task.slot === 1 || task.jobIteration !== undefined || isNamedAfterSlot
}

/**
 * Whether the task may use `copy`, one node's copy of a volume. False if another replica of the same service uses it,
 * or if the task's placement constraints exclude that node.
 */
function suitsSpreadTask(view: View, copy: LocalVolume, task: Task): boolean {
  const node = view.nodes.get(copy.nodeId)
  const constraints = tryParseConstraints(task.spec.Placement?.Constraints) ?? []
  if (node !== undefined && !nodeMatches(constraints, node)) return false
  const users = [...copy.users, ...tasksUsing(view, copy, copy.nodeId).map(userOf)]
  const hasData = copyUsedBy(view, userOf(task), volumeKey(copy)) !== undefined
  return users
    .filter((user) => user !== userOf(task) && serviceOfUser(user) === task.serviceAnnotations.name)
    .every((user) => !hasData && inheritsData(view, task, user))
}
