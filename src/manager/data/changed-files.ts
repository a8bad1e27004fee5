// Knows whether a new image has changed a service's files, which rules out an automatic rollback. See DESIGN.md.
import { imageKey } from '../../model/images/image-reference.js'
import {
  listTaskMounts,
  parseServiceName,
  volumeKey,
  type LocalMount,
} from '../../model/volumes/local-volumes.js'
import { createdClusterMs, type LocalVolume, type Service, type Task } from '../../model/objects.js'
import { dataTargets, writableMounts } from '../../model/volumes/service-data.js'
import { argv, inline } from '../../model/text/shell.js'
import type { Mount, TaskSpec } from '../../model/spec/index.js'
import { getStackName } from '../../model/stacks/stack.js'
import { isDead, runsAsDesired } from '../../model/tasks/task-predicates.js'
import { TaskState } from '../../model/tasks/task-state.js'
import { isRollback } from '../../model/services/update-state.js'
import type { Tx, View } from '../../store/store.js'
import { openDeployment } from '../policy/deployments.js'
import { findCopy, tasksUsing } from './copies.js'
import { mountsCopy, nonLocalMounts } from './mounts.js'
import { mayHaveStarted } from '../policy/current-task.js'

type Spec = Service['spec']

const identifyImage = (spec: TaskSpec | undefined) => imageKey(spec?.ContainerSpec?.Image ?? '')

/** Whether a deployment is trying the task's image. A job counts too, because it may migrate another service's files. */
export function hasNewImage(view: View, task: Task): boolean {
  const service = view.services.get(task.serviceId)
  if (service === undefined || isRollback(service)) return false
  if (openDeployment(view, getStackName(service)) === undefined) return false
  return identifyImage(task.spec) !== identifyImage(service.previousSpec?.TaskTemplate)
}

/** Sets `LocalVolume.lastChange` after a report of the task's node. The task itself may be deleted soon. */
export function recordChangedFiles(tx: Tx, task: Task): void {
  const files = task.status.data?.files
  if (files === undefined || task.nodeId === undefined || !hasRun(task)) return
  const atMs = createdClusterMs(task)
  for (const mount of listTaskMounts(task)) {
    const state = files.find(({ index }) => index === mount.index)?.state ?? 'unchanged'
    const copy = findCopy(tx, mount, task.nodeId)
    if (state === 'unchanged' || copy === undefined || atMs <= (copy.lastChange?.atMs ?? -1)) continue
    const lastChange = {
      image: identifyImage(task.spec),
      atMs,
      ...(state === 'unknown' && { isAssumed: true as const }),
    }
    tx.update('localVolumes', copy.id, { lastChange })
  }
}

/**
 * Explains why the image of `previous` must not start on the service's data. A task that still runs may change that
 * answer when it ends.
 * @returns the end of a sentence, or undefined if a newer image has changed none of the files.
 */
export function findChangedFiles(view: View, service: Service, previous: Spec): string | undefined {
  if (writableMounts(previous).length === 0) return undefined
  const oldImage = identifyImage(previous.TaskTemplate)
  const stack = getStackName(service)
  const sinceMs = service.good?.untilMs ?? openDeployment(view, stack)?.attempt.startedAtMs
  if (sinceMs === undefined || oldImage === identifyImage(service.spec.TaskTemplate)) return undefined
  const risk = `${inline(argv('skep rollback', stack ?? previous.Name))} would start the old image on those files, and it may crash or destroy data`

  for (const copy of view.localVolumes.by('service', previous.Name)) {
    const { lastChange } = copy
    if (lastChange === undefined || lastChange.atMs < sinceMs || lastChange.image === oldImage) continue
    if (!wouldStartWithData(view, { ...service, spec: previous }, copy)) continue
    const verb = lastChange.isAssumed ? 'may have changed' : 'has changed'
    return `the new image ${verb} ${volumeKey(copy)}: ${risk}`
  }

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

/** Whether the task's program has started. A task with a health check is STARTING both before and after that. */
function hasRun(task: Task): boolean {
  const { state, failure, container } = task.status
  if (state === TaskState.Failed) return failure !== 'start'
  if (isDead(task)) return mayHaveStarted(task)
  return state === TaskState.Running || (container?.pid ?? 0) > 0
}

/** Whether a rollback to this spec brings its image back to the copy. One that has never left adds no risk. */
function wouldStartWithData(view: View, old: Service, copy: LocalVolume): boolean {
  const isOld = (task: Task) =>
    task.serviceId === old.id && identifyImage(task.spec) === identifyImage(old.spec.TaskTemplate)
  if (tasksUsing(view, copy, copy.nodeId).filter(isOld).some(runsAsDesired)) return false
  return copy.users.some(
    (replica) => parseServiceName(replica) === old.spec.Name && mountsCopy(old, replica, copy),
  )
}

/** Returns the writable mounts whose files no node checks: network shares, cluster volumes and those of other drivers. */
function listRemoteMounts(task: Task): readonly Mount[] {
  const writable = writableMounts({ TaskTemplate: task.spec })
  const isRemote = ({ Type }: Mount, index: number) => {
    if (Type !== 'volume' && Type !== 'cluster')
      return task.status.data?.shareMounts?.includes(index) === true
    const isThis = (mount: LocalMount) => mount.index === index
    return !listTaskMounts(task).some(isThis) || nonLocalMounts(task).some(isThis)
  }
  const mounts = task.spec.ContainerSpec?.Mounts ?? []
  return mounts.filter((mount, index) => writable.includes(mount) && isRemote(mount, index))
}

function usesAsData(spec: Spec, { Source }: Mount): boolean {
  const targets = dataTargets(spec)
  const mounts = spec.TaskTemplate?.ContainerSpec?.Mounts ?? []
  return mounts.some((mount) => mount.Source === Source && targets.includes(mount.Target ?? ''))
}
