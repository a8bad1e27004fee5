import type { Service, Task } from '../../../model/objects.js'
import { isLive, isServing } from '../../../model/task-predicates.js'
import type { View } from '../../../store/schema.js'
import { statusTimeMs } from '../spec.js'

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
    (task.restart === undefined || nowMs - statusTimeMs(task) >= warmUpMs)
  const names = new Set(service.dependsOn?.map(({ dependsOn }) => dependsOn))
  for (const name of names) {
    const [other] = view.services.by('name', name.toLowerCase())
    if (other === undefined || other.id === service.id) continue
    const live = view.tasks.by('service', other.id).filter(isLive)
    if (live.length > 0 && !live.some(works)) return true
    for (const { dependsOn } of other.dependsOn ?? []) names.add(dependsOn)
  }
  return false
}
