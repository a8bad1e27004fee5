// A deployment starts the services that a user had stopped, and lists them in `Attempt.resumed`. If the deployment
// fails, this file stops those services again.
import type { Service } from '../../model/objects.js'
import { isSwitchedOff } from '../../model/services/releases.js'
import { isActiveTask, isAssigned, isServing } from '../../model/tasks/task-predicates.js'
import type { Tx, View } from '../../store/store.js'
import { listRelatedServices } from '../orchestrator/dependencies/related.js'
import { mustComplete } from '../policy/completion.js'
import {
  listDeployedServices,
  forgetResumed,
  hasChanged,
  findOpenDeployment,
  findLastGoodDeployment,
  type Attempted,
} from '../policy/deployments.js'
import { stopService } from '../policy/stop-service.js'
import { hasNamedRelease } from '../releases/deployed.js'

/** Stops the services that `planStopAgain` lists. */
export function stopAgain(tx: Tx, stack: string): void {
  for (const service of planStopAgain(tx, stack)) {
    if (!isSwitchedOff(service)) stopService(tx, service)
    forgetResumed(tx, service)
  }
}

/**
 * Lists the services that a stack's failed deployment has started, and that can stop now. A changed service that is
 * still starting may be migrating its data, so neither that service nor its dependencies stop yet.
 */
export function planStopAgain(view: View, stack: string): readonly Service[] {
  const deployment = findOpenDeployment(view, stack)
  if (deployment === undefined) return []
  const { resumed = [], cause } = deployment.attempt
  if (resumed.length === 0 || !hasFailedRelease(view, deployment)) return []

  const services = listDeployedServices(view, deployment)
  const starting = services.filter((service) => {
    const { Name } = service.spec
    return Name !== cause?.serviceName && hasChanged(deployment, Name) && isOnFirstStart(view, service)
  })
  const neededIds = [...starting, ...listRelatedServices(view, starting, 'dependencies')].map(({ id }) => id)
  return services.filter(({ id, spec }) => resumed.includes(spec.Name) && !neededIds.includes(id))
}

/**
 * Whether the deployment has failed because of a new spec. The failure of an optional dependency does not count, nor
 * that of a service that was broken before.
 */
function hasFailedRelease(view: View, deployment: Attempted): boolean {
  const { state, isHalted, cause } = deployment.attempt
  if (isHalted) return true
  const [culprit] = view.services.by('name', cause?.serviceName.toLowerCase())
  if (state !== 'failed' || culprit === undefined || hasChanged(deployment, culprit.spec.Name)) return false
  // This deployment did not change the failed service. The failure still counts if the service's spec comes from an
  // earlier deployment that failed too.
  const lastGood = findLastGoodDeployment(view, deployment)
  return lastGood !== undefined && !hasNamedRelease(view, lastGood, culprit)
}

/** Whether a task of the service is on its first start, or is a migration that is still running. */
function isOnFirstStart(view: View, service: Service): boolean {
  if (service.isStopped) return false
  return view.tasks.by('service', service.id).some((task) => {
    if (!isActiveTask(task) || !isAssigned(task) || task.restart?.quickFailures) return false
    return !isServing(task) || mustComplete(view, service)
  })
}
