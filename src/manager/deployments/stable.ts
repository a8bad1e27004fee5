// Ends an open deployment's responsibility for each service whose new spec has run stably. See `answersFor`.
import type { Service } from '../../model/objects.js'
import { servesAsDesired } from '../../model/tasks/task-predicates.js'
import { isUpdating } from '../../model/services/update-state.js'
import type { Tx, View } from '../../store/store.js'
import { isTaskDirty } from '../orchestrator/dirty.js'
import { stableMs } from '../orchestrator/restart-policy.js'
import { statusTimeMs } from '../orchestrator/spec.js'
import { answersFor, listDeployedServices, type Attempted } from '../policy/deployments.js'
import { hasNamedRelease } from '../releases/deployed.js'

/** Lists the services that the deployment still answers for, and that have the spec that it gave them. */
export function listWatchedServices(view: View, deployment: Attempted): readonly Service[] {
  return listDeployedServices(view, deployment).filter((service) => isWatched(view, deployment, service))
}

export function isWatched(view: View, deployment: Attempted, service: Service): boolean {
  return answersFor(deployment, service.spec.Name) && hasNamedRelease(view, deployment, service)
}

/**
 * Whether the service's update is over, and a task with its spec has served for `stableMs`.
 * @param nowMs cluster time.
 */
export function runsStably(view: View, service: Service, nowMs: number): boolean {
  if (isUpdating(service)) return false
  return view.tasks.by('service', service.id).some((task) => {
    const node = view.nodes.get(task.nodeId)
    const serves = servesAsDesired(task) && node?.status.state === 'ready'
    return serves && nowMs - statusTimeMs(task) >= stableMs && !isTaskDirty(service, task, node)
  })
}

export function markStable(tx: Tx, { id, attempt }: Attempted, stable: readonly Service[]): void {
  const names = new Set(stable.map(({ spec }) => spec.Name))
  const services = attempt.services.map((entry) =>
    names.has(entry.name) ? { ...entry, wasStable: true as const } : entry,
  )
  tx.update('deployments', id, { attempt: { ...attempt, services } })
}
