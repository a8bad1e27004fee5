import { driverName, purposeOf } from '../worker/dataplane/attach/index.js'
import type { HostEngine } from '../worker/engine/interface.js'
import { swarmNetworkIdLabel, swarmNetworkNameLabel } from '../worker/engine/swarm-networks.js'
import type { Env } from '../env/env.js'
import { overlayOptions } from '../model/data-path-network.js'
import { errorText } from '../model/errors.js'
import type { NetworkInspect } from './convert/network.js'
import { contentOf, latestResponse } from './http/engine.js'
import type { LocalNetwork } from './find-network.js'

/**
 * The networks of this host's engine; none where it cannot be asked, since the cluster's are worth
 * something without them. Some carry networks of the cluster, of which a worker knows no others.
 * @param query with its question mark.
 */
export async function localNetworks(
  env: Env,
  engine: HostEngine,
  query = '',
): Promise<readonly LocalNetwork[]> {
  try {
    const networks = contentOf(await engine.ask(`/networks${query}`)) as readonly NetworkInspect[] | null
    return (networks ?? []).map(asCurrent).map(asSeen)
  } catch (error) {
    env.log.warn({ err: errorText(error) }, "could not list the engine's networks")
    return []
  }
}

/** One network in full. Undefined while the engine does not answer. @throws {EngineError} if it refuses. */
export async function localNetwork(
  engine: HostEngine,
  id: string,
  verbose: boolean,
): Promise<NetworkInspect | undefined> {
  const path = `/networks/${encodeURIComponent(id)}${verbose ? '?verbose=true' : ''}`
  const response = await latestResponse(engine, path)
  return response && asCurrent(contentOf(response) as NetworkInspect)
}

/** The drivers that carry overlay networks. A node without a data path uses a bridge. */
const overlayCarriers = new Set([driverName, 'bridge'])

/** What carries a network of the cluster is shown as that one. */
function asSeen(network: NetworkInspect): LocalNetwork {
  const { [swarmNetworkIdLabel]: id, [swarmNetworkNameLabel]: name, ...labels } = network.Labels ?? {}
  if (id === undefined || name === undefined) return { network, engineId: network.Id }
  const carried = {
    ...network,
    ...overlaySettings(network),
    Id: id,
    Name: name,
    Scope: 'swarm',
    Driver: overlayCarriers.has(network.Driver) ? 'overlay' : network.Driver,
    Labels: labels,
  }
  return { network: carried, engineId: network.Id }
}

/** The engine's network has other settings than the swarm's. The options for Skep's driver hold the real ones. */
function overlaySettings({ Options }: NetworkInspect): object {
  const purpose = purposeOf(Options ?? {})
  if (purpose?.kind !== 'overlay') return {}
  const { internal, subnets } = purpose.network
  const Config = subnets.map(({ subnet, gateway }) => ({ Subnet: subnet, Gateway: gateway }))
  return {
    Internal: internal,
    IPAM: { Driver: 'default', Options: null, Config },
    Options: overlayOptions(purpose.network),
  }
}

/** Older engines say nothing of IPv4: they always have it. */
function asCurrent({
  Name,
  Id,
  Created,
  Scope,
  Driver,
  EnableIPv4 = true,
  ...rest
}: NetworkInspect): NetworkInspect {
  return { Name, Id, Created, Scope, Driver, EnableIPv4, ...rest }
}
