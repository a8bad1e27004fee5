import { groupBy } from '../../../env/group-by.js'
import type { Dependency } from '../../../model/stacks/dependencies.js'
import type { Service, Task } from '../../../model/objects.js'
import { getStackName } from '../../../model/stacks/stack.js'
import { isLive, isServing } from '../../../model/tasks/task-predicates.js'
import { slotKey } from '../../../store/index-keys.js'
import type { View } from '../../../store/schema.js'
import { statusTimeMs } from '../spec.js'

/**
 * Returns the direct and indirect dependencies, or dependents, of some services of one stack.
 * @param follows selects the `depends_on` entries that count.
 */
export function listRelatedServices(
  view: Pick<View, 'services'>,
  services: readonly Service[],
  direction: 'dependencies' | 'dependents',
  follows: (dependency: Dependency) => boolean = () => true,
): readonly Service[] {
  const from = direction === 'dependents' ? 'dependsOn' : 'serviceName'
  const to = direction === 'dependents' ? 'serviceName' : 'dependsOn'
  const stackServices = view.services.by('stack', services[0] && getStackName(services[0]))
  const edges = stackServices.flatMap(({ dependsOn = [] }) => dependsOn.filter(follows))
  const edgesByName = groupBy(edges, (edge) => edge[from])

  const reached = new Set<string>()
  function addNeighbours(name: string): void {
    for (const edge of edgesByName.get(name) ?? []) reached.add(edge[to])
  }
  for (const { spec } of services) addNeighbours(spec.Name)
  // Iterating over a `Set` also visits the names that are added meanwhile, so this finds the indirect ones too.
  for (const name of reached) addNeighbours(name)
  return stackServices.filter(({ spec }) => reached.has(spec.Name))
}

/** How long a restarted task may run before it works. A database opens its port, and then recovers its data. */
const warmUpMs = 120_000

/**
 * Whether one of the service's dependencies should be running, but is down or still starting. Indirect dependencies
 * count too, because an application often depends only on its migration, which depends on the database.
 * @param nowMs cluster time.
 */
export function lacksDependency(view: View, service: Service, nowMs: number): boolean {
  for (const { id } of listRelatedServices(view, [service], 'dependencies')) {
    if (id === service.id) continue
    const live = view.tasks.by('service', id).filter(isLive)
    if (live.length > 0 && !live.some((task) => isWorking(view, task, nowMs))) return true
  }
  return false
}

function isWorking(view: View, task: Task, nowMs: number): boolean {
  if (!isServing(task) || view.nodes.get(task.nodeId)?.status.state !== 'ready') return false
  const isWarmingUp = nowMs - statusTimeMs(task) < warmUpMs && hasRestarted(view, task)
  return !isWarmingUp
}

/**
 * Whether the task replaces one with the same spec. Also looks at the slot's other tasks, because `Task.restart` is not
 * set when a task is replaced because its node was down.
 */
function hasRestarted(view: View, task: Task): boolean {
  const isPredecessor = (other: Task) => !isLive(other) && other.specVersion === task.specVersion
  return task.restart !== undefined || view.tasks.by('slot', slotKey(task)).some(isPredecessor)
}
