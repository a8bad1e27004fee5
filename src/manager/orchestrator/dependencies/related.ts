import { groupBy } from '../../../env/group-by.js'
import type { Dependency } from '../../../model/stacks/dependencies.js'
import type { Service, Task } from '../../../model/objects.js'
import { getStackName } from '../../../model/stacks/stack.js'
import { isLive, isServing } from '../../../model/tasks/task-predicates.js'
import { slotKey } from '../../../store/index-keys.js'
import type { View } from '../../../store/schema.js'
import { statusTimeMs } from '../spec.js'

/** Follows `depends_on` from some services of one stack. @returns all services that it reaches in one or more steps. */
export function relatedServices(
  view: Pick<View, 'services'>,
  services: readonly Service[],
  direction: 'dependencies' | 'dependents',
  follows: (dependency: Dependency) => boolean = () => true,
): readonly Service[] {
  const [from, to] =
    direction === 'dependents'
      ? (['dependsOn', 'serviceName'] as const)
      : (['serviceName', 'dependsOn'] as const)
  const stack = view.services.by('stack', services[0] && getStackName(services[0]))
  const edges = groupBy(
    stack.flatMap(({ dependsOn = [] }) => dependsOn.filter(follows)),
    (dependency) => dependency[from],
  )
  const next = (name = '') => edges.get(name)?.map((edge) => edge[to]) ?? []
  const names = new Set(services.flatMap(({ spec }) => next(spec.Name)))
  for (const name of names) for (const other of next(name)) names.add(other)
  return stack.filter(({ spec }) => names.has(spec.Name))
}

/** How long a restarted task may run before it works. A database opens its port, and then recovers its data. */
const warmUpMs = 120_000

/**
 * Whether a service depends on one that should run, but may not work now. That includes indirect dependencies, because an
 * application often names only its migration, which names the database.
 * @param nowMs cluster time.
 */
export function lacksDependency(view: View, service: Service, nowMs: number): boolean {
  const works = (task: Task) =>
    isServing(task) &&
    view.nodes.get(task.nodeId)?.status.state === 'ready' &&
    (nowMs - statusTimeMs(task) >= warmUpMs || !hasRestarted(view, task))
  return relatedServices(view, [service], 'dependencies').some(({ id }) => {
    const live = view.tasks.by('service', id).filter(isLive)
    return id !== service.id && live.length > 0 && !live.some(works)
  })
}

/**
 * Whether the task replaces one with the same spec. Checks the slot too, because `restart` is not set after a node was
 * down.
 */
function hasRestarted(view: View, task: Task): boolean {
  const isPredecessor = (other: Task) => !isLive(other) && other.specVersion === task.specVersion
  return task.restart !== undefined || view.tasks.by('slot', slotKey(task)).some(isPredecessor)
}
