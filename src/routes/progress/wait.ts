import type { ServerResponse } from 'node:http'
import { sleep } from '../../env/env.js'
import { hasCode, SwarmError } from '../../model/errors.js'
import type { CallerManager, RequestAccess } from '../access/request-access.js'
import type { RouteContext } from '../context.js'
import { keepAlive } from '../http/response.js'
import { defaultTimeoutSeconds } from '../schema/deployments.js'
import type { DeploymentProgress, ProgressReport } from '../schema/progress.js'

/**
 * How often to check the outcome even if the stack has not changed, because time and the state of nodes affect it too.
 */
const recheckMs = 500
/**
 * After each reading, a request pauses for a multiple of the time that it took. That limits its CPU use in a busy
 * swarm.
 */
const pauseAfterReading = { factor: 8, maxMs: 250 }

export interface WaitingRequest {
  readonly access: RequestAccess
  readonly query: { readonly wait?: boolean; readonly timeoutSeconds?: number | undefined }
  readonly socket: { readonly destroyed: boolean }
  /** If set, it gets heartbeats during the wait. See `keepAlive`. */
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
 * Calls `read` after each commit that concerns the request, until the outcome is no longer `running` or the request
 * times out. It keeps waiting during an election.
 * @returns the last reading. Without `wait`, it reads only once.
 * @throws {SwarmError} what `read` throws; Unknown if there is no leader at the end; Unavailable if the server closes.
 */
export async function awaitOutcome<T extends Reading>(
  { env, closing }: Pick<RouteContext, 'env' | 'closing'>,
  { access, socket, response, query: { wait, timeoutSeconds = defaultTimeoutSeconds } }: WaitingRequest,
  read: (manager: CallerManager) => T | Promise<T>,
): Promise<T> {
  const endMs = env.monotonicMs() + (wait ? timeoutSeconds * 1000 : 0)
  const isLate = () => env.monotonicMs() >= endMs
  let isKeptAlive = false
  while (!closing.aborted && !socket.destroyed) {
    const manager = await access.manager().catch((error: unknown) => {
      const lacksLeader = hasCode(error, 'Unknown') || hasCode(error, 'DeadlineExceeded')
      if (!lacksLeader || isLate()) throw error
    })
    if (manager === undefined) {
      await sleep(env, pauseAfterReading.maxMs)
      continue
    }

    const { changes } = manager
    const { version } = changes
    const beganMs = env.monotonicMs()
    const reading = await read(manager)
    if (!isRunning(reading) || isLate()) return reading

    // Start the heartbeats only after a successful reading, because the first heartbeat commits the response to status
    // 200.
    if (response !== undefined && !isKeptAlive) {
      keepAlive(env, response)
      isKeptAlive = true
    }
    const readingMs = env.monotonicMs() - beganMs
    await sleep(env, Math.min(pauseAfterReading.factor * readingMs, pauseAfterReading.maxMs))

    const { stackName } = reading
    const getVersion = () => (stackName === undefined ? changes.version : changes.getStackVersion(stackName))
    const recheckAtMs = Math.min(env.monotonicMs() + recheckMs, endMs)
    while (getVersion() <= version && !closing.aborted && env.monotonicMs() < recheckAtMs)
      await changes.committed.next(env, recheckAtMs - env.monotonicMs(), closing)
  }
  throw new SwarmError('Unavailable', 'this manager is stopping: send the request again, to any manager')
}
