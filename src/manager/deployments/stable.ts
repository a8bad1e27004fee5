// Ends an open deployment's powers over each service that it has changed, in two steps. Once the new spec is `healthy`,
// a crash is no longer the deployment's fault (`answersFor`). Once it is `stable`, neither are a site's errors.
import type { Service } from '../../model/objects.js'
import { servesAsDesired } from '../../model/tasks/task-predicates.js'
import { isUpdating, isPaused } from '../../model/services/update-state.js'
import type { View } from '../../store/store.js'
import { isTaskDirty } from '../orchestrator/dirty.js'
import { stableMs } from '../orchestrator/restart-policy.js'
import { statusTimeMs } from '../orchestrator/spec.js'
import { hasReached } from '../orchestrator/status/stage.js'
import { listDeployedServices, type Attempted } from '../policy/deployments.js'
import { hasNamedRelease } from '../releases/deployed.js'
import type { Attempt } from '../../model/stacks/deployment.js'

type Entry = Attempt['services'][number]

/** Whether the service has the new spec that the deployment gave it, and that spec is not stable yet. */
export function isWatched(view: View, deployment: Attempted, service: Service): boolean {
  const entry = deployment.attempt.services.find(({ name }) => name === service.spec.Name)
  return entry?.isChanged === true && entry.proof !== 'stable' && hasNamedRelease(view, deployment, service)
}

export function listWatchedServices(view: View, deployment: Attempted): readonly Service[] {
  return listDeployedServices(view, deployment).filter((service) => isWatched(view, deployment, service))
}

/**
 * Returns `Attempt.services` with what the services have proved by now, or undefined if that is nothing new.
 * @param nowMs cluster time.
 */
export function planProofs(view: View, deployment: Attempted, nowMs: number): readonly Entry[] | undefined {
  const watched = new Map(
    listWatchedServices(view, deployment).map((service) => [service.spec.Name, service]),
  )
  const before = deployment.attempt.services
  const after = before.map((entry) => {
    const service = watched.get(entry.name)
    const proof = service && findProof(view, service, nowMs)
    return proof === undefined || proof === entry.proof ? entry : { ...entry, proof }
  })
  return after.some((entry, at) => entry !== before[at]) ? after : undefined
}

function findProof(view: View, service: Service, nowMs: number): Entry['proof'] {
  if (isUpdating(service)) return undefined
  // One task is enough, because other replicas may never get the spec: the update is paused, or they fit no node.
  const isStable = view.tasks.by('service', service.id).some((task) => {
    const node = view.nodes.get(task.nodeId)
    const serves = servesAsDesired(task) && node?.status.state === 'ready'
    return serves && nowMs - statusTimeMs(task) >= stableMs && !isTaskDirty(service, task, node)
  })
  if (isStable) return 'stable'
  return !isPaused(service) && hasReached(view, service, 'watched', nowMs) ? 'healthy' : undefined
}
