import { networkShape } from '../../client/responses.js'
import { readResponse } from '../../client/transport.js'
import type { HostEngine } from './interface.js'
import { swarmNetworkIdLabel } from './swarm-networks.js'

/**
 * Looks up a host-local network by name or ID, and returns its name. Returns undefined if the engine responds with an
 * error, or if the network is one that Skep created to back a swarm network.
 */
export async function findLocalNetwork(engine: HostEngine, nameOrId: string): Promise<string | undefined> {
  const { status, body } = await engine.ask(`/networks/${encodeURIComponent(nameOrId)}`)
  if (status !== 200) return undefined
  const { Name, Labels } = readResponse(networkShape, 'GET /networks/{id}', body)
  return Labels?.[swarmNetworkIdLabel] === undefined ? Name : undefined
}
