import type { ServerResponse } from 'node:http'
import { sleep } from '../../env/env.js'
import { hasCode, SwarmError } from '../../model/errors.js'
import type { CallerManager, RequestAccess } from '../access/request-access.js'
import type { RouteContext } from '../context.js'
import { keepAlive } from '../http/response.js'
import { defaultTimeoutSeconds } from '../schema/deployments.js'
import type { DeploymentProgress, ProgressReport } from '../schema/progress.js'

/** The outcome also changes as time passes, and with a change of a node that shares a commit with another stack. */
const recheckMs = 500
/** A request rests for a multiple of the time that its last reading took, so that a busy swarm cannot keep it reading. */
const rest = { factor: 8, maxMs: 250 }

export interface WaitingRequest {
  readonly access: RequestAccess
  readonly query: { readonly wait?: boolean; readonly timeoutSeconds?: number | undefined }
  readonly socket: { readonly destroyed: boolean }
  /** Is kept alive during the wait. */
  readonly response?: ServerResponse | undefined
}

type Reading = (Pick<ProgressReport, 'outcome'> | Pick<DeploymentProgress, 'status' | 'stack'>) & {
  /** If set, the commits of other stacks cause no new reading. */
  readonly stackName?: string
}

function isRunning(reading: Reading): boolean {
  if ('outcome' in reading) return reading.outcome === 'running'
  // After the verdict, the stack may still wait for a certificate.
  return reading.status === 'running' || reading.stack?.outcome === 'running'
}

/**
 * Reads the swarm after each commit that concerns the request, until the outcome is not `running`, or the request's time is up. It waits
 * through elections.
 * @returns the last reading, which is the first unless the request has `wait`.
 * @throws {SwarmError} what `read` throws; Unknown if there is no leader at the end; Unavailable if the server closes.
 */
export async function awaitOutcome<T extends Reading>(
  { env, closing }: Pick<RouteContext, 'env' | 'closing'>,
  { access, socket, response, query: { wait, timeoutSeconds = defaultTimeoutSeconds } }: WaitingRequest,
  read: (manager: CallerManager) => T | Promise<T>,
): Promise<T> {
  const endMs = env.monotonicMs() + (wait ? timeoutSeconds * 1000 : 0)
  const isLate = () => env.monotonicMs() >= endMs
  let silent = response
  while (!closing.aborted && !socket.destroyed) {
    const manager = await access.manager().catch((error: unknown) => {
      const lacksLeader = hasCode(error, 'Unknown') || hasCode(error, 'DeadlineExceeded')
      if (!lacksLeader || isLate()) throw error
    })
    const [version, beganMs] = [manager?.changes.version ?? 0, env.monotonicMs()]
    const reading = manager && (await read(manager))
    if (reading && (!isRunning(reading) || isLate())) return reading
    // A request that has read nothing yet may still need the status of an error.
    if (reading && silent) {
      keepAlive(env, silent)
      silent = undefined
    }
    await sleep(env, manager ? Math.min(rest.factor * (env.monotonicMs() - beganMs), rest.maxMs) : rest.maxMs)
    if (manager === undefined) continue
    const { changes } = manager
    const stack = reading?.stackName
    const hasChanged = () =>
      (stack === undefined ? changes.version : changes.getStackVersion(stack)) > version
    const recheckAtMs = Math.min(env.monotonicMs() + recheckMs, endMs)
    while (!hasChanged() && !closing.aborted && env.monotonicMs() < recheckAtMs)
      await changes.committed.next(env, recheckAtMs - env.monotonicMs(), closing)
  }
  throw new SwarmError('Unavailable', 'this manager is stopping: send the request again, to any manager')
}
