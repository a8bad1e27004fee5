// Builds the progress reports for deployments, stacks and services. Each report starts from a verdict, which says
// whether the tasks are up: `running`, `done` or `failed`. Its `outcome` also takes open problems and pending
// certificates into account, so it can be `troubled` although the verdict is `done`. Only managers load this code.
import { withDeadline } from '../../env/deadline.js'
import type { Env } from '../../env/env.js'
import { isIngress } from '../../manager/allocator/port-space.js'
import { findService, findStack } from '../../manager/control/lookup.js'
import { listRestartedServices } from '../../manager/control/services/operate.js'
import {
  hasAutoRollback,
  judgeMigrations,
  judgeReplicas,
  judgeService,
} from '../../manager/deployments/service-verdict.js'
import { listIncidents } from '../../manager/deployments/incidents.js'
import { judgeDeployment, pickWorst } from '../../manager/deployments/verdict.js'
import { buildEndpointRow } from '../../manager/dispatcher/networks/rows.js'
import { withLastLines } from '../../manager/orchestrator/first-failure-loop.js'
import { statusTimeMs } from '../../manager/orchestrator/spec.js'
import {
  listDeployedServices,
  listDeployments,
  findAttempt,
  findOpenDeployment,
  findLastGoodDeployment,
  type Attempted,
} from '../../manager/policy/deployments.js'
import { listSidecars } from '../../manager/policy/sidecars.js'
import { findProblems } from '../../manager/problems/index.js'
import { toOutcome, stages, type Attempt, type Stage } from '../../model/stacks/deployment.js'
import { notFound } from '../../model/errors.js'
import { monitorPeriodMs } from '../../model/services/monitor-period.js'
import type { Service, Task } from '../../model/objects.js'
import { getTraits } from '../../model/problems/problem-kinds.js'
import { runsNewRelease } from '../../manager/problems/deployments.js'
import { isPaused } from '../../model/services/update-state.js'
import { slowStartMs } from '../../model/services/sites.js'
import { runsAsDesired } from '../../model/tasks/task-predicates.js'
import type { CallerManager } from '../access/request-access.js'
import type { RouteContext } from '../context.js'
import { summariseStack, toDeployment } from '../convert/deployment.js'
import type { ProgressReport, DeploymentProgress } from '../schema/progress.js'
import type { DeploymentResponse } from '../schema/types.js'
import { describeServices, collectProblemFacts, getScope } from '../status.js'
import { findDeployment, getDeploymentId } from '../../manager/control/stack-history.js'
import { isJob } from '../../model/services/service-mode.js'

type Verdict = Pick<Attempt, 'state' | 'cause'> & Partial<Pick<Attempt, 'startedAtMs'>>

/** @throws {SwarmError} NotFound. */
export function readDeployment(env: Env, manager: CallerManager, id: string): DeploymentResponse {
  const { view } = manager
  const { reached: _reached, stack, ...deployment } = readDeploymentProgress(env, manager, id)
  if (stack === undefined) return deployment
  const open = findOpenDeployment(view, deployment.stackName)
  const good = open?.attempt.state === 'failed' ? findLastGoodDeployment(view, open) : undefined
  return { ...deployment, ...(good && { rollbackTo: getDeploymentId(good) }), services: stack.services }
}

/** @throws {SwarmError} NotFound. */
export function readDeploymentProgress(env: Env, manager: CallerManager, id: string): DeploymentProgress {
  const { view } = manager
  const deployment = findAttempt(view, id)
  if (deployment === undefined) {
    const untracked = findDeployment(view, id)
    if (untracked === undefined) throw notFound('deployment', id)
    return toDeployment(untracked)
  }
  const isRunning = deployment.attempt.state === 'running'
  const reached = isRunning ? findReachedStage(view, deployment, manager.clock.nowMs()) : undefined
  const isLatest = listDeployments(view, deployment.stack).at(-1)?.attempt?.id === id
  return {
    ...toDeployment(deployment),
    ...(reached && { reached }),
    ...(isLatest && { stack: describeStackProgress(env, manager, deployment) }),
  }
}

/** Returns the last stage that all services of a deployment have reached. Each stage includes the earlier ones. */
function findReachedStage(
  view: CallerManager['view'],
  deployment: Attempted,
  nowMs: number,
): Stage | undefined {
  let reached: Stage | undefined
  for (const stage of stages) {
    if (judgeDeployment(view, deployment, nowMs, stage).state !== 'done') break
    reached = stage
  }
  return reached
}

/** Describes how a stack is doing under its latest deployment. */
function describeStackProgress(
  env: Env,
  manager: CallerManager,
  deployment: Attempted,
): NonNullable<DeploymentProgress['stack']> {
  const { view } = manager
  const { stack, attempt } = deployment
  const state = attempt.isRepaired ? 'done' : attempt.state
  const deployed = listDeployedServices(view, deployment)
  const verdict = { state, startedAtMs: attempt.startedAtMs }
  const services = view.services.by('stack', stack)
  let progress = buildProgressReport(env, manager, stack, verdict, services, deployed)
  const couldNotPrune = attempt.pruned.some(({ obstacle }) => obstacle)
  if (progress.outcome === 'converged' && couldNotPrune) progress = { ...progress, outcome: 'troubled' }
  const incidents = listIncidents(view, deployment)
  if (state !== 'failed') return { ...progress, incidents }

  const listNames = (test: (service: Service) => boolean) => deployed.filter(test).map(getName).sort()
  const returned = listNames((service) => hasAutoRollback(view, service) && !isPaused(service))
  const released = listNames((service) => runsNewRelease(view, deployment, service))
  return { ...progress, returned, released, incidents }
}

/** @throws {SwarmError} NotFound. */
export function readStack(env: Env, manager: CallerManager, name: string, anyRelease: boolean) {
  const { view } = manager
  const services = findStack(view, name)
  if (anyRelease)
    return { ...summariseStack(manager, name), ...describeReplicaProgress(env, manager, name, services) }
  const verdict = judgeStack(manager, name, services)
  return { ...summariseStack(manager, name), ...buildProgressReport(env, manager, name, verdict, services) }
}

/**
 * Returns the verdict of the stack's open deployment while it affects the services, or else the worst verdict among the
 * services.
 */
function judgeStack({ view, clock }: CallerManager, name: string, services: readonly Service[]): Verdict {
  const attempt = findOpenDeployment(view, name)?.attempt
  if (attempt?.state === 'running') return attempt
  const isWaiting = (service: Service) => service.waitsFor !== undefined && !service.isStopped
  if (attempt?.isHalted && services.some(isWaiting)) return attempt
  // The service that has made the deployment fail comes first, because its failure pauses the other services.
  const culprits = services.filter((service) => getName(service) === attempt?.cause?.serviceName)
  return pickWorst([...culprits, ...services].map((service) => judgeService(view, service, clock.nowMs())))
}

/** @throws {SwarmError} NotFound. */
export function readService(
  env: Env,
  manager: CallerManager,
  ref: string,
  anyRelease: boolean,
): ProgressReport {
  const service = findService(manager.view, ref)
  if (anyRelease) return describeReplicaProgress(env, manager, service.id, [service])
  const verdict = judgeService(manager.view, service, manager.clock.nowMs())
  return buildProgressReport(env, manager, service.id, verdict, [service])
}

/** Fails the report of a start if a migration of the started services has failed. */
export function withFailedMigration<T extends ProgressReport>({ view, clock }: CallerManager, report: T): T {
  const started = report.services.flatMap(({ serviceId }) => view.services.get(serviceId) ?? [])
  const verdict = judgeMigrations(view, started, clock.nowMs())
  return verdict.state === 'failed' ? { ...report, outcome: 'failed', cause: verdict.cause } : report
}

/** Reads a service together with the dependents and sidecars that its restart affects. @throws {SwarmError} NotFound. */
export function readRestart(env: Env, manager: CallerManager, ref: string): ProgressReport {
  const service = findService(manager.view, ref)
  const { view } = manager
  const restarted = listRestartedServices(view, [service])
  const sidecars = restarted.flatMap((owner) => listSidecars(view, owner)).filter(({ spec }) => !isJob(spec))
  const others = [...new Set([...restarted, ...sidecars])].filter(({ id }) => id !== service.id)
  return describeReplicaProgress(env, manager, service.id, [service, ...others])
}

/** Adds the last log lines of the failed task to a report's cause. Only a deployment's cause has them in the store. */
export async function addLog<T extends ProgressReport>(
  env: Env,
  { logs }: CallerManager,
  report: T,
): Promise<T> {
  return report.cause ? { ...report, cause: await withLastLines(env, logs, report.cause) } : report
}

/**
 * Limits the wait in `untilRouted`, because a node that has lost its session gets no network tables, and must still
 * respond.
 */
const routingTimeoutMs = 5000

/**
 * Delays a report of success until this node's published ports lead to the report's tasks. The kernel's rules lag
 * behind the store, so `skep start && curl` could otherwise be refused (e2e/deploy/first-request).
 */
export async function untilRouted(
  { env, backend }: RouteContext,
  { view }: CallerManager,
  report: Pick<ProgressReport, 'outcome' | 'services'> | undefined,
  reached: Stage = 'started',
): Promise<void> {
  if (report === undefined || (report.outcome !== 'converged' && reached === 'started')) return
  const isRouted = (task: Task) =>
    task.endpoint?.ports.some(isIngress) === true &&
    task.networks.some((network) => buildEndpointRow(task, network, view.nodes.get(task.nodeId))?.serving)
  const taskIds = report.services
    .flatMap(({ serviceId }) => view.tasks.by('service', serviceId).filter(isRouted))
    .map(({ id }) => id)
  await withDeadline(env, routingTimeoutMs, (deadline) => backend.network.untilRouted(taskIds, deadline))
}

const getName = ({ spec }: Service) => spec.Name

/** Reports whether the services' replicas serve, whichever release they run. Used after a start, restart or scaling. */
function describeReplicaProgress(
  env: Env,
  manager: CallerManager,
  name: string,
  services: readonly Service[],
): ProgressReport {
  const { view, clock } = manager
  const verdict = pickWorst(services.map((service) => judgeReplicas(view, service, clock.nowMs())))
  const progress = buildProgressReport(env, manager, name, verdict, services)
  if (verdict.state !== 'done' || progress.outcome === 'running') return progress
  // A start, a restart or a scaling only promises replicas that serve. So ignore other problems, such as a failed
  // backup.
  const started = services.filter(({ isStopped }) => !isStopped).map(getName)
  const problems = progress.problems.filter(
    (problem) =>
      getTraits(problem.kind).blocksTraffic && problem.services.some((other) => started.includes(other)),
  )
  return { ...progress, problems, outcome: problems.length === 0 ? 'converged' : 'troubled' }
}

/** @param judged the services that the verdict covers. */
function buildProgressReport(
  env: Env,
  manager: CallerManager,
  name: string,
  { state, cause, startedAtMs = -Infinity }: Verdict,
  shown: readonly Service[],
  judged = shown,
): ProgressReport {
  const facts = collectProblemFacts(env, manager, true)
  const { view, nowMs } = facts
  const { open, warnings } = findProblems(facts, getScope(view, name, shown))
  const progress = {
    outcome: toOutcome(state),
    ...(cause && { cause }),
    services: describeServices(env, facts, shown, true),
    problems: open,
    warnings: warnings.map(({ text }) => text),
  }
  if (state !== 'done') return progress
  const mayBeStarting = judged.some(({ id, spec }) => {
    const graceMs = monitorPeriodMs(spec.UpdateConfig) + slowStartMs
    const taskStartsMs = view.tasks.by('service', id).filter(runsAsDesired).map(statusTimeMs)
    return [startedAtMs, ...taskStartsMs].some((sinceMs) => nowMs < sinceMs + graceMs)
  })
  const names = judged.map(getName)
  // If the verdict needs no monitor period, it can be `done` while a service's own outcome is still `running`.
  const services = progress.services.map((service) => {
    const lagsBehind = service.outcome === 'running' && names.includes(service.serviceName)
    return lagsBehind ? { ...service, outcome: toOutcome(state) } : service
  })
  return { ...progress, services, ...conclude(progress, names, mayBeStarting) }
}

type Findings = Pick<ProgressReport, 'services' | 'problems'>

/**
 * Decides the outcome of services that have all become stable. Has no side effects.
 * @param watched the names of those services. `services` may also list other services of the stack.
 * @param mayBeStarting whether a slow start may still explain a problem.
 */
export function conclude(
  { services, problems }: Findings,
  watched: readonly string[],
  mayBeStarting: boolean,
): Pick<ProgressReport, 'outcome' | 'problems' | 'awaited'> {
  const byName = new Map(services.map((service) => [service.serviceName, service]))
  const isFailing = (name: string) => byName.get(name)?.state === 'failing'
  const temporary = problems.find((problem) => {
    if (getTraits(problem.kind).deployment === 'waits') return true
    // The leader needs a while to notice the end of a site's outage.
    return problem.kind === 'site' && problem.services.some(isFailing)
  })
  if (temporary !== undefined && mayBeStarting)
    return { outcome: 'running', problems, awaited: temporary.text }

  const sites = services.filter(({ state }) => state !== 'stopped').flatMap((service) => service.sites ?? [])
  if (sites.some(({ certificate }) => certificate === 'ordering')) return { outcome: 'running', problems }

  // The status keeps reporting a failure for a while. Ignore it if the verdict has seen the service stay up since.
  const hasRecovered = (name: string) => {
    const { outcome, cron } = byName.get(name) ?? {}
    return watched.includes(name) && cron === undefined && outcome !== 'failed'
  }
  const remaining = problems.filter((problem) => {
    const isOutdated = getTraits(problem.kind).deployment === 'judges' && problem.services.some(hasRecovered)
    return !isOutdated
  })
  const isTroubled = remaining.some(({ kind }) => getTraits(kind).deployment !== 'ignores')
  return { outcome: isTroubled ? 'troubled' : 'converged', problems: remaining }
}
