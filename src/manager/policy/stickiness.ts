import { clusterOf } from '../../model/cluster-of.js'
import {
  dataMountsOf,
  declaredDataMounts,
  isCurrent,
  serviceOfUser,
  slotOfUser,
  userOf,
  volumeKey,
  type DataMount,
} from '../../model/local-volumes.js'
import type { LocalVolume, Task } from '../../model/objects.js'
import { placementOf, type Stickiness } from '../../model/placement.js'
import { isGlobal } from '../../model/service-mode.js'
import type { ServiceSpec } from '../../model/spec/index.js'
import { isLive, mayRun } from '../../model/task-predicates.js'
import { TaskState } from '../../model/task-state.js'
import type { View } from '../../store/schema.js'

/** Returns how strictly a task is tied to its data's node, based on the current service and swarm labels. */
export function stickinessOf(view: View, task: Task): Stickiness {
  const spec = view.services.get(task.serviceId)?.spec
  if (task.slot === 0 && spec?.Mode?.ReplicatedJob === undefined) return 'off'
  const usual = stickinessOfService(
    view,
    spec ?? { Labels: task.serviceAnnotations.labels },
    dataMountsOf(task),
  )
  const isInDoubt =
    usual === 'prefer' && view.localVolumes.by('user', userOf(task)).some((copy) => copy.isUnconfirmed)
  return isInDoubt ? 'require' : usual
}

/**
 * Returns how strictly the tasks of a service are tied to their data's node. Without a label, a named volume requires
 * its node. Bind mounts only prefer it, because Docker's users create such paths on every node on purpose.
 */
export function stickinessOfService(
  view: View,
  spec: ServiceSpec,
  mounts = declaredDataMounts(spec.TaskTemplate),
): Stickiness {
  return stickinessOfSpec(spec, clusterOf(view)?.spec.Labels, mounts)
}

/** Like `stickinessOfService`, for a swarm that is not in a store yet. */
export function stickinessOfSpec(
  spec: ServiceSpec,
  swarmLabels: ServiceSpec['Labels'],
  mounts = declaredDataMounts(spec.TaskTemplate),
): Stickiness {
  if (isGlobal(spec)) return 'off'
  const { sticky = placementOf(swarmLabels).sticky, volumeCopies } = placementOf(spec.Labels)
  // By default, the tasks of a parallel job are not scheduled back onto the node that has their volumes, because its
  // slots are short-lived and the job should spread over all nodes.
  const isParallel = (spec.Mode?.ReplicatedJob?.MaxConcurrent ?? 1) > 1
  if (isParallel && sticky !== 'require' && volumeCopies !== 'one') return 'off'
  return sticky ?? (mounts.some(({ type }) => type === 'volume') ? 'require' : 'prefer')
}

/**
 * Whether the task's node has reported its start. A task with data mounts has `localMounts` from STARTING on. Other
 * tasks do not, so this checks the task state as well.
 */
export function hasStarted({ status: { state, localMounts } }: Task): boolean {
  return localMounts !== undefined || state === TaskState.Running || state === TaskState.Complete
}

/** Whether the task may have written local data that the `localVolumes` table does not list yet. */
export function isUnrecorded(view: View, task: Task): boolean {
  return (
    task.volumesRecorded !== true && (mayRun(task) || hasStarted(task)) && stickinessOf(view, task) !== 'off'
  )
}

/**
 * Returns the task's mounts that, according to its node, store nothing on the local disk: sockets, in-memory file
 * systems and network file systems.
 */
export function nonLocalMounts(task: Task): readonly DataMount[] {
  const { localMounts } = task.status
  return localMounts === undefined
    ? []
    : dataMountsOf(task).filter(({ index }) => !localMounts.includes(index))
}

/**
 * Whether a node has reported that the volume is not on a local disk, and no node has a current local copy of it.
 * @param key identifies the volume, such as `volume db_data` (see `volumeKey`).
 */
export function isNonLocal(view: View, key: string): boolean {
  if (view.localVolumes.by('volume', key).some((copy) => isCurrent(copy) && !copy.isFound)) return false
  return view.tasks
    .by('localVolume', key)
    .some((task) => nonLocalMounts(task).some((mount) => volumeKey(mount) === key))
}

/**
 * Returns the node-local copy of a volume that a replica uses. Each node can have its own copy under the same name.
 * @param user the replica's name, such as `db.1`.
 */
export function copyUsedBy(view: View, user: string, key: string): LocalVolume | undefined {
  return view.localVolumes.by('user', user).find((copy) => volumeKey(copy) === key)
}

/**
 * Whether `task`, which has no data of its own, takes over the volumes of `user`, a replica (such as `db.3`) that its
 * service no longer has. Only slot 1 does this. When scaling down, Docker may keep
 * any slot, so the data can end up with `db.3`, while a redeployed service starts again at `db.1`.
 */
export function inheritsData(view: View, task: Task, user: string): boolean {
  if (task.slot !== 1 || serviceOfUser(user) !== task.serviceAnnotations.name) return false
  const { serviceId } = task
  const replicas = view.services.get(serviceId)?.spec.Mode?.Replicated?.Replicas ?? Infinity
  const slot = slotOfUser(user) ?? 0
  const isInSlot = (other: Task) => other.slot === slot && isLive(other)
  return slot > replicas && !view.tasks.by('service', serviceId).some(isInSlot)
}

/** Whether the task is sticky: its slot has local data on some node, and the scheduler should place it there. */
export function followsData(view: View, task: Task): boolean {
  return view.localVolumes.countBy('user', userOf(task)) > 0 && stickinessOf(view, task) !== 'off'
}

/** Returns the host name of the node that stores this local volume, or its last known name if the node was removed. */
export function hostnameOfCopy(view: View, { nodeId, hostname }: LocalVolume): string {
  return view.nodes.get(nodeId)?.description?.Hostname || hostname
}

/** Data that was left on a node when its replica was started on another node. */
export interface LeftData extends Pick<LocalVolume, 'type' | 'source' | 'nodeId' | 'hostname'> {
  /** The service and slot, such as `db.1`. */
  readonly replica: string
  readonly text: string
}

/** Lists the local data that a service's replicas left behind when they moved to other nodes. */
export function dataLeftBy(view: View, serviceName: string): readonly LeftData[] {
  return view.localVolumes.by('leftBy', serviceName).flatMap((copy) => {
    const { type, source, nodeId } = copy
    const hostname = hostnameOfCopy(view, copy)
    return copy.leftBy
      .filter((replica) => serviceOfUser(replica) === serviceName)
      .map((replica) => {
        const current = copyUsedBy(view, replica, volumeKey(copy))
        const target = current === undefined ? 'another node' : hostnameOfCopy(view, current)
        const text = `${replica} moved to ${target}, but its data in ${volumeKey(copy)} stayed on ${hostname}`
        return { type, source, nodeId, hostname, replica, text }
      })
  })
}
