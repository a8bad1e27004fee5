import { dependencyConditions, describeWaiting, type Dependency } from '../../../model/stacks/dependencies.js'
import type { Service } from '../../../model/objects.js'
import { hasNoReplicas, isJob } from '../../../model/services/service-mode.js'
import { getStackName } from '../../../model/stacks/stack.js'
import { isLive } from '../../../model/tasks/task-predicates.js'
import { isPaused, isRollback } from '../../../model/services/update-state.js'
import type { Change, Tx, View } from '../../../store/store.js'
import { wholeCluster, type LoopFactory } from '../../loop/loop.js'
import { listMigrations } from '../../policy/completion.js'
import { findOpenDeployment, type Attempted } from '../../policy/deployments.js'
import { isSettled, computeServiceState } from '../status/service-state.js'
import { isSeenRunning } from '../status/slot-state.js'
import { findStage, hasReached, hasStarted } from '../status/stage.js'
import { hasNamedRelease, findDeployedSpec } from '../../releases/deployed.js'
import { isPassive } from '../../../model/services/active-passive.js'

/**
 * Unblocks a service once its `depends_on` conditions are met. This loop only keeps `Service.waitsFor` up to date; the
 * scheduler and rolling updates check that field to decide whether to wait.
 */
export const createDependencyLoop: LoopFactory = ({ store, newQueue }) => {
  const { view, clock } = store
  const queue = newQueue()
  const waiting = new Set<string>()
  for (const { id, waitsFor } of view.services.list()) {
    if (waitsFor !== undefined) waiting.add(id)
  }

  function isOutdated(id: string): boolean {
    const waitsFor = describeWait(view, id, clock.nowMs())
    return (
      waitsFor !== view.services.get(id)?.waitsFor || explainDeadEnd(view, id, clock.nowMs()) !== undefined
    )
  }

  return {
    name: 'dependencies',
    onChange(change) {
      const { table, id, after } = change
      if (table === 'services') {
        if (after?.waitsFor === undefined) waiting.delete(id)
        else waiting.add(id)
      }
      if (waiting.size > 0) for (const key of listConcernedKeys(view, change)) queue.add(key)
    },
    tick(work) {
      const keys = queue.take()
      const concerned = keys.includes(wholeCluster) ? waiting : withDependents(view, keys, waiting)
      const due = [...concerned].filter((id) => waiting.has(id))
      const outdated = due.filter((id) => queue.errors.tryKey(id, () => isOutdated(id)))
      return work.updateEach(queue, refresh, new Set(outdated))
    },
  }
}

/** Returns the IDs of the services that a change concerns, with their dependents, or else `wholeCluster`. */
function listConcernedKeys(view: View, change: Change): readonly string[] {
  // A wait depends on data only through the tasks that need it.
  if (change.table === 'localVolumes') return []
  if (change.table !== 'deployments') return [findProgressedService(change) ?? wholeCluster]
  return view.services.by('stack', (change.after ?? change.before)?.stack).map(({ id }) => id)
}

/** Returns the ID of a service whose tasks or status have changed. That concerns only itself and its dependents. */
function findProgressedService({ table, id, before, after }: Change): string | undefined {
  if (table === 'tasks') return (after ?? before)?.serviceId
  if (table !== 'services' || before === undefined || after === undefined) return undefined
  return before.spec === after.spec && before.dependsOn === after.dependsOn ? id : undefined
}

/**
 * Adds the IDs of the services that depend on these, directly or not. A chain ends at a waiting service, because its
 * dependents hear of it when its wait ends.
 */
function withDependents(
  view: View,
  serviceIds: readonly string[],
  waiting: ReadonlySet<string>,
): ReadonlySet<string> {
  const ids = new Set(serviceIds)
  const followed = new Set(serviceIds)
  // Iterating over a `Set` also visits the entries that are added meanwhile.
  for (const id of followed) {
    const name = view.services.get(id)?.spec.Name
    if (name === undefined) continue
    const keys = dependencyConditions.map((condition) => `${name} ${condition}`)
    for (const dependent of keys.flatMap((key) => view.services.by('dependency', key))) {
      ids.add(dependent.id)
      if (!waiting.has(dependent.id)) followed.add(dependent.id)
    }
  }
  return ids
}

function refresh(tx: Tx, id: string): number {
  if (tx.services.get(id)?.waitsFor !== undefined)
    tx.update('services', id, { waitsFor: describeWait(tx, id, tx.clusterMs) })
  const reason = explainDeadEnd(tx, id, tx.clusterMs)
  if (reason !== undefined) {
    const message = `update paused because ${reason}: correct that and deploy again, or roll back`
    tx.update('services', id, { updateStatus: { state: 'paused', startedAtMs: tx.nowMs, message } })
  }
  return 0
}

/**
 * Says why the wait of a service will not end, if a user has edited the service since its deployment. That update then
 * pauses, because Docker's CLI would wait for it forever.
 * @param nowMs cluster time.
 */
function explainDeadEnd(view: View, serviceId: string, nowMs: number): string | undefined {
  const service = view.services.get(serviceId)
  if (service?.waitsFor === undefined || service.isStopped || isPaused(service)) return undefined
  const deployment = findOpenDeployment(view, getStackName(service))
  if (deployment === undefined || hasNamedRelease(view, deployment, service)) return undefined
  const { isHalted, cause } = deployment.attempt
  const failed = listMigrations(view, service).find((job) => findStage(view, job, nowMs) === 'failed')
  const culprit = isHalted ? cause?.serviceName : failed?.spec.Name
  return culprit && `it waits for its dependencies, and ${culprit} has failed`
}

/**
 * Returns the new `Service.waitsFor` of a waiting service, or undefined if it may start.
 * @param nowMs cluster time.
 */
function describeWait(view: View, serviceId: string, nowMs: number): string | undefined {
  const service = view.services.get(serviceId)
  if (service === undefined) return undefined
  if (service.isStopped) return service.waitsFor
  // A service with no new tasks to start need not wait.
  const state = computeServiceState(view, service, nowMs)
  const runsAlready = isSettled(state) && state.running > 0 && service.cron === undefined
  if (runsAlready || isRollback(service)) return undefined

  const deployment = findOpenDeployment(view, getStackName(service))
  const unmet: Dependency[] = []
  for (const dependency of listDependencies(view, service, nowMs)) {
    const [other] = view.services.by('name', dependency.dependsOn.toLowerCase())
    if (deployment !== undefined && lacksNamedRelease(view, deployment, dependency)) unmet.push(dependency)
    else if (other !== undefined && !isMet(view, other, dependency, nowMs)) unmet.push(dependency)
  }
  const text = describeWaiting(unmet)
  if (text !== undefined) return text
  if (deployment?.attempt.isHalted) return 'waits for another deployment, because its own has failed'
  return undefined
}

/**
 * Whether the service could wait forever if it began to wait for its dependencies now. That can happen while its
 * stack's last deployment has not succeeded.
 */
export function mayWaitForever(view: View, service: Service, nowMs: number): boolean {
  const deployment = findOpenDeployment(view, getStackName(service))
  if (deployment === undefined) return false
  // Stopping a service marks the deployment as superseded, but the services keep the specs that the deployment gave
  // them. So the dependencies may still be met.
  if (deployment.attempt.state !== 'superseded') return true
  return listDependencies(view, service, nowMs).some((dependency) =>
    lacksNamedRelease(view, deployment, dependency),
  )
}

/**
 * Whether a required dependency no longer has the spec that the deployment gave it. For example, a migration that was
 * rolled back, removed or scaled to zero must not let its dependents start.
 */
function lacksNamedRelease(view: View, deployment: Attempted, { dependsOn, required }: Dependency): boolean {
  const named = findDeployedSpec(deployment, dependsOn)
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
  const byName = new Map(dependsOn.map((dependency) => [dependency.dependsOn, dependency]))
  // Iterating over a `Map` also visits the entries that are added meanwhile, so this follows whole chains.
  for (const name of byName.keys()) {
    const [other] = view.services.by('name', name.toLowerCase())
    if (other === undefined || computeServiceState(view, other, nowMs).state !== 'complete') continue
    for (const indirect of other.dependsOn ?? []) {
      if (!byName.has(indirect.dependsOn)) byName.set(indirect.dependsOn, indirect)
    }
  }
  return [...byName.values()]
}

/** Whether `other` meets a `depends_on` condition. As in Compose, a dependent does not wait for the monitor period. */
function isMet(view: View, other: Service, { condition, required }: Dependency, nowMs: number): boolean {
  if (other.isStopped) return !required
  const { state } = computeServiceState(view, other, nowMs)
  // The dependency was scaled to zero, or has run to completion.
  if (state === 'stopped' || state === 'complete') return true
  if (state === 'exited' && condition === 'started') return true

  const hasUpdateFailed = state === 'paused' || state === 'rolled-back'
  const isBroken = hasUpdateFailed || state === 'failing' || state === 'exited'
  if (isBroken && !required) return true
  // Deploying a cron job does not run it, so there is normally nothing to wait for. The exception is the `completed`
  // condition, which waits until the job has succeeded at least once.
  if (other.cron !== undefined) return condition !== 'completed' || other.cron.lastSuccessMs !== undefined
  if (hasUpdateFailed || isJob(other.spec)) return false

  // An update must have reached all replicas.
  if (state === 'updating') {
    const stage = condition === 'started' ? 'started' : 'serving'
    return hasReached(view, other, stage, nowMs)
  }
  if (condition === 'completed') return false
  if (state === 'converged') return true
  // One ready replica is enough, because it makes the service reachable. A passive one does not.
  const nodeOf = (id?: string) => view.nodes.get(id)
  const tasks = view.tasks.by('service', other.id).filter((task) => isLive(task) && !isPassive(task))
  if (condition === 'started') return tasks.some((task) => hasStarted(task, { nodeOf }))
  return tasks.some((task) => isSeenRunning(task, nodeOf))
}
