import { tolerating, type DaemonClient } from '../../client/daemon-client.js'
import { argv, inline } from '../../model/shell.js'
import { slowStartMs } from '../../model/sites.js'
import type { DeploymentResponse, SwarmState } from '../../routes/schema/types.js'
import { call } from '../api/call.js'
import type { Output } from '../output.js'
import { sitesIn } from '../status/site-table.js'
import { problemLines, warningLine } from '../status/text.js'
import { listTasks, logTail } from './log-tail.js'
import { readTimeoutMs, type DeployTimeout } from './timeout.js'
import { awaitsCertificate, progressLines } from './progress.js'
import { ProgressView } from './progress-view.js'

type Api = Pick<DaemonClient, 'json' | 'open'>
type Status = Pick<SwarmState, 'services' | 'problems' | 'warnings'>
type Verdict = Pick<DeploymentResponse, 'state'> & Partial<DeploymentResponse>

export interface Followed {
  /** The stack, or a single service. */
  readonly name: string
  /** Absent for a single service. */
  readonly deploymentId?: string
  readonly services: readonly string[]
  /** IDs of the tasks that had started before. Their logs say nothing of this deployment. */
  readonly formerTasks?: ReadonlySet<string>
}

const noStatus: Status = { services: [], problems: [], warnings: [] }
/** A check often needs a moment to pass, which is not worth a line. */
const quietMs = 3000

/**
 * Prints the progress of a deployment until the swarm has a verdict. Then it waits for the first certificates, and
 * prints the URLs.
 * @returns `troubled` if the services run, but a problem of theirs still needs a person.
 * @throws {OutOfTime} if the swarm is still unreachable at the timeout.
 */
export async function follow(
  api: Api,
  followed: Followed,
  timeout: DeployTimeout,
  output: Output = process.stdout,
): Promise<'converged' | 'failed' | 'troubled' | 'late'> {
  const { name, services } = followed
  const view = new ProgressView(output)
  const warn = (text: string) => {
    view.keep()
    console.error(text)
  }
  let quietUntilMs: number | undefined
  let patientUntilMs: number | undefined
  let status = noStatus
  /** The verdicts of other services are from earlier deployments. */
  const updated = new Set<string>()
  for (let isLate = false; !isLate; isLate = timeout.isOver) {
    await timeout.pause()
    const { verdict, ...rest } = await timeout.ask(() => poll(api, followed), warn)
    status = rest
    view.show(progressLines(services, status.services))
    if (verdict.state === 'running' && verdict.cause !== undefined) {
      quietUntilMs ??= timeout.nowMs + quietMs
      if (timeout.nowMs >= quietUntilMs || timeout.isOver) {
        warn(`! ${verdict.cause.serviceName}: ${verdict.cause.text}; waiting`)
        quietUntilMs = Infinity
      }
    }
    const slow = verdict.state === 'done' && passingProblem(status)
    if (slow && patientUntilMs === undefined) {
      patientUntilMs = timeout.nowMs + slowStartMs
      warn(`! ${slow.text}; waiting`)
    }
    const isWaiting =
      (slow && timeout.nowMs < (patientUntilMs ?? 0)) || status.services.some(awaitsCertificate)
    for (const { serviceName, state } of status.services) if (state === 'updating') updated.add(serviceName)
    if (verdict.state === 'running' || (verdict.state === 'done' && isWaiting)) continue
    view.keep()
    for (const { serviceName, verdict: ofCanary } of status.services)
      if (ofCanary !== undefined && updated.has(serviceName))
        output.write(`${serviceName}: canary ${ofCanary}\n`)
    if (verdict.state !== 'done') {
      for (const line of await timeout.ask(() => failureLines(api, followed, verdict))) console.error(line)
      return 'failed'
    }
    // The leader tries the sites only for the verdict on a stack.
    if (followed.deploymentId !== undefined) showUrls(status, output)
    const isPruned = showPruned(verdict, output)
    const conclusion = conclude(followed, status)
    return isPruned ? conclusion : 'troubled'
  }
  for (const { serviceName, reason } of status.services)
    if (reason !== '') warn(`! ${serviceName}: ${reason}`)
  warn(`${name} has not converged in time; see ${inline(argv('skep status', name))}`)
  return 'late'
}

async function failureLines(
  api: Api,
  { name, formerTasks }: Followed,
  { state, cause, rollbackTo }: Verdict,
): Promise<readonly string[]> {
  if (cause === undefined) return [`! ${name} was deployed again or removed during this deployment`]
  const { kind, serviceName, text } = cause
  const title = `! ${serviceName}: ${text}`
  if (state === 'superseded') return [title]
  const tasks = (await tolerating([404], listTasks(api, { service: [serviceName] }))) ?? []
  const own = tasks.filter(({ ID }) => formerTasks?.has(ID) !== true)
  const lines = [title, ...(await logTail(api, serviceName, own))]
  if (kind === 'exiting')
    lines.push(
      `${serviceName}: if this service is meant to end, declare that in one of two ways:`,
      '  Remove its `restart`, its ports and its routes, and let no service wait for it to be healthy.',
      `  Give it \`deploy: { mode: replicated-job }\`, and run 'docker service rm ${serviceName}' before you deploy again.`,
    )
  if (kind === 'image-denied')
    lines.push(
      `${serviceName}: the registry refuses its node. If the image is private, run 'docker login', and deploy with --with-registry-auth`,
    )
  if (kind === 'half-initialized') lines.push(`For the ways out, run ${inline(argv('skep status', name))}`)
  else if (rollbackTo !== undefined)
    lines.push(`To go back, run ${inline(argv('skep history', name, { '--rollback': String(rollbackTo) }))}`)
  return lines
}

/** Finds a problem that may end soon: a task that does not listen yet, or an outage whose end the leader must notice. */
function passingProblem({ services, problems }: Status) {
  const isFailing = (name: string) =>
    services.some((one) => one.serviceName === name && one.state === 'failing')
  return problems.find(
    (one) => one.kind === 'not-listening' || (one.kind === 'site' && one.services.some(isFailing)),
  )
}

function showUrls({ services }: Status, output: Output): void {
  for (const { serviceName, url, tasks, cause, certificate } of sitesIn(services))
    if (tasks > 0 && cause !== 'no-proxy' && ['valid', 'off'].includes(certificate))
      output.write(`${serviceName} is at ${url}\n`)
}

/** @returns whether all objects are gone. */
function showPruned({ pruned = [] }: Verdict, output: Output): boolean {
  for (const { kind, name, obstacle } of pruned) {
    if (obstacle === undefined) output.write(`${name} is removed\n`)
    else console.error(`! ${kind} ${name} stays: ${obstacle}`)
  }
  return pruned.every(({ obstacle }) => obstacle === undefined)
}

/** Prints the problems that remain after all services have become stable. */
function conclude(
  { name, services: watched }: Followed,
  { services, problems, warnings }: Status,
): 'converged' | 'troubled' {
  for (const warning of warnings) console.error(warningLine(warning))
  // The deployment has just seen these services stay up, while the status remembers a failure for a while.
  const isWatched = (service: string) =>
    watched.includes(service) &&
    services.some(({ serviceName, cron }) => serviceName === service && cron === undefined)
  const left = problems.filter(
    ({ kind, services: names }) =>
      !['service', 'deploying', 'deployment'].includes(kind) || !names.some(isWatched),
  )
  // No deployment can repair a bucket or bring back lost writes, so these problems are only shown.
  if (left.every(({ kind }) => ['backup', 'failover', 'no-failover'].includes(kind))) {
    for (const problem of left) console.error(warningLine(problem))
    return 'converged'
  }
  console.error([...problemLines(left), '', `${name} is deployed, but needs attention`].join('\n'))
  return 'troubled'
}

/** Reads the verdict first, so that the status is never older. */
async function poll(api: Api, { name, deploymentId: id }: Followed): Promise<Status & { verdict: Verdict }> {
  const signal = AbortSignal.timeout(readTimeoutMs)
  const stored =
    id === undefined
      ? undefined
      : await tolerating([404], call(api, 'GET /skep/v1/deployments/{id}', { id, signal }))
  const status = await statusOf(api, name)
  return {
    ...status,
    verdict: (id === undefined ? status.services[0]?.outcome : stored) ?? { state: 'superseded' },
  }
}

async function statusOf(api: Pick<DaemonClient, 'json'>, name: string): Promise<Status> {
  const signal = AbortSignal.timeout(readTimeoutMs)
  const state = await tolerating([404], call(api, 'GET /skep/v1/status', { query: { name }, signal }))
  if (state === undefined) return noStatus
  // Without a leader, the response holds only the manager's last known state, which may be stale.
  if (!state.hasLeader) throw new Error('the swarm has no leader')
  return state
}
