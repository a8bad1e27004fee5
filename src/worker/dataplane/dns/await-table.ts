import { sleep, type Env } from '../../../env/env.js'
import { gatewayNetworkId, type LocalEndpoint } from '../local-endpoint.js'
import type { DnsInput } from './config.js'

const pollEveryMs = 20
/** Maximum wait for a network's DNS data. The container then starts anyway, because the managers may be down. */
const timeoutMs = 10_000

type Known = Pick<DnsInput, 'tables' | 'announced'>
type Joining = Pick<LocalEndpoint, 'networkId' | 'taskId'>

/**
 * Waits until this node has the DNS records that a starting container needs. On a busy node, the container can be ready
 * before the records for its network, or for its own task, have arrived.
 */
export async function awaitTable(env: Env, endpoint: Joining, known: () => Known): Promise<void> {
  const deadlineMs = env.monotonicMs() + timeoutMs
  while (areRecordsMissing(endpoint, known()) && env.monotonicMs() < deadlineMs) await sleep(env, pollEveryMs)
}

/** Whether DNS records that the container needs have yet to arrive. */
function areRecordsMissing({ networkId, taskId }: Joining, { tables, announced }: Known): boolean {
  // Do not wait if this node has no network state at all. For example, a manager gets none until the user runs `swarm
  // unlock`.
  if (tables === undefined || networkId === gatewayNetworkId) return false
  const table = tables.networks.get(networkId)
  return (
    table === undefined || (taskId !== undefined && announced.has(taskId) && !table.endpoints.has(taskId))
  )
}
