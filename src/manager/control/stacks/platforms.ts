import { isDeepStrictEqual } from 'node:util'
import type { Service } from '../../../model/objects.js'
import { hasPlatform } from '../../../model/platform.js'
import type { ServiceSpec, TaskSpec } from '../../../model/spec/index.js'
import { isDesired } from '../../../model/task-predicates.js'
import type { View } from '../../../store/store.js'

/**
 * Returns the task template without its platforms, for comparing specs. Changing only the platforms does not replace
 * any tasks.
 */
export function withoutPlatforms({ TaskTemplate: task }: ServiceSpec): TaskSpec {
  return { ...task, Placement: { Preferences: [], ...task?.Placement, Platforms: [] } }
}

/**
 * Whether any of the service's tasks runs on a node whose platform the new spec (`next`) no longer allows. Changing
 * only the platforms does not normally replace tasks, so that task would stay where it is.
 */
export function isOnWrongPlatform(view: View, service: Service, next: ServiceSpec): boolean {
  const platforms = next.TaskTemplate?.Placement?.Platforms ?? []
  const former = service.spec.TaskTemplate?.Placement?.Platforms
  if (platforms.length === 0 || isDeepStrictEqual(platforms, former)) return false
  return view.tasks.by('service', service.id).some((task) => {
    const node = view.nodes.get(task.nodeId ?? '')
    return isDesired(task) && node !== undefined && !hasPlatform(node, platforms)
  })
}
