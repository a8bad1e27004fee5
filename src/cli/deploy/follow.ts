import { tolerating, type DaemonClient } from '../../client/daemon-client.js'
import { argv, inline } from '../../model/shell.js'
import type { SwarmState } from '../../routes/schema/types.js'
import { call } from '../api/call.js'
import type { Output } from '../output.js'
import { sitesIn } from '../status/site-table.js'
import { problemLines, warningLine } from '../status/text.js'
import { listTasks, logTail } from './log-tail.js'
import { diagnose } from './task-failures.js'
import { readTimeoutMs, type DeployTimeout } from './timeout.js'
import { awaitsCertificate, DeployProgress, type Expected, type Outcome } from './progress.js'
import { ProgressView } from './progress-view.js'
import { slowStartMs, trySites } from './try-sites.js'

type Status = Pick<SwarmState, 'services' | 'problems' | 'warnings'>

/**
 * Prints the progress of a deployment's services until all are stable or one has failed. Then it waits for
 * their first certificates, and prints the URLs that a request has reached.
 * @param name the stack, or a single service.
 * @returns `troubled` if the services run, but a problem of theirs still needs a person.
 * @throws {OutOfTime} if the swarm is still unreachable at the timeout.
 */
export async function follow(
  api: Pick<DaemonClient, 'json' | 'open'>,
  name: string,
  expected: readonly Expected[],
  timeout: DeployTimeout,
  output: Output = process.stdout,
): Promise<Outcome | 'troubled' | 'late'> {
  const progress = new DeployProgress(expected)
  const view = new ProgressView(output)
  const warn = (text: string) => {
    view.keep()
    console.error(text)
  }
  /** Returns a service's tasks since the deployment, and what their ends say. */
  const examine = async (service: string) => {
    const own = expected.find((one) => one.name === service)
    const read = () => tolerating([404], listTasks(api, { service: [service] }))
    const tasks = ((await timeout.ask(read, warn)) ?? []).filter(
      ({ ID }) => own?.formerTasks?.has(ID) !== true,
    )
    return { tasks, diagnosis: own && diagnose(own, tasks) }
  }
  let patientUntilMs: number | undefined
  let status: Status
  /** The verdicts of other services are from earlier deployments. */
  const updated = new Set<string>()
  do {
    await timeout.pause()
    status = await timeout.ask(() => statusOf(api, name), warn)
    const restarting = status.services.flatMap((one) =>
      one.stability === 'restarting' ? one.serviceName : [],
    )
    const hopeless = []
    for (const service of restarting)
      if ((await examine(service)).diagnosis?.isFinal === true) hopeless.push(service)
    const { lines, outcome, failed } = progress.step(status.services, timeout.nowMs, hopeless)
    view.show(lines)
    const slow = outcome === 'converged' && status.problems.find(({ kind }) => kind === 'not-listening')
    if (slow && patientUntilMs === undefined) {
      patientUntilMs = timeout.nowMs + slowStartMs
      warn(`! ${slow.text}; waiting`)
    }
    const isWaiting =
      (slow && timeout.nowMs < (patientUntilMs ?? 0)) || status.services.some(awaitsCertificate)
    const isOver = outcome === 'failed' || (outcome === 'converged' && !isWaiting)
    if (isOver) view.keep()
    for (const { serviceName, state, verdict } of status.services) {
      if (state === 'updating') updated.add(serviceName)
      if (isOver && verdict !== undefined && updated.has(serviceName))
        output.write(`${serviceName}: canary ${verdict}\n`)
    }
    for (const service of failed) {
      // An update can fail although no task has ended, so the logs may not show the cause.
      const { state, reason } = status.services.find(({ serviceName }) => serviceName === service) ?? {}
      if (state === 'paused' || state === 'rolled-back') console.error(`! ${service}: ${reason}`)
      const { tasks, diagnosis } = await examine(service)
      for (const line of await logTail(api, service, tasks)) console.error(line)
      if (diagnosis !== undefined) console.error(diagnosis.advice)
    }
    if (outcome === 'failed') return outcome
    if (isOver) {
      const isServed = await trySites(api, sitesIn(status.services), timeout, output)
      const conclusion = conclude(name, expected, status)
      return isServed ? conclusion : 'failed'
    }
  } while (!timeout.isOver)
  for (const { serviceName, reason } of status.services)
    if (reason !== '') warn(`! ${serviceName}: ${reason}`)
  warn(`${name} has not converged in time; see ${inline(argv('skep status', name))}`)
  return 'late'
}

/** Prints the problems that remain after all services have become stable. */
function conclude(
  name: string,
  expected: readonly Expected[],
  { services, problems, warnings }: Status,
): 'converged' | 'troubled' {
  for (const warning of warnings) console.error(warningLine(warning))
  // The deployment has just seen these services stay up, while the status remembers a failure for a while.
  const isWatched = (service: string) =>
    expected.some((one) => one.name === service) &&
    services.some(({ serviceName, cron }) => serviceName === service && cron === undefined)
  const left = problems.filter(({ kind, services: names }) => kind !== 'service' || !names.some(isWatched))
  // No deployment can repair a bucket or bring back lost writes, so these problems are only shown.
  if (left.every(({ kind }) => kind === 'backup' || kind === 'failover')) {
    for (const problem of left) console.error(warningLine(problem))
    return 'converged'
  }
  console.error([...problemLines(left), '', `${name} is deployed, but needs attention`].join('\n'))
  return 'troubled'
}

async function statusOf(api: Pick<DaemonClient, 'json'>, name: string): Promise<Status> {
  const signal = AbortSignal.timeout(readTimeoutMs)
  const state = await tolerating([404], call(api, 'GET /skep/v1/status', { query: { name }, signal }))
  if (state === undefined) return { services: [], problems: [], warnings: [] }
  // Without a leader, the response holds only the manager's last known state, which may be stale.
  if (!state.hasLeader) throw new Error('the swarm has no leader')
  return state
}
