// In Docker Swarm, every restart of a task loses its anonymous volumes. In Skep, a task inherits the anonymous volumes
// of the task that it replaces, if it runs on the same node and no update has changed the container's spec. Volumes
// that a label declares as scratch (disposable) are not inherited.
import { isDeepStrictEqual } from 'node:util'
import { getMountTarget } from '../../model/volumes/local-volumes.js'
import { isDeclaredScratch } from '../../model/volumes/mount-kinds.js'
import type { AnonymousVolume, Task, TaskAssignment } from '../../model/objects.js'
import type { ServiceSpec, TaskSpec } from '../../model/spec/index.js'
import { isCandidate, mayRun, findNewestTask } from '../../model/tasks/task-predicates.js'
import { slotKey } from '../../store/index-keys.js'
import type { View } from '../../store/schema.js'
import { mustComplete } from '../policy/completion.js'

/** Returns the anonymous volumes of a task's container, including those for its image's `VOLUME`. */
export function listAnonymousVolumes(task: Task): readonly AnonymousVolume[] {
  const volumes = task.status.container?.volumes ?? []
  const mounts = task.spec.ContainerSpec?.Mounts ?? []
  const isNamed = (target: string) => mounts.some((mount) => mount.Source && getMountTarget(mount) === target)
  return volumes.filter(({ target }) => !isNamed(target))
}

function listAnonymousData(spec: ServiceSpec, task: Task): readonly AnonymousVolume[] {
  return listAnonymousVolumes(task).filter(({ target }) => !isDeclaredScratch(spec, target))
}

/**
 * Lists the container paths of the anonymous volumes that may have data, so that a user can be warned of their loss. As
 * in `skep deploy`, an image's `VOLUME` counts only in a service with one replica.
 */
export function listAnonymousTargets(spec: ServiceSpec, tasks: readonly Task[]): readonly string[] {
  const targets = new Set<string>()
  for (const mount of spec.TaskTemplate?.ContainerSpec?.Mounts ?? []) {
    if (mount.Type !== 'volume' || mount.Source) continue
    const target = getMountTarget(mount)
    if (!isDeclaredScratch(spec, target)) targets.add(target)
  }

  // The spec does not list the image's volumes, but the node has reported them for the last task.
  const owner = hasAtMostOneReplica(spec) ? findLastOwner(tasks) : undefined
  if (owner !== undefined && isSameContainer(owner.spec, spec.TaskTemplate)) {
    for (const { target } of listAnonymousData(spec, owner)) targets.add(target)
  }
  return [...targets]
}

/** Whether a service is replicated, and has one replica or none. */
export function hasAtMostOneReplica(spec: ServiceSpec): boolean {
  const replicas = spec.Mode?.Replicated?.Replicas
  return replicas !== undefined && replicas <= 1
}

/**
 * Returns the newest of a slot's (replica's) tasks that has run with anonymous volumes. Skips an update's new task that
 * has not taken over the slot yet.
 */
export function findLastOwner(tasks: readonly Task[]): Task | undefined {
  const owners = tasks.filter((task) => task.status.container?.volumes !== undefined && !isCandidate(task))
  return findNewestTask(owners)
}

/**
 * Whether two task specs describe the same container, so that anonymous volumes pass from one task to the other. After
 * an update, the volumes start empty, as in Docker.
 */
export function isSameContainer(a: TaskSpec = {}, b: TaskSpec = {}): boolean {
  if ((a.ForceUpdate ?? 0) !== (b.ForceUpdate ?? 0)) return false
  return isDeepStrictEqual(a.ContainerSpec, b.ContainerSpec)
}

/** Returns the anonymous volumes that a new task can inherit, and the node on which it must run to get them. */
export function findInheritedVolumes(view: View, task: Task) {
  const owner = findLastOwner(view.tasks.by('slot', slotKey(task)))
  if (owner?.nodeId === undefined || !isSameContainer(owner.spec, task.spec)) return undefined
  const service = view.services.get(task.serviceId)
  if (service === undefined || mustComplete(view, service)) return undefined
  const volumes = listAnonymousData(service.spec, owner)
  if (volumes.length === 0) return undefined
  return { nodeId: owner.nodeId, volumes }
}

/** Lists the other tasks of a task's slot that may still write on a node. */
export function listOtherWriters(view: View, task: Task, nodeId: string): readonly Task[] {
  return view.tasks
    .by('slot', slotKey(task))
    .filter((other) => other.id !== task.id && other.nodeId === nodeId && mayRun(other))
    .filter((other) => !isCandidate(other) || other.assignment?.inherited !== undefined)
}

/**
 * Returns the fields of a task's assignment that give it the anonymous volumes on this node. `insteadOf` names the task
 * that must end first, so that the volumes never have two writers.
 */
export function planInheritance(
  view: View,
  task: Task,
  nodeId: string,
): Pick<TaskAssignment, 'inherited' | 'insteadOf'> {
  const inheritance = findInheritedVolumes(view, task)
  if (inheritance?.nodeId !== nodeId) return {}
  const writers = listOtherWriters(view, task, nodeId)
  const predecessor = writers.find(({ status }) => status.container !== undefined) ?? writers[0]
  if (predecessor === undefined) return { inherited: inheritance.volumes }
  return { inherited: inheritance.volumes, insteadOf: predecessor.id }
}
