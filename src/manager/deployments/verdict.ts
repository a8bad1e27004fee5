import { groupBy } from '../../env/group-by.js'
import { foreignService } from '../../model/access/visibility.js'
import type { DeploymentCause, Stage } from '../../model/stacks/deployment.js'
import { createdClusterMs, type Service, type Task } from '../../model/objects.js'
import { stackLabel } from '../../model/stacks/stack.js'
import { isPaused, isUpdating } from '../../model/services/update-state.js'
import type { View } from '../../store/schema.js'
import { hasNamedRelease, returnsToProven } from '../orchestrator/dirty.js'
import { statusTimeMs } from '../orchestrator/spec.js'
import { deployedServices, type Attempted } from '../policy/deployments.js'
import { hasUndoneItself, judgeService, running, whyFailed, type ReleaseVerdict } from './service-verdict.js'

/**
 * Judges a running deployment by the store. `done` still needs the checks of the features.
 * @param nowMs cluster time.
 */
export function judgeDeployment(
  view: View,
  deployment: Attempted,
  nowMs: number,
  until: Stage = 'watched',
): ReleaseVerdict {
  const { services: listed } = deployment.attempt
  const services = new Map(deployedServices(view, deployment).map((service) => [service.spec.Name, service]))
  // A stop during an automatic rollback must not hide that the release has failed.
  const undone = [...services.values()].find((service) => service.isStopped && hasUndoneItself(view, service))
  if (undone !== undefined) return { state: 'failed', cause: whyFailed(view, undone, nowMs) }
  const getStage = (service: Service) =>
    until === 'watched' && !isUpdating(service) && returnsToProven(view, service) ? 'serving' : until
  const verdict = pickWorst(
    listed.map(({ name: serviceName }): ReleaseVerdict => {
      const service = services.get(serviceName)
      if (
        service &&
        !service.isStopped &&
        (hasNamedRelease(view, deployment, service) || hasUndoneItself(view, service))
      )
        return judgeService(view, service, nowMs, getStage(service))
      const kind = service === undefined ? 'removed' : service.isStopped ? 'stopped' : 'changed'
      return {
        state: 'superseded',
        cause: { kind, serviceName, text: `it was ${kind} during the deployment` },
      }
    }),
  )
  // The verdict says what runs now, so it follows the last return.
  const isReturning = (service: Service) =>
    hasUndoneItself(view, service) && judgeService(view, service, nowMs).state === 'running'
  const culprit = verdict.state === 'failed' ? services.get(verdict.cause.serviceName) : undefined
  const hasReturned = culprit !== undefined && hasUndoneItself(view, culprit) && !isPaused(culprit)
  if (hasReturned && [...services.values()].some(isReturning)) return running
  const cause = verdict.state === 'done' ? memoryCause(view, deployment) : undefined
  return cause === undefined ? verdict : { state: 'failed', cause }
}

/** Judges whether a stack works again after its deployment has ended badly, whichever releases it has by now. */
export function judgeRepair(view: View, deployment: Attempted, nowMs: number): ReleaseVerdict {
  const services = deployedServices(view, deployment)
  // Stopping the culprit repairs nothing, so the services that it holds back must go on waiting.
  if (
    services.some(({ spec, isStopped }) => isStopped && spec.Name === deployment.attempt.cause?.serviceName)
  )
    return running
  return pickWorst(services.map((service) => judgeService(view, service, nowMs)))
}

export function pickWorst(verdicts: readonly ReleaseVerdict[]): ReleaseVerdict {
  const unfinished = verdicts.find(({ state }) => state === 'running')
  return verdicts.find((verdict) => 'cause' in verdict) ?? unfinished ?? { state: 'done' }
}

/**
 * Blames the deployment if a node with one of its new tasks has run out of memory, and the kernel has killed a healthy
 * task of any stack.
 */
function memoryCause(view: View, deployment: Attempted): DeploymentCause | undefined {
  const { services, startedAtMs } = deployment.attempt
  const changed = new Set(services.flatMap(({ name, isChanged }) => (isChanged ? name : [])))
  const isVictim = (task: Task) =>
    isCrowdedOut(task, startedAtMs) &&
    !task.restart?.quickFailures &&
    !changed.has(task.serviceAnnotations.name)
  const newcomers = deployedServices(view, deployment)
    .flatMap(({ id }) => view.tasks.by('service', id))
    .filter((task) => createdClusterMs(task) >= startedAtMs && changed.has(task.serviceAnnotations.name))
  for (const [nodeId, own] of groupBy(newcomers, (task) => task.nodeId))
    for (const victim of view.tasks.by('node', nodeId).filter(isVictim)) {
      const culprit = own.find((task) => createdClusterMs(task) <= statusTimeMs(victim))
      if (culprit === undefined) continue
      const serviceName = culprit.serviceAnnotations.name
      const { name, labels } = victim.serviceAnnotations
      // A deployer must not learn the names in other stacks.
      const whom = labels[stackLabel] === deployment.stack ? name : foreignService
      return { kind: 'memory', serviceName, text: `the kernel killed ${whom} for memory beside its new task` }
    }
  return undefined
}

/**
 * Whether the kernel has killed a task from before `sinceMs` (cluster time) because its node ran out of memory. A task
 * with a memory limit does not count, because it may just have exceeded that.
 */
export function isCrowdedOut(task: Task, sinceMs: number): boolean {
  const hasLimit = Boolean(task.spec.Resources?.Limits?.MemoryBytes)
  return task.status.failure === 'memory' && !hasLimit && createdClusterMs(task) < sinceMs
}
