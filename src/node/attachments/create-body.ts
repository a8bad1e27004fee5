import type { NetworkIdentity } from '../../manager/control/attachments.js'
import type { CreateBody, EndpointSettings } from '../../worker/engine/types.js'
import { chosenSettings, localEndpoint, type EndpointRequest } from './requests.js'

/** The networks in a body, as the user wrote them. */
export const networkRefs = ({ HostConfig, NetworkingConfig }: CreateBody): readonly string[] => [
  ...new Set([HostConfig?.NetworkMode ?? '', ...Object.keys(NetworkingConfig?.EndpointsConfig ?? {})]),
]

/** The endpoints of a body: those in networks of the swarm, and the engine's own. */
export interface SplitEndpoints {
  readonly requests: readonly EndpointRequest[]
  readonly others: Readonly<Record<string, EndpointSettings>>
}

/** @param found the swarm's networks, by the user's word for them. A body may name one both by ID and by name. */
export function splitEndpoints(
  body: CreateBody,
  found: ReadonlyMap<string, NetworkIdentity>,
): SplitEndpoints {
  const mode = body.HostConfig?.NetworkMode ?? ''
  const endpoints = body.NetworkingConfig?.EndpointsConfig ?? {}
  const requests = new Map<string, EndpointRequest>()
  for (const [ref, { id, name }] of found) {
    const isMain = found.get(mode)?.id === id
    const settings = chosenSettings(endpoints[ref] ?? {})
    const MacAddress = settings.MacAddress || (isMain && body.MacAddress) || ''
    requests.set(id, {
      network: name,
      networkId: id,
      settings: { ...settings, MacAddress },
      ...(isMain && { mode }),
    })
  }
  const others = Object.fromEntries(Object.entries(endpoints).filter(([ref]) => !found.has(ref)))
  return { requests: [...requests.values()], others }
}

/** Docker accepts networks that do not exist yet. At the start, they will exist under their names, but with other IDs. */
export function dockerBody(body: CreateBody, { requests, others }: SplitEndpoints): CreateBody {
  const main = requests.find(({ mode }) => mode !== undefined)
  const own = Object.fromEntries(requests.map((request) => [request.network, localEndpoint(request)]))
  return {
    ...body,
    ...(main !== undefined && { HostConfig: { ...body.HostConfig, NetworkMode: main.network } }),
    NetworkingConfig: { EndpointsConfig: { ...own, ...others } },
  }
}
