import { errorText } from '../../model/errors.js'
import { DaemonError, type DaemonClient } from '../daemon-client.js'
import type { SwarmState } from '../status/text.js'
import { logTail } from './log-tail.js'
import type { DeployTimeout } from './timeout.js'
import { DeployProgress, type Expected, type Outcome } from './progress.js'

/** A connection to a host that has died reports no error. */
const responseTimeoutMs = 15_000

/**
 * Prints how the services of a deployment get on, until they have stayed up or one has failed.
 * @throws {OutOfTime} if the swarm does not answer when the time is over.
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
    // Without a leader, the manager reports the last state that it knows.
    if (!hasLeader) throw new Error('the swarm has no leader')
    return services
  } catch (error) {
    if (error instanceof DaemonError && error.status === 404) return []
    throw error
  }
}
