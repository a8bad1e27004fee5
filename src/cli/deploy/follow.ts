// Waits for a deployment to finish, and passes its progress to the display. The swarm's leader decides the outcome: the
// CLI only reads reports, so the deployment continues if the CLI is interrupted.
import { tolerating, withMarkedLineBreaks, type DaemonClient } from '../../client/daemon-client.js'
import { readLines } from '../../client/multiplexed.js'
import { stages, type Stage } from '../../model/stacks/deployment.js'
import { call, open, checkReply } from '../../routes/call.js'
import { readTimeoutMs } from '../../deploy/tasks.js'
import type { DeployTimeout } from './timeout.js'
import { quietMs, type Report, type ServiceDisplay } from './progress.js'
import type { DeploymentProgress } from '../../routes/schema/progress.js'

type Api = Pick<DaemonClient, 'json' | 'open'>

/** The deployment or service whose progress a command waits for. */
export interface FollowTarget {
  /** The name of the stack, or of a single service. */
  readonly name: string
  /** Absent for a single service. */
  readonly deploymentId?: string
  readonly services: readonly string[]
  readonly isRollback?: boolean | undefined
  /**
   * Set if the command only stops, starts, restarts or scales. It then waits for the replicas, whichever version they
   * run. The value says whether `name` is a stack or a service.
   */
  readonly replicasOf?: 'stack' | 'service'
  /** The stage at which to stop following. The default is the last one. The deployment itself continues. */
  readonly until?: Stage | undefined
}

export interface Result {
  readonly followed: FollowTarget
  /** `troubled`: the services run, but have a problem that needs attention. `late`: the command timed out. */
  readonly outcome: 'converged' | 'failed' | 'troubled' | 'late'
  /** The last report. Its `outcome` is still `running` if the command stopped following early. */
  readonly report: Report
  /** A line with the result of each canary update in this deployment. */
  readonly canaries: readonly string[]
}

/** The report for a stack or service that no longer exists. Other reports use its empty lists as defaults. */
const removed: Report = { outcome: 'failed', services: [], problems: [], warnings: [] }
/** How long one request waits. Even a stream has a limit, because a connection to a dead host reports no error. */
const waitSeconds = { stream: 10, blocking: 1 }

/**
 * Shows the progress of a deployment until the swarm has an outcome.
 * @throws {OutOfTime} if the swarm is still unreachable at the timeout.
 */
export async function follow(
  api: Api,
  followed: FollowTarget,
  timeout: DeployTimeout,
  display: ServiceDisplay,
): Promise<Result> {
  const { services, isRollback, until = 'watched' } = followed
  /** The services that this deployment has updated. Others may show the canary result of an earlier deployment. */
  const updated = new Set<string>()
  let hasPrintedProblem = false
  let waitReasonTimer: NodeJS.Timeout | undefined
  // Start with an empty report, because a daemon that is shutting down may end its stream before the first line.
  let report: Report = { ...removed, outcome: 'running' }
  function canStopEarly({ reached }: Report): boolean {
    // The last stage ends with an outcome, so only an earlier stage lets the command stop early.
    if (until === 'watched' || reached === undefined) return false
    return stages.indexOf(reached) >= stages.indexOf(until)
  }
  const isOver = () => report.outcome !== 'running' || canStopEarly(report)

  function show(): void {
    const { outcome, reached, cause, awaited: blockingProblem } = report
    const isWatching = reached === 'serving' && until === 'watched' && !isRollback
    if (report.services.length > 0) display.update(services, report, isWatching ? 'Watching for crashes' : '')
    for (const { serviceName, state } of report.services) if (state === 'updating') updated.add(serviceName)
    if (outcome === 'running' && cause !== undefined) waitReasonTimer ??= setTimeout(printWaitReason, quietMs)
    if (blockingProblem !== undefined && !hasPrintedProblem) {
      hasPrintedProblem = true
      console.error(`! ${blockingProblem}; waiting`)
    }
  }

  function printWaitReason(): void {
    if (report.cause !== undefined)
      console.error(`! ${report.cause.serviceName}: ${report.cause.text}; waiting`)
  }

  async function receive(): Promise<Report> {
    for await (const next of requestReports(api, followed, timeout)) {
      report = next
      show()
      if (canStopEarly(report)) break
    }
    return report
  }

  try {
    do {
      const latest = await timeout.ask(() => tolerating([404], receive()))
      report = latest ?? removed
    } while (!isOver() && !timeout.isOver)
  } finally {
    clearTimeout(waitReasonTimer)
  }

  const canaries: string[] = []
  for (const { serviceName, canary } of report.services) {
    if (canary !== undefined && updated.has(serviceName)) canaries.push(`${serviceName}: canary ${canary}`)
  }
  return { followed, report, canaries, outcome: isOver() ? getOutcome(report) : 'late' }
}

function getOutcome({ outcome }: Report): Result['outcome'] {
  // The command stopped early, at the stage that the user asked for.
  if (outcome === 'running') return 'converged'
  // Unknown outcomes, which a newer daemon may send, count as failures.
  return outcome === 'converged' || outcome === 'troubled' ? outcome : 'failed'
}

/** Sends one request. Yields a report for each step of a deployment, or a single report if there is no deployment. */
async function* requestReports(
  api: Api,
  { name: id, deploymentId, replicasOf }: FollowTarget,
  { leftSeconds }: DeployTimeout,
): AsyncGenerator<Report> {
  const timeoutSeconds = Math.min(
    leftSeconds,
    waitSeconds[deploymentId === undefined ? 'blocking' : 'stream'],
  )
  const signal = AbortSignal.timeout(timeoutSeconds * 1000 + readTimeoutMs)
  if (deploymentId === undefined) {
    const query = { wait: true, timeoutSeconds, anyRelease: replicasOf !== undefined }
    yield await call(api, `GET /skep/v1/${replicasOf ?? 'service'}s/{id}`, { id, query, signal })
    return
  }
  const { body } = await open(api, 'GET /skep/v1/deployments/{id}/progress', {
    id: deploymentId,
    query: { timeoutSeconds },
    signal,
  })
  for await (const line of readLines(body)) {
    const json = withMarkedLineBreaks<unknown>(JSON.parse(line.toString()))
    yield toReport(checkReply('GET /skep/v1/deployments/{id}/progress', json))
  }
}

function toReport({ stack, ...deployment }: DeploymentProgress): Report {
  const { status } = deployment
  // Unless the deployment has failed, the stack's outcome is more precise: it may still wait, or need attention.
  const hasFailed = status !== 'running' && status !== 'converged'
  const outcome = hasFailed ? 'failed' : (stack?.outcome ?? status)
  return { ...removed, ...stack, ...deployment, outcome }
}
