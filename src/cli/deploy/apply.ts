import { hostname, userInfo } from 'node:os'
import { setTimeout as wait } from 'node:timers/promises'
import type { DeployPlan } from '../../routes/schema/types.js'
import { call } from '../api/call.js'
import type { Stack } from '../../compose/stack/stack.js'
import { parseDurationMs } from '../../model/duration.js'
import { errorText } from '../../model/errors.js'
import { argv, inline } from '../../model/shell.js'
import { DaemonError, type DaemonClient } from '../../client/daemon-client.js'
import type { ShippedPaths } from '../change-text.js'
import { follow } from './follow.js'
import { DeployTimeout, isInterruption, OutOfTime } from './timeout.js'
import { registryHeaders } from './registry-headers.js'
import { sideEffects, tasksOfStack } from './side-effects.js'
import { startedTaskIds } from './log-tail.js'
import { hasChanges, newNotes, planText } from './text.js'
import type { ServiceNote } from '../../compose/service-note.js'

/**
 * How many times to try applying a deployment plan. If the swarm is reachable but every attempt fails with a server
 * error, the error is treated as permanent.
 */
const attempts = 3

/** The default of `--timeout`. */
export const defaultTimeout = '10m'

/** The results of preparing a stack. */
export interface Remarks {
  /** Explanations of mounts and placement, each as `SERVICE: text`. The plan shows those that are new. */
  readonly notes?: readonly ServiceNote[]
  /** Risks, which every plan shows while they last. */
  readonly warnings?: readonly string[]
  readonly shipped?: ShippedPaths
  /**
   * The newer images that are not deployed. They are printed with the plan, and again at the end. `needsChoice` is true
   * if the user probably expects the newer image, and makes the exit code 4.
   */
  readonly withheld?: readonly { readonly text: string; readonly needsChoice: boolean }[]
  /** The mounts whose data the services may stop using. */
  readonly leaveData?: readonly string[] | undefined
}

export interface ApplyOptions extends Remarks {
  readonly dryRun: boolean
  readonly prune: boolean
  readonly withRegistryAuth: boolean
  readonly detach: boolean
  /** A duration in Go's syntax, such as `10m`. */
  readonly timeout: string
  readonly format: 'text' | 'json'
}

const exitCodes = { converged: 0, failed: 2, late: 3, troubled: 4, changes: 10 } as const
/** Requests need a timeout, because a connection to a dead host reports no error. */
const responseTimeoutMs = 120_000
const clock = { nowMs: () => performance.now(), sleep: (ms: number) => wait(ms) }

/**
 * Prints the plan of a deployment, applies it, and waits until all services have converged.
 * @returns the exit code.
 */
export async function applyStack(
  api: DaemonClient,
  name: string,
  stack: Omit<Stack, 'unused'>,
  options: ApplyOptions,
): Promise<number> {
  const timeoutMs = parseDurationMs(options.timeout)

  const { notes = [], warnings = [], shipped, withheld = [], leaveData = [] } = options
  const query = stackQuery(options.prune, leaveData)
  const request = () => ({ id: name, query, json: stack, signal: AbortSignal.timeout(responseTimeoutMs) })
  const makePlan = () => call(api, 'POST /skep/v1/stacks/{id}/plan', request())
  const response = await makePlan()
  const plan = {
    ...response,
    volumeNotes: [...newNotes(notes, response.changes), ...response.volumeNotes],
    warnings: [...warnings, ...response.warnings, ...withheld.map(({ text }) => text)],
  }
  console.log(
    options.dryRun && options.format === 'json'
      ? JSON.stringify(plan, undefined, 2)
      : planText(plan, shipped),
  )
  if (options.dryRun) return hasChanges(plan) ? exitCodes.changes : 0

  const headers = options.withRegistryAuth ? await registryHeaders(stack.services) : {}
  const author = `${userName()}@${hostname()}`
  const apply = (basis: string) =>
    call(api, 'POST /skep/v1/stacks/{id}', { ...request(), query: { ...query, basis, author }, headers })
  const timeout = new DeployTimeout(clock, timeoutMs)
  const tasks = await timeout.ask(() => tasksOfStack(api, name))
  const isWithholding = withheld.some(({ needsChoice }) => needsChoice)
  let stored: Stored | undefined
  try {
    stored = await commit({ plan: makePlan, apply }, plan, timeout)
    if (stored === undefined) {
      console.error(
        `stack ${name} has changed, but is not as planned; ${inline(argv('skep history', name))} shows what happened`,
      )
      return exitCodes.failed
    }
    const { deploymentId } = stored
    const isEmpty = deploymentId === undefined && stack.services.length === 0
    if (options.detach || isEmpty) return isWithholding ? exitCodes.troubled : 0
    if (deploymentId === undefined) throw new Error('the daemon has named no deployment')
    const services = stack.services.map(({ Name = '' }) => Name)
    const outcome = await follow(
      api,
      { name, deploymentId, services, formerTasks: startedTaskIds(tasks) },
      timeout,
    )
    for (const { text } of withheld) console.log(`! ${text}`)
    const effects = await timeout.ask(() => sideEffects(api, name, tasks, outcome === 'failed'))
    for (const line of effects.notes) console.log(line)
    for (const line of effects.warnings) console.error(line)
    return exitCodes[isWithholding && outcome === 'converged' ? 'troubled' : outcome]
  } catch (error) {
    // A thrown error means exit code 1, "nothing has changed". So rethrow only if the stack was not stored.
    if (stored === undefined && !(error instanceof OutOfTime)) throw error
    const fate = stored === undefined ? 'may have been stored' : 'was stored'
    console.error(`stack ${name} ${fate}, but its state is unknown: ${errorText(error)}`)
    return exitCodes.late
  }
}

/** Returns the query that a plan and its deployment share. */
export function stackQuery(prune: boolean, leaveData: readonly string[]) {
  return { prune, leaveData: leaveData.join('\n') }
}

/**
 * Waits until a service that has just been changed runs with its new spec.
 * @returns the exit code, as that of `applyStack`.
 */
export async function followService(
  api: DaemonClient,
  id: string,
  { timeout, format }: Pick<ApplyOptions, 'timeout' | 'format'>,
): Promise<number> {
  const deadline = new DeployTimeout(clock, parseDurationMs(timeout))
  const { services } = await deadline.ask(() => call(api, 'GET /skep/v1/status', { query: { name: id } }))
  const name = services[0]?.serviceName ?? id
  const output = format === 'json' ? process.stderr : process.stdout
  return exitCodes[await follow(api, { name, services: [name] }, deadline, output)]
}

/** Returns the current user's name, with a fallback, because CI containers often run as a UID that has no name. */
function userName(): string {
  try {
    return userInfo().username
  } catch {
    return String(process.getuid?.() ?? '')
  }
}

type Stored = Pick<DeployPlan, 'deploymentId'>

interface StackCalls {
  readonly plan: () => Promise<DeployPlan>
  readonly apply: (basis: string) => Promise<Stored>
}

/**
 * Applies a deployment plan. If the response is lost, requests a new plan to find out whether the stack was stored.
 * @returns the deployment, or undefined if the stack now matches neither its previous state nor the plan.
 * @throws {OutOfTime} if the outcome is still unknown at the timeout. After any other error, nothing has changed.
 */
export async function commit(
  calls: StackCalls,
  plan: DeployPlan,
  timeout: DeployTimeout,
): Promise<Stored | undefined> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await calls.apply(plan.basis)
    } catch (error) {
      // If the first attempt is rejected, nothing has changed. A rejected retry does not prove that, because an earlier
      // attempt may have been applied in the meantime.
      if (attempt === 1 && !isInterruption(error)) throw error
      console.error(`! ${errorText(error)}; checking whether the stack was stored`)
      const now = await timeout.ask(calls.plan).catch(undefinedIfRefused)
      if (now === undefined) return undefined
      const changes = now.changes.filter(({ isDeferred }) => !isDeferred)
      if (now.basis !== plan.basis) return hasChanges({ ...now, changes }) ? undefined : now
      if (attempt === attempts) throw error
    }
  }
}

function undefinedIfRefused(error: unknown): undefined {
  if (error instanceof DaemonError) return undefined
  throw error
}
