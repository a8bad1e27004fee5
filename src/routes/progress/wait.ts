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
 * The verdict on a deployment always comes with a commit.
 */
const recheckMs = { usual: 500, beforeVerdict: 2500 }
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

type Reading = (
  | Pick<ProgressReport, 'outcome'>
  | Pick<DeploymentProgress, 'status' | 'stack'>
  | { readonly isPending: boolean }
) & {
  /** If set, the commits of other stacks cause no new reading. */
  readonly stackName?: string
}

const awaitsVerdict = (reading: Reading): boolean => 'status' in reading && reading.status === 'running'

function isRunning(reading: Reading): boolean {
  if ('outcome' in reading) return reading.outcome === 'running'
  if ('isPending' in reading) return reading.isPending
  // After the verdict, the stack may still wait for a certificate.
  return reading.status === 'running' || reading.stack?.outcome === 'running'
}

/**
 * Calls `read` after each commit that concerns the request, until the outcome is no longer `running` or the request
 * times out. It keeps waiting during an election.
 * @param read gets `isInterim` if a reading that is still `running` will not be the last.
 * @returns the last reading. Without `wait`, it reads only once.
 * @throws {SwarmError} what `read` throws; Unknown if there is no leader at the end; Unavailable if the server closes.
 */
export async function awaitOutcome<T extends Reading>(
  { env, closing }: Pick<RouteContext, 'env' | 'closing'>,
  { access, socket, response, query: { wait, timeoutSeconds = defaultTimeoutSeconds } }: WaitingRequest,
  read: (manager: CallerManager, isInterim: boolean) => T | Promise<T>,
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
    const isInterim = !isLate()
    const reading = await read(manager, isInterim)
    if (!isRunning(reading) || !isInterim) return reading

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
    const hasChanged = () => getVersion() > version
    const quietMs = awaitsVerdict(reading) ? recheckMs.beforeVerdict : recheckMs.usual
    if (!hasChanged() && !isLate())
      await changes.committed.next(env, Math.min(quietMs, endMs - env.monotonicMs()), closing, hasChanged)
  }
  throw new SwarmError('Unavailable', 'this manager is stopping: send the request again, to any manager')
}
