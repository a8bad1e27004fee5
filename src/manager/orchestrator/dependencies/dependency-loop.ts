import { waitingText, type Dependency } from '../../../model/stacks/dependencies.js'
import type { Service, Task } from '../../../model/objects.js'
import { isJob } from '../../../model/services/service-mode.js'
import { getStackName } from '../../../model/stacks/stack.js'
import { isLive } from '../../../model/tasks/task-predicates.js'
import { isRollback } from '../../../model/services/update-state.js'
import type { Tx, View } from '../../../store/store.js'
import { wholeCluster, type LoopFactory } from '../../loop/loop.js'
import { openDeployment, type Attempted } from '../../policy/deployments.js'
import { hasNamedRelease } from '../dirty.js'
import { isSettled, serviceState } from '../status/service-state.js'
import { isSeenRunning } from '../status/slot-state.js'
import { hasReached, hasStarted } from '../status/stage.js'

/**
 * Unblocks a service once its `depends_on` conditions are met. This loop only keeps `Service.waitsFor` up to date; the
 * scheduler and rolling updates check that field to decide whether to wait.
 */
export const dependencyLoop: LoopFactory = ({ store, newQueue }) => {
  const { view, clock } = store
  const queue = newQueue()
  const waiting = new Set(
    view.services.list().flatMap(({ id, waitsFor }) => (waitsFor === undefined ? [] : id)),
  )
  const isOutdated = (id: string) => describeWait(view, id, clock.nowMs()) !== view.services.get(id)?.waitsFor
  return {
    name: 'dependencies',
    onChange({ table, id, after }) {
      if (table === 'services' && after?.waitsFor === undefined) waiting.delete(id)
      else if (table === 'services') waiting.add(id)
      if (waiting.size > 0) queue.add(wholeCluster)
    },
    tick(work) {
      queue.take()
      const outdated = [...waiting].filter((id) => queue.errors.tryKey(id, () => isOutdated(id)))
      return work.updateEach(queue, refresh, new Set(outdated))
    },
  }
}

function refresh(tx: Tx, id: string): number {
  if (tx.services.get(id)?.waitsFor !== undefined)
    tx.update('services', id, { waitsFor: describeWait(tx, id, tx.clusterMs) })
  return 0
}

/**
 * Says what a waiting service must still wait for. Only the release that the deployment named meets a dependency, so a
 * migration that was rolled back, stopped or removed lets nobody start.
 * @param nowMs cluster time.
 */
function describeWait(view: View, serviceId: string, nowMs: number): string | undefined {
  const service = view.services.get(serviceId)
  if (service === undefined || service.isStopped) return service?.waitsFor
  const own = serviceState(view, service, nowMs)
  // A service with no new tasks to start need not wait.
  if (isRollback(service) || (isSettled(own) && own.running > 0 && service.cron === undefined))
    return undefined
  const deployment = openDeployment(view, getStackName(service))
  const unmet = listDependencies(view, service, nowMs).filter((dependency) => {
    const [other] = view.services.by('name', dependency.dependsOn.toLowerCase())
    if (deployment !== undefined && lacksNamedRelease(view, deployment, dependency)) return true
    return other !== undefined && !isMet(view, other, dependency, nowMs)
  })
  const isHalted = deployment?.attempt.isHalted === true
  return (
    waitingText(unmet) ?? (isHalted ? 'waits for another deployment, because its own has failed' : undefined)
  )
}

/** Whether a service that began to wait now could wait forever, because of its stack's last deployment. */
export function mayWaitForever(view: View, service: Service, nowMs: number): boolean {
  const deployment = openDeployment(view, getStackName(service))
  if (deployment === undefined) return false
  // A stop supersedes a deployment, but leaves its releases in place.
  if (deployment.attempt.state !== 'superseded') return true
  return listDependencies(view, service, nowMs).some((dependency) =>
    lacksNamedRelease(view, deployment, dependency),
  )
}

function lacksNamedRelease(view: View, deployment: Attempted, { dependsOn, required }: Dependency): boolean {
  const named = deployment.services.find(({ Name }) => Name === dependsOn)
  if (named === undefined || !required) return false
  const [other] = view.services.by('name', dependsOn.toLowerCase())
  if (other === undefined || !hasNamedRelease(view, deployment, other)) return true
  return hasNoReplicas(other.spec) && !hasNoReplicas(named)
}

/**
 * Lists a service's dependencies, plus those of its completed dependencies. A completed migration does not run again,
 * so nothing else would wait for its database.
 */
function listDependencies(view: View, { dependsOn = [] }: Service, nowMs: number): readonly Dependency[] {
  const all = new Map(dependsOn.map((dependency) => [dependency.dependsOn, dependency]))
  for (const name of all.keys()) {
    const [other] = view.services.by('name', name.toLowerCase())
    if (other === undefined || serviceState(view, other, nowMs).state !== 'complete') continue
    for (const next of other.dependsOn ?? []) if (!all.has(next.dependsOn)) all.set(next.dependsOn, next)
  }
  return [...all.values()]
}

const hasNoReplicas = ({ Mode }: Service['spec']) => Mode?.Replicated?.Replicas === 0

/**
 * Whether `other` meets a `depends_on` condition. One ready replica is enough, because it makes the service reachable.
 * An update must have reached all replicas, though. As in Compose, nobody waits for its monitor period.
 */
function isMet(view: View, other: Service, { condition, required }: Dependency, nowMs: number): boolean {
  if (other.isStopped) return !required
  const { state } = serviceState(view, other, nowMs)
  const wasUndone = state === 'paused' || state === 'rolled-back'
  if (state === 'stopped' || state === 'complete') return true
  if (state === 'exited' && condition === 'started') return true
  if (!required && (state === 'failing' || state === 'exited' || wasUndone)) return true
  // Deploying a cron job does not run it, so there is normally nothing to wait for. The exception is the `completed`
  // condition, which waits until the job has succeeded at least once.
  if (other.cron !== undefined) return condition !== 'completed' || other.cron.lastSuccessMs !== undefined
  if (wasUndone || isJob(other.spec)) return false
  if (state === 'updating')
    return hasReached(view, other, condition === 'started' ? 'started' : 'serving', nowMs)
  if (condition === 'completed') return false
  if (state === 'converged') return true
  const getNode = (id?: string) => view.nodes.get(id)
  const isReady = (task: Task) =>
    condition === 'started' ? hasStarted(task, { nodeOf: getNode }) : isSeenRunning(task, getNode)
  return view.tasks.by('service', other.id).some((task) => isLive(task) && isReady(task))
}
