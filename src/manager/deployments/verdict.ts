// Computes the verdict on a stack's deployment (running, done, failed or superseded) by combining the verdicts on its
// services (`service-verdict.ts`). Writes nothing.
import { groupBy } from '../../env/group-by.js'
import { foreignService } from '../../model/access/visibility.js'
import type { DeploymentCause, Stage } from '../../model/stacks/deployment.js'
import { createdClusterMs, type Service, type Task } from '../../model/objects.js'
import { stackLabel } from '../../model/stacks/stack.js'
import { isPaused } from '../../model/services/update-state.js'
import { isActiveTask, isRunning, runsAsDesired } from '../../model/tasks/task-predicates.js'
import type { View } from '../../store/schema.js'
import { statusTimeMs } from '../orchestrator/spec.js'
import { listDeployedServices, type Attempted } from '../policy/deployments.js'
import { listSidecars } from '../policy/sidecars.js'
import {
  hasAutoRollback,
  judgeService,
  running,
  explainFailure,
  type ReleaseVerdict,
} from './service-verdict.js'
import { hasNamedRelease } from '../releases/deployed.js'

/** How long the report of a failed deployment waits for the sidecars of a service that was rolled back. */
const sidecarStartMs = 30_000

/**
 * Decides from the store whether a running deployment has worked. After the result `done`, the caller must still run
 * the additional checks (`check.ts`).
 * @param nowMs cluster time.
 * @param until the stage that all replicas must reach. `watched` means that they have passed the monitor period.
 */
export function judgeDeployment(
  view: View,
  deployment: Attempted,
  nowMs: number,
  until: Stage = 'watched',
): ReleaseVerdict {
  const services = listDeployedServices(view, deployment)
  // The release has failed even if a user stops the service during its automatic rollback.
  for (const service of services) {
    if (service.isStopped && hasAutoRollback(view, service)) {
      return { state: 'failed', cause: explainFailure(view, service, nowMs) }
    }
  }

  const servicesByName = new Map(services.map((service) => [service.spec.Name, service]))
  const verdicts: ReleaseVerdict[] = []
  for (const { name } of deployment.attempt.services) {
    const service = servicesByName.get(name)
    if (service === undefined) verdicts.push(supersede(name, 'removed'))
    else verdicts.push(judgeDeployedService(view, deployment, service, nowMs, until))
  }
  const verdict = pickWorst(verdicts)

  if (verdict.state === 'failed') {
    const culprit = servicesByName.get(verdict.cause.serviceName)
    const hasRolledBack = culprit !== undefined && hasAutoRollback(view, culprit) && !isPaused(culprit)
    // The failure report tells the user which versions run now, so wait until the other services' rollbacks have ended
    // too.
    if (hasRolledBack && services.some((service) => isAutoRollbackRunning(view, service, nowMs)))
      return running
  }
  if (verdict.state === 'done') {
    const cause = findMemoryCause(view, deployment)
    if (cause !== undefined) return { state: 'failed', cause }
  }
  return verdict
}

/** Judges one service of a running deployment. A user who stops or updates it meanwhile supersedes the deployment. */
function judgeDeployedService(
  view: View,
  deployment: Attempted,
  service: Service,
  nowMs: number,
  until: Stage,
): ReleaseVerdict {
  if (service.isStopped) return supersede(service.spec.Name, 'stopped')
  const wasChangedByUser = !hasNamedRelease(view, deployment, service) && !hasAutoRollback(view, service)
  if (wasChangedByUser) return supersede(service.spec.Name, 'changed')
  return judgeService(view, service, nowMs, until)
}

function supersede(serviceName: string, kind: 'removed' | 'stopped' | 'changed'): ReleaseVerdict {
  return { state: 'superseded', cause: { kind, serviceName, text: `it was ${kind} during the deployment` } }
}

/** Whether an automatic rollback of the service is in progress, or has just ended and its sidecars are yet to follow. */
function isAutoRollbackRunning(view: View, service: Service, nowMs: number): boolean {
  if (!hasAutoRollback(view, service)) return false
  if (judgeService(view, service, nowMs).state === 'running') return true
  const hasJustStarted = view.tasks
    .by('service', service.id)
    .some((task) => runsAsDesired(task) && nowMs - statusTimeMs(task) < sidecarStartMs)
  const isStarting = ({ id }: Service) =>
    view.tasks.by('service', id).some((task) => isActiveTask(task) && !isRunning(task))
  return hasJustStarted && listSidecars(view, service).some(isStarting)
}

/** Decides whether a stack works again after a failed or superseded deployment, whichever releases it has by now. */
export function judgeRepair(view: View, deployment: Attempted, nowMs: number): ReleaseVerdict {
  const services = listDeployedServices(view, deployment)
  const culprit = services.find(({ spec }) => spec.Name === deployment.attempt.cause?.serviceName)
  // Stopping the service that failed is no repair: its dependents must keep waiting.
  if (culprit?.isStopped) return running
  return pickWorst(services.map((service) => judgeService(view, service, nowMs)))
}

/**
 * Returns the first verdict that is failed or superseded. Otherwise returns `running` if any verdict is, or else
 * `done`.
 */
export function pickWorst(verdicts: readonly ReleaseVerdict[]): ReleaseVerdict {
  const failure = verdicts.find((verdict) => 'cause' in verdict)
  if (failure !== undefined) return failure
  return verdicts.some(({ state }) => state === 'running') ? running : { state: 'done' }
}

/**
 * Blames the deployment if a node with one of its new tasks has run out of memory, and the kernel has killed a healthy
 * task of any stack.
 */
function findMemoryCause(view: View, deployment: Attempted): DeploymentCause | undefined {
  const { services, startedAtMs } = deployment.attempt
  const changedNames = new Set(services.filter(({ isChanged }) => isChanged).map(({ name }) => name))
  const newTasks = listDeployedServices(view, deployment)
    .flatMap(({ id }) => view.tasks.by('service', id))
    .filter((task) => createdClusterMs(task) >= startedAtMs && changedNames.has(task.serviceAnnotations.name))

  for (const [nodeId, newTasksOnNode] of groupBy(newTasks, (task) => task.nodeId)) {
    for (const victim of view.tasks.by('node', nodeId)) {
      if (!isCrowdedOut(victim, startedAtMs)) continue
      const { name, labels } = victim.serviceAnnotations
      // This task was crashing already, or the deployment replaces it anyway.
      if (victim.restart?.quickFailures || changedNames.has(name)) continue
      const culprit = newTasksOnNode.find((task) => createdClusterMs(task) <= statusTimeMs(victim))
      if (culprit === undefined) continue

      // Hide the name of another stack's service, because the reader may be restricted to this stack.
      const victimName = labels[stackLabel] === deployment.stack ? name : foreignService
      return {
        kind: 'memory',
        serviceName: culprit.serviceAnnotations.name,
        text: `the kernel killed ${victimName} for memory beside its new task`,
      }
    }
  }
  return undefined
}

/**
 * Whether the kernel has killed a task that was created before `sinceMs` (cluster time), because its node ran out of
 * memory. A task with a memory limit does not count, because it may just have exceeded its own limit.
 */
export function isCrowdedOut(task: Task, sinceMs: number): boolean {
  const hasLimit = Boolean(task.spec.Resources?.Limits?.MemoryBytes)
  return task.status.failure === 'memory' && !hasLimit && createdClusterMs(task) < sinceMs
}
