// A task gets the anonymous volumes of the task that it replaces, unless an update has changed the container.
import { isDeepStrictEqual } from 'node:util'
import { getMountTarget } from '../../model/volumes/local-volumes.js'
import { isDeclaredScratch } from '../../model/volumes/mount-kinds.js'
import type { AnonymousVolume, Task, TaskAssignment } from '../../model/objects.js'
import type { ServiceSpec, TaskSpec } from '../../model/spec/index.js'
import { isCandidate, mayRun, newestTask } from '../../model/tasks/task-predicates.js'
import { slotKey } from '../../store/index-keys.js'
import type { View } from '../../store/schema.js'
import { mustComplete } from '../policy/completion.js'

/** Returns the anonymous volumes of a task's container, including those for its image's `VOLUME`. */
export function listAnonymousVolumes(task: Task): readonly AnonymousVolume[] {
  const isNamed = (target: string) =>
    task.spec.ContainerSpec?.Mounts?.some((mount) => mount.Source && getMountTarget(mount) === target)
  return task.status.container?.volumes?.filter(({ target }) => !isNamed(target)) ?? []
}

function listAnonymousData(spec: ServiceSpec, task: Task): readonly AnonymousVolume[] {
  return listAnonymousVolumes(task).filter(({ target }) => !isDeclaredScratch(spec, target))
}

/**
 * Lists the container paths of the anonymous volumes whose loss a user should hear of. As under `skep deploy`, an
 * image's `VOLUME` counts only in a service with one replica.
 */
export function anonymousTargets(spec: ServiceSpec, tasks: readonly Task[]): readonly string[] {
  const declared = (spec.TaskTemplate?.ContainerSpec?.Mounts ?? [])
    .filter(({ Type, Source }) => Type === 'volume' && !Source)
    .map(getMountTarget)
    .filter((target) => !isDeclaredScratch(spec, target))
  const isSingle = (spec.Mode?.Replicated?.Replicas ?? Infinity) <= 1
  const owner = isSingle ? findLastOwner(tasks) : undefined
  const reported =
    owner && isSameContainer(owner.spec, spec.TaskTemplate) ? listAnonymousData(spec, owner) : []
  return [...new Set([...declared, ...reported.map(({ target }) => target)])]
}

/** Returns the last of a slot's tasks that has run with anonymous volumes. A candidate owns nothing. */
export function findLastOwner(tasks: readonly Task[]): Task | undefined {
  return newestTask(
    tasks.filter((task) => task.status.container?.volumes !== undefined && !isCandidate(task)),
  )
}

/** Whether anonymous volumes pass from one spec to the other. After an update, they start empty, as in Docker. */
export function isSameContainer(a: TaskSpec = {}, b: TaskSpec = {}): boolean {
  return (a.ForceUpdate ?? 0) === (b.ForceUpdate ?? 0) && isDeepStrictEqual(a.ContainerSpec, b.ContainerSpec)
}

/** Returns the anonymous volumes that a new task gets if it runs on their node. */
export function findInheritedVolumes(view: View, task: Task) {
  const owner = findLastOwner(view.tasks.by('slot', slotKey(task)))
  if (owner?.nodeId === undefined || !isSameContainer(owner.spec, task.spec)) return undefined
  const service = view.services.get(task.serviceId)
  const volumes = service && !mustComplete(view, service) ? listAnonymousData(service.spec, owner) : []
  return volumes.length === 0 ? undefined : { nodeId: owner.nodeId, volumes }
}

/** Lists the other tasks of a task's slot that may still write on a node. */
export function listOtherWriters(view: View, task: Task, nodeId: string): readonly Task[] {
  return view.tasks
    .by('slot', slotKey(task))
    .filter((other) => other.id !== task.id && other.nodeId === nodeId && mayRun(other))
    .filter((other) => !isCandidate(other) || other.assignment?.inherited !== undefined)
}

/** Returns what a task's assignment to a node needs, so that it gets its volumes there as their only writer. */
export function planInheritance(
  view: View,
  task: Task,
  nodeId: string,
): Pick<TaskAssignment, 'inherited' | 'insteadOf'> {
  const inheritance = findInheritedVolumes(view, task)
  if (inheritance?.nodeId !== nodeId) return {}
  const writers = listOtherWriters(view, task, nodeId)
  const old = writers.find(({ status }) => status.container !== undefined) ?? writers[0]
  return { inherited: inheritance.volumes, ...(old && { insteadOf: old.id }) }
}
