import { errorText } from '../../model/errors.js'
import { DaemonError, type DaemonClient } from '../daemon-client.js'
import type { SwarmState } from '../status/text.js'
import { logTail } from './log-tail.js'
import type { DeployTimeout } from './timeout.js'
import { DeployProgress, type Expected, type Outcome } from './progress.js'

/** Requests need a timeout, because a connection to a dead host reports no error. */
const responseTimeoutMs = 15_000

/**
 * Prints the progress of a deployment's services until all are stable or one has failed.
 * @throws {OutOfTime} if the swarm is still unreachable at the timeout.
 */
export async function follow(
  api: Pick<DaemonClient, 'json' | 'open'>,
  stack: string,
  expected: readonly Expected[],
  timeout: DeployTimeout,
): Promise<Outcome | 'late'> {
  const progress = new DeployProgress(expected)
  do {
    await timeout.pause()
    const services = await timeout.ask(() => servicesOf(api, stack))
    const { lines, outcome, failed } = progress.step(services, timeout.nowMs)
    for (const line of lines) console.log(line)
    for (const name of failed) {
      const unreadable = (error: unknown) => [`${name}: cannot read the log: ${errorText(error)}`]
      for (const line of await logTail(api, name).catch(unreadable)) console.error(line)
    }
    if (outcome !== undefined) return outcome
  } while (!timeout.isOver)
  console.error(`stack ${stack} has not converged in time; 'skep status ${stack}' says why`)
  return 'late'
}

async function servicesOf(api: Pick<DaemonClient, 'json'>, stack: string): Promise<SwarmState['services']> {
  const path = `/skep/v1/status?name=${encodeURIComponent(stack)}`
  try {
    const signal = AbortSignal.timeout(responseTimeoutMs)
    const { hasLeader, services } = (await api.json('GET', path, undefined, {}, signal)) as SwarmState & {
      readonly hasLeader: boolean
    }
    // Without a leader, the response holds only the manager's last known state, which may be stale.
    if (!hasLeader) throw new Error('the swarm has no leader')
    return services
  } catch (error) {
    if (error instanceof DaemonError && error.status === 404) return []
    throw error
  }
}
