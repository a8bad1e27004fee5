import { tolerating, withMarkedLineBreaks, type DaemonClient } from '../../client/daemon-client.js'
import { readLines } from '../../client/multiplexed.js'
import { stages, type Stage } from '../../model/stacks/deployment.js'
import { call, open, checkReply } from '../../routes/call.js'
import { readTimeoutMs } from '../../deploy/tasks.js'
import type { DeployTimeout } from './timeout.js'
import { quietMs, type Report, type ServiceDisplay } from './progress.js'
import type { DeploymentProgress } from '../../routes/schema/progress.js'

type Api = Pick<DaemonClient, 'json' | 'open'>

export interface FollowTarget {
  /** The stack, or a single service. */
  readonly name: string
  /** Absent for a single service. */
  readonly deploymentId?: string
  readonly services: readonly string[]
  readonly isRollback?: boolean | undefined
  /** Set if the command only stops, starts, restarts or scales, so any release will do. Says what kind `name` is. */
  readonly replicasOf?: 'stack' | 'service'
  /** The stage at which to stop following. By default, the verdict. The deployment continues either way. */
  readonly until?: Stage | undefined
}

export interface Result {
  readonly followed: FollowTarget
  /** `troubled` if the services run, but a problem of theirs still needs a person. */
  readonly outcome: 'converged' | 'failed' | 'troubled' | 'late'
  /** The last report. Its own outcome is `running` if the command has not waited for the verdict. */
  readonly report: Report
  /** A line for each canary of this deployment. */
  readonly canaries: readonly string[]
}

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
  let hasNamedProblem = false
  let pendingCheck: NodeJS.Timeout | undefined
  // A daemon that stops may end its stream before the first line.
  let report: Report = { ...removed, outcome: 'running' }
  const isFarEnough = ({ reached }: Report) =>
    until !== 'watched' && reached !== undefined && stages.indexOf(reached) >= stages.indexOf(until)
  const isOver = () => report.outcome !== 'running' || isFarEnough(report)

  function show(): void {
    const { outcome, reached, cause, awaited } = report
    const isWatching = reached === 'serving' && until === 'watched' && !isRollback
    if (report.services.length > 0) display.update(services, report, isWatching ? 'Watching for crashes' : '')
    for (const { serviceName, state } of report.services) if (state === 'updating') updated.add(serviceName)
    if (outcome === 'running' && cause !== undefined) pendingCheck ??= setTimeout(namePendingCheck, quietMs)
    if (awaited !== undefined && !hasNamedProblem) {
      hasNamedProblem = true
      console.error(`! ${awaited}; waiting`)
    }
  }

  function namePendingCheck(): void {
    if (report.cause !== undefined)
      console.error(`! ${report.cause.serviceName}: ${report.cause.text}; waiting`)
  }

  async function receive(): Promise<Report> {
    for await (report of requestReports(api, followed, timeout)) {
      show()
      if (isFarEnough(report)) break
    }
    return report
  }

  try {
    do {
      const latest = await timeout.ask(() => tolerating([404], receive()))
      report = latest ?? removed
    } while (!isOver() && !timeout.isOver)
  } finally {
    clearTimeout(pendingCheck)
  }

  const canaries: string[] = []
  for (const { serviceName, canary } of report.services) {
    if (canary !== undefined && updated.has(serviceName)) canaries.push(`${serviceName}: canary ${canary}`)
  }
  return { followed, report, canaries, outcome: isOver() ? getOutcome(report) : 'late' }
}

function getOutcome({ outcome }: Report): Result['outcome'] {
  if (outcome === 'running') return 'converged'
  // A newer daemon may know more outcomes.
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
