import { networkShape, readResponse } from './responses.js'
import type { HostEngine } from './interface.js'
import { swarmNetworkIdLabel } from './swarm-networks.js'

/**
 * Returns the name of the engine's own network with this name or ID. Returns undefined if the engine responds with an
 * error, or if Skep created the network for a swarm network.
 */
export async function findLocalNetwork(engine: HostEngine, nameOrId: string): Promise<string | undefined> {
  const { status, body } = await engine.ask(`/networks/${encodeURIComponent(nameOrId)}`)
  if (status !== 200) return undefined
  const { Name, Labels } = readResponse(networkShape, 'GET /networks/{id}', body)
  return Labels?.[swarmNetworkIdLabel] === undefined ? Name : undefined
}
