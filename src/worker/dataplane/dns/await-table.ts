import { sleep, type Env } from '../../../env/env.js'
import { gatewayNetworkId, type LocalEndpoint } from '../local-endpoint.js'
import type { DnsInput } from './config.js'

const pollEveryMs = 20
/** Then the container starts anyway, because the managers may be gone. */
const timeoutMs = 10_000

type Known = Pick<DnsInput, 'tables' | 'announced'>
type Joining = Pick<LocalEndpoint, 'networkId' | 'taskId'>

/**
 * Waits until a container's first look-up can succeed. On a busy node, the container can be ready before the table of its
 * network, or before its own row there.
 */
export async function awaitTable(env: Env, endpoint: Joining, known: () => Known): Promise<void> {
  const deadlineMs = env.monotonicMs() + timeoutMs
  while (isExpected(endpoint, known()) && env.monotonicMs() < deadlineMs) await sleep(env, pollEveryMs)
}

function isExpected({ networkId, taskId = '' }: Joining, { tables, announced }: Known): boolean {
  // A locked manager gets no tables.
  if (tables === undefined || networkId === gatewayNetworkId) return false
  const table = tables.networks.get(networkId)
  return table === undefined || (announced.has(taskId) && !table.endpoints.has(taskId))
}
