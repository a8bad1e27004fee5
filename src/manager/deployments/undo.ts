// Returns a deployment's failed services to their previous releases. A running update does that by itself. This file
// covers the failures that it cannot see, because it has completed or is paused.
import type { DeploymentCause } from '../../model/deployment.js'
import type { Service, Task } from '../../model/objects.js'
import { protectsStart } from '../../model/protected-start.js'
import { fallbackOf } from '../../model/releases.js'
import { isSite, outageText } from '../../model/sites.js'
import { endedByItself, isLive, isServing, newestTask } from '../../model/task-predicates.js'
import { isPaused, isRollback, isUpdating } from '../../model/update-state.js'
import type { Tx, View } from '../../store/store.js'
import { obstacleToDeployer } from '../deployer-rules/stored-intent.js'
import { isTaskDirty } from '../orchestrator/dirty.js'
import { fillingTasks } from '../orchestrator/slot.js'
import { causeOfTask } from '../orchestrator/status/cause.js'
import { slotsOf } from '../orchestrator/status/service-state.js'
import { rollsBack, stopUpdate } from '../orchestrator/update/failure.js'
import { mustComplete } from '../policy/completion.js'
import { deployedServices, hasChanged, type Attempted, rollbackTarget } from '../policy/deployments.js'
import { keepRevision } from '../policy/revisions.js'

/** @returns whether any service goes back. */
export function undo(tx: Tx, deployment: Attempted, cause?: DeploymentCause): boolean {
  const returns = planUndo(tx, deployment, cause)
  for (const { service, patch } of returns) {
    keepRevision(tx, service, 'failure')
    tx.update('services', service.id, patch)
  }
  return returns.length > 0
}

/**
 * Lists the services that go back now.
 * @param cause after the verdict, only `LateChecks` give one. A service that has succeeded stays, whatever happens to it later.
 */
export function planUndo(view: View, deployment: Attempted, cause?: DeploymentCause) {
  return deployedServices(view, deployment).flatMap((service) => {
    if (isRollback(service) || service.isStopped || mustComplete(view, service)) return []
    const fault = isPaused(service)
      ? faultWhilePaused(view, service)
      : cause && faultOfRelease(deployment, service, cause)
    if (fault === undefined || !rollsBack(view, service)) return []
    const why = `because ${fault.taskId === undefined ? '' : 'a new task '}${fault.text}`
    const status = { state: 'updating', message: '', ...service.updateStatus, cause: fault } as const
    const patch = stopUpdate(view, service, status, why, { rollbackReason: why })
    return patch.spec === undefined ? [] : { service, patch }
  })
}

/**
 * A pause alone is no failure: it may come from another service, or from a start that was only slow. Nor is the end of a
 * task that has worked, as in a reboot.
 */
function faultWhilePaused(view: View, service: Service): DeploymentCause | undefined {
  const hasOnlyFailed = ({ specVersion, restart }: Task) =>
    specVersion === service.specVersion &&
    restart !== undefined &&
    restart.quickFailures >= Math.max(1, restart.attempts)
  const isDown = (task: Task) => isLive(task) && !isServing(task)
  const tasks = fallbackOf(service) === undefined ? [] : view.tasks.by('service', service.id)
  if (!tasks.filter(isDown).some(hasOnlyFailed)) return undefined
  const ended = newestTask(
    tasks.filter((task) => task.specVersion === service.specVersion && endedByItself(task)),
  )
  // The task history may be too short to keep the failure.
  if (ended === undefined)
    return { kind: 'crashed', serviceName: service.spec.Name, text: 'a new task failed' }
  return causeOfTask(view, service, ended)
}

function faultOfRelease(
  deployment: Attempted,
  service: Service,
  cause: DeploymentCause,
): DeploymentCause | undefined {
  // No release repairs half-written data.
  if (!hasChanged(deployment, service.spec.Name) || cause.kind === 'half-initialized') return undefined
  if (cause.kind === 'site') return faultOfSite(deployment, service, cause)
  return cause.serviceName === service.spec.Name ? cause : undefined
}

/** `deployments/undo.test.ts` has each case. */
function faultOfSite(
  { attempt }: Attempted,
  service: Service,
  cause: DeploymentCause,
): DeploymentCause | undefined {
  const { spec, previousSpec, outage } = service
  // A new site may always answer its root with an error. It must stay, so that a person can acknowledge that.
  if (!isSite(previousSpec?.Labels)) return undefined
  // A user who rolls back during an outage must not get the release that had it.
  if (attempt.isRollback && outage !== undefined && outage.sinceMs < attempt.startedAtMs) return undefined
  // While a program upgrades its data, it answers with 503, or a web server in front of it gets no answer.
  if (protectsStart(spec.Labels) && (outage?.answer?.status ?? 503) === 503) return undefined
  if (cause.serviceName === spec.Name) return cause
  // A verdict names only one service, but the same image may have broken several sites.
  return outage?.followsDeployment
    ? { kind: 'site', serviceName: spec.Name, text: outageText(outage) }
    : undefined
}

/**
 * Pauses the updates of a failed deployment's other services.
 * @returns false if the deployment goes on: no working version needs protection, or the culprit is optional, or was
 *   broken before.
 */
export function halt(tx: Tx, deployment: Attempted, culprit: string): boolean {
  const { attempt, dependencies, number } = deployment
  const uses = dependencies.filter(({ dependsOn }) => dependsOn === culprit)
  const isOptional = uses.length > 0 && !uses.some(({ required }) => required)
  if (rollbackTarget(tx, deployment) === undefined || isOptional || !hasChanged(deployment, culprit))
    return false
  const message = `update paused because ${culprit} failed in deployment ${number}`
  for (const service of deployedServices(tx, deployment)) {
    if (attempt.byDeployer && obstacleToDeployer(tx, service.spec) !== undefined) continue
    if (service.spec.Name !== culprit && hasSlotsToAdmit(tx, service))
      tx.update('services', service.id, {
        updateStatus: { ...service.updateStatus, state: 'paused', message },
      })
  }
  return true
}

function hasSlotsToAdmit(view: View, service: Service): boolean {
  if (!isUpdating(service) || isRollback(service)) return false
  return slotsOf(view, service).some((tasks) =>
    fillingTasks(service, tasks).every((task) => isTaskDirty(service, task, view.nodes.get(task.nodeId))),
  )
}
