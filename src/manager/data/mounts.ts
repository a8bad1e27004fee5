// Decides which of a task's local mounts are "data" and which are "scratch". A task starts only on the data that its
// replica last wrote (the data rule, see DESIGN.md), so data ties the task to a node. Scratch, such as a cache, is
// disposable. A "copy" is the record of a data volume on one node (`LocalVolume`).
import {
  isChosen,
  isTemplate,
  listTaskMounts,
  buildReplicaIdentity,
  parseServiceName,
  parseSlot,
  replicaName,
  volumeKey,
  type LocalMount,
  type VolumeName,
} from '../../model/volumes/local-volumes.js'
import { declaredKind, isData } from '../../model/volumes/mount-kinds.js'
import type { LocalVolume, Service, Task } from '../../model/objects.js'
import { listEarlierReleases, getRelease } from '../../model/services/releases.js'
import type { ServiceSpec } from '../../model/spec/index.js'
import { isLive, mayRun } from '../../model/tasks/task-predicates.js'
import { TaskState } from '../../model/tasks/task-state.js'
import type { View } from '../../store/schema.js'
import { findAnonymousDatabase } from './anonymous-databases.js'
import { listCopies, findReplicaService, exposes } from './copies.js'
import { findCurrentTask } from '../policy/current-task.js'

/**
 * Returns the spec whose labels say which of a task's mounts are data. That is the service's newest spec, because a
 * change of labels does not replace tasks.
 */
export function findDeclaringSpec(view: View, task: Task): ServiceSpec {
  const service = view.services.get(task.serviceId)
  if (service !== undefined) return service.spec
  // The service was removed, but the task has a copy of its name and labels.
  const { name: Name, labels: Labels } = task.serviceAnnotations
  const isGlobal = task.slot === 0 && task.jobIteration === undefined
  return isGlobal ? { Name, Labels, Mode: { Global: {} } } : { Name, Labels }
}

/**
 * Whether a mount of the service is data. Recorded data stays data until the user declares it scratch, because
 * `docker stack deploy` drops the labels that `skep deploy` and `skep migrate` have added.
 */
export function isDataMount(view: View, spec: ServiceSpec, mount: LocalMount): boolean {
  if (isData(spec, mount)) return true
  if (declaredKind(spec, mount.target) !== undefined) return false
  return listCopies(view, mount).some(({ mountedBy }) =>
    mountedBy.some((mount) => mount.serviceName === spec.Name),
  )
}

/** Returns the mounts of a task that the data rule covers. */
export function listTaskDataMounts(view: View, task: Task): readonly LocalMount[] {
  const spec = findDeclaringSpec(view, task)
  return listTaskMounts(task).filter(
    (mount) =>
      isDataMount(view, spec, mount) &&
      isCovered(view, task, spec, mount) &&
      !isDroppedScratch(view, task, mount),
  )
}

/** Whether the data rule applies to a mount that `spec` declares as data, perhaps only since the task was assigned. */
function isCovered(view: View, task: Task, spec: ServiceSpec, mount: LocalMount): boolean {
  // The rule always applies to a task that has no node yet, because the scheduler may still place the task, even if it
  // is about to be removed.
  if (task.nodeId === undefined) return true
  // The task's node already treats the mount as data.
  if (task.data?.expected?.some(({ index }) => index === mount.index)) return true

  // A later change does not turn the mount into data if the task is being removed, or if the service has dropped the
  // mount.
  const isLeaving =
    task.desiredState === TaskState.Remove ||
    view.services.get(task.serviceId) === undefined ||
    spec.Mode?.Replicated?.Replicas === 0
  if (isLeaving) return false
  return task.spec === spec.TaskTemplate || mayMount(view, replicaName(task), mount)
}

/**
 * Whether the mount was scratch in the task's own spec, and the newest spec no longer has the mount. The newest spec
 * may also have lost the label that declared it as scratch, and that must not turn the mount into data.
 */
function isDroppedScratch(view: View, task: Task, mount: LocalMount): boolean {
  const service = view.services.get(task.serviceId)
  if (service === undefined) return false
  const release = getRelease(service, task)
  if (release === service || mountsCopy(service, replicaName(task), mount)) return false
  return !isDataMount(view, release.spec, mount)
}

/** Whether a replica such as `db.1` still mounts a copy. True for a removed service, because it may be created again. */
export function mayMount(view: View, replica: string, copy: VolumeName): boolean {
  const service = findReplicaService(view, replica)
  if (service === undefined) return true
  return (
    mountsCopy(service, replica, copy) || mountsCopy(getReplicaVersion(view, service, replica), replica, copy)
  )
}

/** Whether the service's spec gives the replica a mount with access to the copy's files. */
export function mountsCopy(service: Service, replica: string, copy: VolumeName): boolean {
  const identity = buildReplicaIdentity(service, parseSlot(replica) ?? 0)
  return listTaskMounts(identity).some((mount) => exposes(mount, copy))
}

/** Returns the service with the spec that this replica runs. During an update, that may be an earlier release's. */
export function getReplicaVersion(view: View, service: Service, replica: string): Service {
  if (listEarlierReleases(service).length === 0) return service
  const tasks = view.tasks.by('service', service.id).filter((task) => replicaName(task) === replica)
  const current = findCurrentTask(tasks)
  if (current === undefined || !isLive(current)) return service
  return { ...service, spec: getRelease(service, current).spec }
}

/**
 * Whether the task's node has reported its start. A task with local mounts has `localMounts` from STARTING on. Other
 * tasks do not, so this checks the task state as well.
 */
export function hasStarted({ status: { state, data } }: Task): boolean {
  return data?.localMounts !== undefined || state === TaskState.Running || state === TaskState.Complete
}

/** Whether the task may have written data that the `localVolumes` table does not list yet. */
export function isUnrecorded(view: View, task: Task): boolean {
  return (
    task.data?.isRecorded !== true &&
    (mayRun(task) || hasStarted(task)) &&
    listTaskDataMounts(view, task).length > 0
  )
}

/**
 * Returns the task's mounts that, according to its node, store nothing there: sockets, runtime files and network
 * file systems.
 */
export function listNonLocalMounts(task: Task): readonly LocalMount[] {
  const localMounts = task.status.data?.localMounts
  if (localMounts === undefined) return []
  return listTaskMounts(task).filter(({ index }) => !localMounts.includes(index))
}

/**
 * Whether a node has reported that the volume is not on a local disk, and no node has a current local copy of it.
 * @param key identifies the volume, such as `volume db_data` (see `volumeKey`).
 */
export function isNonLocal(view: View, key: string): boolean {
  if (view.localVolumes.by('volume', key).some(isChosen)) return false
  return view.tasks
    .by('localVolume', key)
    .some((task) => listNonLocalMounts(task).some((mount) => volumeKey(mount) === key))
}

/** Whether a task of the same service has found this mount's path on a network file system, and none on a local disk. */
export function wasOnShare(view: View, { serviceId }: Task, mount: LocalMount): boolean {
  const key = volumeKey(mount)
  if (!isNonLocal(view, key)) return false
  for (const other of view.tasks.by('localVolume', key)) {
    if (other.serviceId !== serviceId) continue
    const shareMounts = other.status.data?.shareMounts ?? []
    const mounts = listNonLocalMounts(other).filter(({ index }) => shareMounts.includes(index))
    if (mounts.some((shared) => volumeKey(shared) === key)) return true
  }
  return false
}

/**
 * Whether `task`, which has no data of its own, takes over the volumes of `replica` (such as `db.3`), which its
 * service no longer has. Only slot 1 does this. When scaling down, Docker may keep
 * any slot, so the data can end up with `db.3`, while a redeployed service starts again at `db.1`.
 */
export function inheritsData(view: View, task: Task, replica: string): boolean {
  if (task.slot !== 1 || parseServiceName(replica) !== task.serviceAnnotations.name) return false
  const { serviceId } = task
  const replicas = view.services.get(serviceId)?.spec.Mode?.Replicated?.Replicas ?? Infinity
  const slot = parseSlot(replica) ?? 0
  const isInSlot = (other: Task) => other.slot === slot && isLive(other)
  return slot > replicas && !view.tasks.by('service', serviceId).some(isInSlot)
}

/** Whether the task's slot has data on some node, so that the task can run only there. */
export function followsData(view: View, task: Task): boolean {
  return (
    view.localVolumes.countBy('replica', replicaName(task)) > 0 && listTaskDataMounts(view, task).length > 0
  )
}

/**
 * Whether the task can have a successor only on its own node, because its data is there or the swarm has no other node.
 * Draining that node stops it without a replacement.
 */
export function isTiedToNode(view: View, task: Task): boolean {
  if (followsData(view, task) || findAnonymousDatabase(view, task) !== undefined) return true
  return view.nodes.unsorted().every(({ id, witness }) => id === task.nodeId || witness)
}

/** Lists the copies on a node that replicas use. A host path or a templated volume counts only while it is mounted. */
export function listCopiesInUse(view: View, nodeId: string): readonly LocalVolume[] {
  const isMounted = (copy: LocalVolume) =>
    copy.users.some((replica) => findReplicaService(view, replica) && mayMount(view, replica, copy))
  return view.localVolumes
    .unsorted()
    .filter((copy) => copy.nodeId === nodeId && copy.users.length > 0)
    .filter((copy) => (copy.type === 'volume' && !isTemplate(copy)) || isMounted(copy))
    .sort((a, b) => a.source.localeCompare(b.source))
}
