// A node normally deletes anonymous volumes together with their last container. But if a service's only replica has
// restarted without such a volume, for example on another node, the volume may hold the only copy of its data. This
// file decides which volumes to keep, until a user mounts or deletes them. See DESIGN.md.
import { isDeepStrictEqual } from 'node:util'
import { groupBy } from '../../env/group-by.js'
import { anonymousDataFeature, clusterVersion } from '../../model/cluster/cluster-version.js'
import { holdsDatabase } from '../../model/volumes/database-directories.js'
import { volumeKey } from '../../model/volumes/local-volumes.js'
import { declaredKind, isDeclaredScratch } from '../../model/volumes/mount-kinds.js'
import {
  createdClusterMs,
  type AnonymousVolume,
  type KeptVolume,
  type Service,
  type Task,
} from '../../model/objects.js'
import { findMountAt } from '../../model/volumes/service-data.js'
import {
  isCandidate,
  isMarkedForRemoval,
  isRunning,
  findNewestTask,
} from '../../model/tasks/task-predicates.js'
import type { Tx, View } from '../../store/store.js'
import { mustComplete } from '../policy/completion.js'
import { isSameContainer, isTransientPath, listAnonymousVolumes } from './anonymous.js'

/** How many written volumes that updates have left at one path are kept, besides the first. */
const maxRecentVolumes = 2

/** An anonymous volume, with the last task that has run on it. */
export interface VolumeWithOwner {
  readonly volume: KeptVolume
  readonly owner: Task
  /** Set if later updates will release the volume. */
  readonly isTemporary?: true
}

/** Whether a path is known to have data: a label says so, or it is a database's directory. */
export function isKnownData({ spec }: Service, target: string): boolean {
  const kind = declaredKind(spec, target)
  return kind === undefined ? holdsDatabase(spec, target) : kind === 'data'
}

/** Returns the volumes that the service's tasks must list in `keptVolumes`. Writes nothing. */
function planKeptVolumes(view: View, service: Service): readonly VolumeWithOwner[] {
  const tasks = view.tasks.by('service', service.id)
  const planned: VolumeWithOwner[] = []
  for (const owner of tasks) {
    if (isCandidate(owner)) continue
    for (const anonymous of listAnonymousVolumes(owner)) {
      const later = listLaterTasks(tasks, owner)
      if (later.some((task) => hasVolume(task, anonymous.name))) continue
      const recorded = owner.keptVolumes?.find(({ name }) => name === anonymous.name)
      const volume = recorded ?? judgeVolume(view, service, owner, anonymous, later)
      if (volume === undefined) continue
      const isUnwanted = isDeclaredScratch(service.spec, volume.target) || !view.nodes.get(owner.nodeId)
      planned.push({ owner, volume: isUnwanted ? { ...volume, state: 'released' } : volume })
    }
  }
  return releaseSurplus(view, planned)
}

/**
 * An image that ships files in its `VOLUME` leaves a volume at each update, and those must not fill the disk. So the
 * surplus goes with the task history, as all do in Docker. A volume that a service mounts by name is no surplus.
 */
function releaseSurplus(view: View, planned: readonly VolumeWithOwner[]): readonly VolumeWithOwner[] {
  const fromUpdates = planned
    .filter(
      ({ volume }) => volume.isFromUpdate && volume.state === 'written' && !isMountedByName(view, volume),
    )
    .sort((a, b) => createdClusterMs(a.owner) - createdClusterMs(b.owner))
  const byTarget = [...groupBy(fromUpdates, ({ volume }) => volume.target).values()]
  const temporary = byTarget.flatMap((left) => left.slice(1))
  const surplus = byTarget.flatMap((left) => left.slice(1, -maxRecentVolumes))
  return planned.map((left) => {
    if (surplus.includes(left)) return { ...left, volume: { ...left.volume, state: 'released' } }
    return temporary.includes(left) ? { ...left, isTemporary: true } : left
  })
}

function isMountedByName(view: View, { name }: KeptVolume): boolean {
  return view.services.countBy('localVolume', volumeKey({ type: 'volume', source: name })) > 0
}

/** Lists the tasks that have run in a task's slot after it. */
function listLaterTasks(tasks: readonly Task[], owner: Task): readonly Task[] {
  const hasRun = (task: Task) => isRunning(task) || task.status.container?.volumes !== undefined
  return tasks
    .filter((task) => task !== owner && task.slot === owner.slot && !isCandidate(task) && hasRun(task))
    .filter((task) => findNewestTask([owner, task]) === task)
}

function hasVolume(task: Task, name: string): boolean {
  return listAnonymousVolumes(task).some((volume) => volume.name === name)
}

/**
 * Returns a new record if a replica has left a volume that may have data.
 * @param later the tasks that have run after `owner`, all without this volume.
 */
function judgeVolume(
  view: View,
  service: Service,
  owner: Task,
  { name, target }: AnonymousVolume,
  later: readonly Task[],
): KeptVolume | undefined {
  const replicas = service.spec.Mode?.Replicated?.Replicas ?? Infinity
  if (replicas > 1 || mustComplete(view, service)) return undefined
  const isData = isKnownData(service, target)
  if (!isData && isTransientPath(target)) return undefined
  const volume = { name, target, state: 'unchecked' } as const
  const [next] = later.toSorted((a, b) => (findNewestTask([a, b]) === a ? 1 : -1))
  // No task has followed. The volume is left behind only if the service was scaled to 0.
  if (next === undefined) {
    const isScaledAway = replicas === 0 && owner.slot === 1 && isMarkedForRemoval(owner)
    return isScaledAway ? volume : undefined
  }
  // An update has replaced the task.
  if (!isSameContainer(owner.spec, next.spec)) {
    // `skep deploy` swaps an anonymous volume for a named one only with the user's consent.
    const isAgreed =
      next.origin?.fromCompose === true && findMountAt({ TaskTemplate: next.spec }, target)?.Source
    if (isAgreed) return undefined
    return isData || clusterVersion(view) < anonymousDataFeature.since
      ? volume
      : { ...volume, isFromUpdate: true }
  }
  // The same container has restarted without its volume, for example on another node.
  // A task that keeps crashing tries one node after another, and gets a new volume on each. Only the first of these
  // volumes has data, so keep one volume per crash loop.
  const { firstFailureId, quickFailures = 0 } = next.restart ?? {}
  if (quickFailures === 0 || firstFailureId === undefined) return volume
  const isFromSameLoop = view.tasks
    .by('service', service.id)
    .flatMap(({ keptVolumes = [] }) => keptVolumes)
    .some((other) => other.firstFailureId === firstFailureId && other.target === target)
  return isFromSameLoop ? undefined : { ...volume, firstFailureId }
}

/** Returns the tasks whose `keptVolumes` are out of date, with the right value. */
export function listOutdatedRecords(view: View, service: Service) {
  const planned = planKeptVolumes(view, service).map(({ volume }) => volume)
  const outdated: { readonly taskId: string; readonly keptVolumes: KeptVolume[] | undefined }[] = []
  // Every task that mounted the volume needs the record, because removing the last of their containers would otherwise
  // delete the volume.
  for (const task of view.tasks.by('service', service.id)) {
    const volumes = planned.filter(({ name }) => hasVolume(task, name))
    if (isDeepStrictEqual(volumes, task.keptVolumes ?? [])) continue
    outdated.push({ taskId: task.id, keptVolumes: volumes.length === 0 ? undefined : volumes })
  }
  return outdated
}

/**
 * Lists the volumes that a service has left behind, and that nobody has deleted, mounted by name or declared scratch.
 */
export function listLeftVolumes(view: View, service: Service): readonly VolumeWithOwner[] {
  return planKeptVolumes(view, service).filter(
    ({ volume }) => volume.state !== 'released' && !isMountedByName(view, volume),
  )
}

/** Whether a later task of the slot has started without the owner's volumes. */
export function isReplaced(view: View, owner: Task): boolean {
  return listLaterTasks(view.tasks.by('service', owner.serviceId), owner).length > 0
}

/** Whether the task reaper must keep a task, because the task holds the record of a volume that was left behind. */
export function ownsLeftVolume(view: View, task: Task): boolean {
  if (task.status.container?.volumes === undefined) return false
  const service = view.services.get(task.serviceId)
  return service !== undefined && listLeftVolumes(view, service).some(({ owner }) => owner.id === task.id)
}

/** Records what a node has found in a kept volume, or that the volume is gone. */
export function setKeptState(tx: Tx, nodeId: string, name: string, state: KeptVolume['state']): void {
  // `released` is final.
  const needsUpdate = (volume: KeptVolume) =>
    volume.name === name && volume.state !== state && volume.state !== 'released'
  for (const { id, keptVolumes = [] } of tx.tasks.by('node', nodeId)) {
    if (!keptVolumes.some(needsUpdate)) continue
    const updated = keptVolumes.map((volume) => (needsUpdate(volume) ? { ...volume, state } : volume))
    tx.update('tasks', id, { keptVolumes: updated })
  }
}
