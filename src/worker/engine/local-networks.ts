import { networkShape, readResponse } from './responses.js'
import type { HostEngine } from './interface.js'
import { swarmNetworkIdLabel } from './swarm-networks.js'

/**
 * The name of the engine's own network that is called `nameOrId`, if there is one. Those that carry a network of
 * the swarm are not its own. An engine that cannot be asked has none.
 */
export async function findLocalNetwork(engine: HostEngine, nameOrId: string): Promise<string | undefined> {
  const { status, body } = await engine.ask(`/networks/${encodeURIComponent(nameOrId)}`)
  if (status !== 200) return undefined
  const { Name, Labels } = readResponse(networkShape, 'GET /networks/{id}', body)
  return Labels?.[swarmNetworkIdLabel] === undefined ? Name : undefined
}
