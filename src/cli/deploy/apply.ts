// The second half of `skep deploy` and `skep rollback`: asks the swarm for a plan (a dry run), prints it, stores the
// new stack in one transaction, and waits for the result.
import { randomUUID } from 'node:crypto'
import { hostname, userInfo } from 'node:os'
import type { DeploymentResponse, DeployPlan } from '../../routes/schema/types.js'
import { call } from '../../routes/call.js'
import type { Stack } from '../../compose/stack/stack.js'
import type { Stage } from '../../model/stacks/deployment.js'
import { parseDurationMs } from '../../model/text/duration.js'
import type { StackCopyTerms } from '../../model/objects.js'
import { errorText, notFound } from '../../model/errors.js'
import { fitsIntoUrl } from '../../model/filters.js'
import { argv, quoteCommand } from '../../model/text/shell.js'
import { DaemonError, type DaemonClient } from '../../client/daemon-client.js'
import { copyQuery, type Remarks } from '../../deploy/draft.js'
import { readTimeoutMs } from '../../deploy/tasks.js'
import { confirm } from '../ask.js'
import { env } from '../env.js'
import type { Output } from '../output.js'
import { printEnding } from './ending.js'
import { follow, type FollowTarget, type Result } from './follow.js'
import { joinProgress, withVerdict } from './outcome.js'
import { ServiceDisplay } from './progress.js'
import { type DeployTimeout, isInterruption, startDeadline, OutOfTime } from './timeout.js'
import { buildRegistryHeaders } from './registry-headers.js'
import { shortenPlan, hasChanges, planText } from './text.js'
import { newNotes } from '../../compose/service-note.js'
import type { Deployments } from './history.js'
import { setFailure, setOutcome } from '../outcome.js'

/**
 * How many times to try applying a deployment plan. If the swarm is reachable but every attempt fails with a server
 * error, the error is treated as permanent.
 */
const attempts = 3

/** The default of `--timeout`. */
export const defaultTimeout = '10m'

export interface ApplyOptions extends Remarks {
  readonly dryRun: boolean
  readonly prune: boolean
  readonly withRegistryAuth: boolean
  readonly detach: boolean
  /** Set if the stack becomes a copy between the first plan and the deployment. */
  readonly asCopy?: StackCopyTerms
  /** Whether to ask for confirmation if scaling up makes several replicas write to the same files. */
  readonly asks?: boolean
  /** The stage of the deployment at which to stop waiting. See `FollowTarget.until`. */
  readonly until?: Stage | undefined
  /** A duration in Go's syntax, such as `10m`. */
  readonly timeout: string
  readonly format: 'text' | 'json'
}

/**
 * The exit codes of a deployment. `late`: the command timed out. `troubled`: the services run, but need attention.
 * `changes`: a dry run has found changes. Code 1 means that the deployment was refused and changed nothing.
 */
export const exitCodes = { converged: 0, failed: 2, late: 3, troubled: 4, changes: 10 } as const
/** Requests need a timeout, because a connection to a dead host reports no error. */
const responseTimeoutMs = 120_000

type Stored = Pick<DeploymentResponse, 'deploymentId'>

/** The requests that plan and begin one deployment. */
export interface StackCalls {
  readonly services: Stack['services']
  readonly isRollback?: boolean
  readonly plan: () => Promise<DeployPlan>
  /** `basis` comes from the plan. It identifies the state of the stack that the plan was computed for. */
  readonly apply: (
    query: { readonly basis: string; readonly author: string },
    headers: Readonly<Record<string, string>>,
  ) => Promise<Stored>
}

/** Returns the requests that deploy the specs in `json` as the stack `id`. */
export function specCalls(
  api: DaemonClient,
  id: string,
  json: Omit<Stack, 'unused'>,
  { prune, leaveData = [], asCopy }: Pick<ApplyOptions, 'prune' | 'leaveData' | 'asCopy'>,
  message: string | undefined,
): StackCalls {
  // Older daemons take the list only in the URL.
  const isShort = fitsIntoUrl(leaveData)
  const query = { prune, leaveData: isShort ? leaveData : [], message }
  const body = isShort ? json : { ...json, leaveData }
  const request = () => ({ id, query, json: body, signal: AbortSignal.timeout(responseTimeoutMs) })
  return {
    services: json.services,
    plan: () =>
      call(api, 'POST /skep/v1/stacks/{id}/specs/plan', {
        ...request(),
        query: { ...query, ...copyQuery(asCopy) },
      }),
    apply: (more, headers) =>
      call(api, 'POST /skep/v1/stacks/{id}/specs', {
        ...request(),
        query: { ...query, ...more },
        headers,
      }),
  }
}

/** Returns the requests that roll the stack `id` back from one deployment to an earlier one. */
export function rollbackCalls(
  api: DaemonClient,
  id: string,
  { from, to }: Readonly<Record<'from' | 'to', Deployments[number]>>,
  allowed: { readonly leaveData: readonly string[] | undefined; readonly restoreSecrets: true | undefined },
): StackCalls {
  const query = { from: from.deploymentId, to: to.deploymentId, ...allowed }
  const request = () => ({ id, query, signal: AbortSignal.timeout(responseTimeoutMs) })
  return {
    services: to.stack.services,
    isRollback: true,
    plan: () => call(api, 'POST /skep/v1/stacks/{id}/rollback/plan', request()),
    apply: (more, headers) =>
      call(api, 'POST /skep/v1/stacks/{id}/rollback', {
        ...request(),
        query: { ...query, ...more },
        headers,
      }),
  }
}

/**
 * Prints the plan of a deployment, applies it, and waits until all services have converged.
 * @returns the exit code.
 */
export async function applyStack(
  api: DaemonClient,
  name: string,
  calls: StackCalls,
  options: Omit<ApplyOptions, 'prune'>,
): Promise<number> {
  const timeoutMs = parseDurationMs(options.timeout)

  const { notes = [], warnings = [], shipped } = options
  const response = await calls.plan()
  const plan = {
    ...response,
    volumeNotes: [...newNotes(notes, response.changes), ...response.volumeNotes],
    warnings: [...warnings, ...response.warnings],
  }
  const text = planText(options.dryRun ? plan : shortenPlan(plan, calls.services), shipped)
  if (text !== '') console.log(text)
  if (options.dryRun) {
    setOutcome(plan)
    return hasChanges(plan) ? exitCodes.changes : 0
  }
  if (options.asks && plan.effects.some(({ sharedData }) => sharedData.length > 0))
    await confirm('Scale anyway?')

  const headers = {
    ...(options.withRegistryAuth && (await buildRegistryHeaders(calls.services))),
    'Idempotency-Key': randomUUID(),
  }
  const apply = () => calls.apply({ basis: plan.basis, author: `${userName()}@${hostname()}` }, headers)
  const timeout = startDeadline(timeoutMs)
  const hasSites = calls.services.some(({ Labels }) => Labels?.['skep.http'] !== undefined)
  const countsVisitors = hasSites && hasChanges(plan) && !options.detach && options.until === undefined
  const firstCount = countsVisitors ? countVisitors(api, { name }) : undefined

  let stored: Stored | undefined
  try {
    stored = await commit({ plan: calls.plan, apply }, plan, timeout)
    setOutcome(stored)
    if (options.detach) return 0
    const { deploymentId } = stored
    const services = calls.services.map(({ Name = '' }) => Name)
    const followed = { name, deploymentId, services, isRollback: calls.isRollback, until: options.until }
    const result = await followUntilInterrupted(api, followed, timeout)
    if (result.report.status !== undefined) setOutcome(withVerdict(stored, result.report))
    else if (result.outcome === 'failed') setFailure(notFound('deployment', deploymentId))

    const since = (await firstCount)?.until
    const visitors = since === undefined ? undefined : await countVisitors(api, { name, since })
    printEnding(result, { elapsedMs: performance.now(), visitors })
    return exitCodes[result.outcome]
  } catch (error) {
    // A thrown error means exit code 1, "nothing has changed". So rethrow only if the stack was not stored.
    if (stored === undefined && !(error instanceof OutOfTime)) throw error
    const fate = stored === undefined ? 'may have been stored' : 'was stored'
    const text = `stack ${name} ${fate}, but its state is unknown: ${errorText(error)}`
    console.error(text)
    setFailure(error, text)
    return exitCodes.late
  }
}

/** Shows a deployment's progress. After Ctrl+C, it says that the deployment continues, and lets the signal end `skep`. */
async function followUntilInterrupted(
  api: DaemonClient,
  followed: FollowTarget,
  timeout: DeployTimeout,
): Promise<Result> {
  const display = new ServiceDisplay(env, process.stdout, followed.services)
  const leave = () => {
    display.close()
    console.error(
      `! The deployment goes on. To follow it, run ${quoteCommand(argv('skep status', followed.name))}`,
    )
    process.kill(process.pid, 'SIGINT')
  }
  process.once('SIGINT', leave)
  try {
    return await follow(api, followed, timeout, display)
  } finally {
    process.off('SIGINT', leave)
    display.close()
  }
}

/**
 * Waits until a service that has just been changed runs with its new spec.
 * @returns the exit code, as that of `applyStack`.
 */
export async function followService(
  api: DaemonClient,
  name: string,
  { timeout, format }: Pick<ApplyOptions, 'timeout' | 'format'>,
): Promise<number> {
  const deadline = startDeadline(parseDurationMs(timeout))
  const output = format === 'json' ? process.stderr : process.stdout
  return getExitCode(await followAll(api, [{ name, services: [name] }], deadline, output))
}

/**
 * Waits for stacks and services after a stop, a start, a restart or a scaling. Their progress is the command's outcome.
 * @param changed the stacks and services to wait for. A plain string is the name of a service.
 * @returns the first exit code that is not 0, as those of `applyStack`.
 */
export async function followReplicas(
  api: DaemonClient,
  changed: readonly (FollowTarget | string)[],
): Promise<number> {
  const deadline = startDeadline(parseDurationMs(defaultTimeout))
  const subjects = changed.map((service): FollowTarget =>
    typeof service === 'string' ? { name: service, services: [service], replicasOf: 'service' } : service,
  )
  const results = await followAll(api, subjects, deadline, process.stdout)
  setOutcome(joinProgress(results.map(({ report }) => report)))
  return getExitCode(results)
}

async function followAll(
  api: DaemonClient,
  subjects: readonly FollowTarget[],
  deadline: DeployTimeout,
  stdout: Output,
): Promise<readonly Result[]> {
  const serviceNames = subjects.flatMap(({ services }) => services)
  const display = new ServiceDisplay(env, stdout, serviceNames)
  const results: Result[] = []
  try {
    for (const followed of subjects) results.push(await follow(api, followed, deadline, display))
  } finally {
    display.close()
  }
  for (const result of results)
    printEnding(result, { elapsedMs: performance.now() }, { stdout, stderr: process.stderr })
  return results
}

function getExitCode(results: readonly Result[]): number {
  return results.map(({ outcome }) => exitCodes[outcome]).find((code) => code !== 0) ?? 0
}

/**
 * Fetches the request counts of a stack from Skep's reverse proxies, so that the summary can say whether requests
 * failed during the deployment. Returns undefined if there are no counts, as for a new stack.
 */
function countVisitors(api: DaemonClient, query: { readonly name: string; readonly since?: string }) {
  const signal = AbortSignal.timeout(readTimeoutMs)
  return call(api, 'GET /skep/v1/visitors', { query, signal }).catch(() => undefined)
}

/** Returns the current user's name, with a fallback, because CI containers often run as a UID that has no name. */
function userName(): string {
  try {
    return userInfo().username
  } catch {
    return String(process.getuid?.() ?? '')
  }
}

/**
 * Applies a plan, and repeats the request if its response is lost. The request's `Idempotency-Key` makes that safe.
 * @throws {OutOfTime} if it stays unknown whether the stack was stored. After any other error, nothing has changed.
 */
export async function commit(
  calls: Pick<StackCalls, 'plan'> & { readonly apply: () => Promise<Stored> },
  { basis }: Pick<DeployPlan, 'basis'>,
  timeout: DeployTimeout,
): Promise<Stored> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await calls.apply()
    } catch (error) {
      if (!isInterruption(error)) throw error
      console.error(`! ${errorText(error)}; checking whether the stack was stored`)
      const newPlan = await timeout.ask(calls.plan).catch(undefinedIfRefused)
      if (attempt < attempts) continue
      // A plan's `basis` identifies the state of the stack. If it is unchanged, none of the attempts was applied.
      if (newPlan?.basis === basis) throw error
      throw new OutOfTime(errorText(error), { cause: error })
    }
  }
}

function undefinedIfRefused(error: unknown): undefined {
  if (error instanceof DaemonError) return undefined
  throw error
}
