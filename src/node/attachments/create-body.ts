// Rewrites the body of `POST /containers/create` for a standalone container that names swarm networks.

import { ownValue } from '../../env/own.js'
import type { NetworkIdentity } from '../../manager/control/attachments.js'
import type { CreateBody, EndpointSettings } from '../../worker/engine/types.js'
import { chosenSettings, localEndpoint, type EndpointRequest } from './requests.js'

/** Returns the network names or IDs in a container create request, as the user wrote them. */
export const listNetworkRefs = ({ HostConfig, NetworkingConfig }: CreateBody): readonly string[] => [
  ...new Set([HostConfig?.NetworkMode ?? '', ...Object.keys(NetworkingConfig?.EndpointsConfig ?? {})]),
]

/** The endpoints of a container create request, split into swarm networks (`requests`) and engine networks. */
export interface SplitEndpoints {
  readonly requests: readonly EndpointRequest[]
  readonly others: Readonly<Record<string, EndpointSettings>>
}

/**
 * Splits a create request's endpoints into those on swarm networks and those on the engine's own networks.
 * @param swarmNetworks keyed by the name or ID that the user wrote. One network may appear under both.
 */
export function splitEndpoints(
  body: CreateBody,
  swarmNetworks: ReadonlyMap<string, NetworkIdentity>,
): SplitEndpoints {
  const mode = body.HostConfig?.NetworkMode ?? ''
  const endpoints = body.NetworkingConfig?.EndpointsConfig ?? {}
  const requests = new Map<string, EndpointRequest>()
  for (const [ref, { id, name }] of swarmNetworks) {
    const isMain = swarmNetworks.get(mode)?.id === id
    const settings = chosenSettings(ownValue(endpoints, ref) ?? {})
    const containerMac = isMain ? body.MacAddress : undefined
    const MacAddress = settings.MacAddress || containerMac || ''
    requests.set(id, {
      network: name,
      networkId: id,
      settings: { ...settings, MacAddress },
      ...(isMain && { mode }),
    })
  }
  const others = Object.fromEntries(Object.entries(endpoints).filter(([ref]) => !swarmNetworks.has(ref)))
  return { requests: [...requests.values()], others }
}

/**
 * Builds the container create request to send to Docker. It refers to swarm networks by name, because their IDs in the
 * engine are not known until the container starts. Docker accepts the names of networks that do not exist yet.
 */
export function buildDockerBody(body: CreateBody, { requests, others }: SplitEndpoints): CreateBody {
  const main = requests.find(({ mode }) => mode !== undefined)
  const swarmEndpoints = Object.fromEntries(
    requests.map((request) => [request.network, localEndpoint(request)]),
  )
  return {
    ...body,
    ...(main !== undefined && { HostConfig: { ...body.HostConfig, NetworkMode: main.network } }),
    NetworkingConfig: { EndpointsConfig: { ...swarmEndpoints, ...others } },
  }
}
