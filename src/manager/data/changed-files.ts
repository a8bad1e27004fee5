// A new image may migrate a service's files to a format that the old image cannot read. So Skep does not roll a service
// back automatically once a new image has changed its files. This file records such changes, and looks them up before a
// rollback. A "copy" is the record of a volume on one node (`LocalVolume`). See DESIGN.md.
import { imageKey } from '../../model/images/image-reference.js'
import {
  listTaskMounts,
  parseServiceName,
  volumeKey,
  type LocalMount,
} from '../../model/volumes/local-volumes.js'
import { createdClusterMs, type LocalVolume, type Service, type Task } from '../../model/objects.js'
import { listDataTargets, listWritableMounts } from '../../model/volumes/service-data.js'
import { argv, quoteCommand } from '../../model/text/shell.js'
import type { Mount, TaskSpec } from '../../model/spec/index.js'
import { getStackName } from '../../model/stacks/stack.js'
import { isDead, runsAsDesired } from '../../model/tasks/task-predicates.js'
import { TaskState } from '../../model/tasks/task-state.js'
import { isRollback } from '../../model/services/update-state.js'
import { getReleases } from '../../model/services/releases.js'
import type { Tx, View } from '../../store/store.js'
import { findOpenDeployment } from '../policy/deployments.js'
import { findCopy, listTasksUsing } from './copies.js'
import { mountsCopy, listNonLocalMounts } from './mounts.js'
import { mayHaveStarted } from '../policy/current-task.js'

type Spec = Service['spec']

const identifyImage = (spec: TaskSpec | undefined) => imageKey(spec?.ContainerSpec?.Image ?? '')

/**
 * Whether the task runs a new image in a deployment that is in progress. A job counts too, because it may migrate
 * another service's files.
 */
export function hasNewImage(view: View, task: Task): boolean {
  const service = view.services.get(task.serviceId)
  if (service === undefined || isRollback(service)) return false
  if (findOpenDeployment(view, getStackName(service)) === undefined) return false
  return identifyImage(task.spec) !== identifyImage(getReleases(service).previous?.spec.TaskTemplate)
}

/** Copies a node's report of changed files to `LocalVolume.lastChange`, because the task may be deleted soon. */
export function recordChangedFiles(tx: Tx, task: Task): void {
  const files = task.status.data?.files
  if (files === undefined || task.nodeId === undefined || !hasRun(task)) return
  const atMs = createdClusterMs(task)
  for (const mount of listTaskMounts(task)) {
    const state = files.find(({ index }) => index === mount.index)?.state ?? 'unchanged'
    const copy = findCopy(tx, mount, task.nodeId)
    if (state === 'unchanged' || copy === undefined) continue
    if (copy.lastChange !== undefined && copy.lastChange.atMs >= atMs) continue
    const lastChange = {
      image: identifyImage(task.spec),
      atMs,
      ...(state === 'unknown' && { isAssumed: true as const }),
    }
    tx.update('localVolumes', copy.id, { lastChange })
  }
}

/**
 * Explains why the image of `previous` must not start on the service's data. The result may change when a running task
 * ends, because the task may write files as it stops.
 * @returns the reason, worded to follow "because", or undefined if no newer image has changed the files.
 */
export function findChangedFiles(view: View, service: Service, previous: Spec): string | undefined {
  if (listWritableMounts(previous).length === 0) return undefined
  const oldImage = identifyImage(previous.TaskTemplate)
  const stack = getStackName(service)
  const sinceMs = getReleases(service).good?.untilMs ?? findOpenDeployment(view, stack)?.attempt.startedAtMs
  if (sinceMs === undefined || oldImage === identifyImage(service.spec.TaskTemplate)) return undefined
  const risk = `${quoteCommand(argv('skep rollback', stack ?? previous.Name))} would start the old image on those files, and it may crash or destroy data`

  for (const copy of view.localVolumes.by('service', previous.Name)) {
    const { lastChange } = copy
    if (lastChange === undefined || lastChange.atMs < sinceMs || lastChange.image === oldImage) continue
    if (!wouldStartWithData(view, { ...service, spec: previous }, copy)) continue
    const verb = lastChange.isAssumed ? 'may have changed' : 'has changed'
    return `the new image ${verb} ${volumeKey(copy)}: ${risk}`
  }

  // Nodes do not check files on network shares or cluster volumes, so these count as changed once the new image has
  // run.
  const tasks = view.tasks.by('service', service.id)
  const runsOldImage = (task: Task) => identifyImage(task.spec) === oldImage
  if (tasks.some((task) => runsOldImage(task) && runsAsDesired(task))) return undefined
  for (const task of tasks) {
    if (runsOldImage(task) || createdClusterMs(task) < sinceMs || !hasRun(task)) continue
    const remote = listRemoteMounts(task).find((mount) => usesAsData(previous, mount))
    if (remote !== undefined)
      return `the new image may have changed ${remote.Source}, which is not on a node's disk: ${risk}`
  }
  return undefined
}

/** Whether the task's process has started. A task with a health check is STARTING both before and after that. */
function hasRun(task: Task): boolean {
  const { state, failure, container } = task.status
  if (state === TaskState.Failed) return failure !== 'start'
  if (isDead(task)) return mayHaveStarted(task)
  return state === TaskState.Running || (container?.pid ?? 0) > 0
}

/**
 * Whether a rollback would start the old image on this copy. If that image still runs there, a rollback adds no risk.
 */
function wouldStartWithData(view: View, old: Service, copy: LocalVolume): boolean {
  const oldImage = identifyImage(old.spec.TaskTemplate)
  for (const task of listTasksUsing(view, copy, copy.nodeId)) {
    const hasOldImage = task.serviceId === old.id && identifyImage(task.spec) === oldImage
    if (hasOldImage && runsAsDesired(task)) return false
  }
  const replicas = copy.users.filter((replica) => parseServiceName(replica) === old.spec.Name)
  return replicas.some((replica) => mountsCopy(old, replica, copy))
}

/** Returns the writable mounts whose files no node checks: network shares, cluster volumes and those of other drivers. */
function listRemoteMounts(task: Task): readonly Mount[] {
  const writable = listWritableMounts({ TaskTemplate: task.spec })
  const mounts = task.spec.ContainerSpec?.Mounts ?? []
  return mounts.filter((mount, index) => writable.includes(mount) && isRemote(task, mount, index))
}

/** @param index the mount's position in the task's `Mounts`. */
function isRemote(task: Task, { Type }: Mount, index: number): boolean {
  if (Type !== 'volume' && Type !== 'cluster') {
    const shareMounts = task.status.data?.shareMounts ?? []
    return shareMounts.includes(index)
  }
  const hasIndex = (mount: LocalMount) => mount.index === index
  const isLocalBySpec = listTaskMounts(task).some(hasIndex)
  return !isLocalBySpec || listNonLocalMounts(task).some(hasIndex)
}

function usesAsData(spec: Spec, { Source }: Mount): boolean {
  const targets = listDataTargets(spec)
  const mounts = spec.TaskTemplate?.ContainerSpec?.Mounts ?? []
  return mounts.some((mount) => mount.Source === Source && targets.includes(mount.Target ?? ''))
}
