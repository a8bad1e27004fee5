import { driverName, parsePurpose } from '../worker/dataplane/attach/index.js'
import type { HostEngine } from '../worker/engine/interface.js'
import { swarmNetworkIdLabel, swarmNetworkNameLabel } from '../worker/engine/swarm-networks.js'
import type { Env } from '../env/env.js'
import { overlayOptions } from '../model/networks/data-path-network.js'
import type { NetworkInspect } from './convert/network.js'
import { parseBody, readLatestResponse } from './http/engine.js'
import type { LocalNetwork } from './find-network.js'

/**
 * Lists the engine's networks, including those that implement cluster networks. Returns an empty list if the engine is
 * unavailable, so that callers can still show the cluster's networks. Networks with Skep's driver come last.
 * @param query a query string, including its leading `?`.
 */
export async function listLocalNetworks(
  env: Env,
  engine: HostEngine,
  query = '',
): Promise<readonly LocalNetwork[]> {
  try {
    const networks = parseBody(await engine.ask(`/networks${query}`)) as readonly NetworkInspect[] | null
    const rank = ({ Driver }: NetworkInspect) => Number(Driver === driverName)
    return (networks ?? [])
      .toSorted((a, b) => rank(a) - rank(b))
      .map(addEnableIpv4)
      .map(toClientView)
  } catch (error) {
    env.log.warn({ err: error }, "could not list the engine's networks")
    return []
  }
}

/** Inspects an engine network, or returns undefined if the engine is down. @throws {DaemonError} */
export async function inspectLocalNetwork(
  engine: HostEngine,
  id: string,
  verbose: boolean,
): Promise<NetworkInspect | undefined> {
  const path = `/networks/${encodeURIComponent(id)}${verbose ? '?verbose=true' : ''}`
  const response = await readLatestResponse(engine, path)
  return response && addEnableIpv4(parseBody(response) as NetworkInspect)
}

/** The engine drivers that can back an overlay network: Skep's own, or `bridge` on nodes without overlay support. */
const overlayBackingDrivers = new Set([driverName, 'bridge'])

/**
 * Returns an engine network as API clients should see it. If it backs a swarm network, it takes on that network's ID,
 * name and settings.
 */
function toClientView(network: NetworkInspect): LocalNetwork {
  const { [swarmNetworkIdLabel]: id, [swarmNetworkNameLabel]: name, ...labels } = network.Labels ?? {}
  if (id === undefined || name === undefined) return { network, engineId: network.Id }
  const swarmNetwork = {
    ...network,
    ...getOverlaySettings(network),
    Id: id,
    Name: name,
    Scope: 'swarm',
    Driver: overlayBackingDrivers.has(network.Driver) ? 'overlay' : network.Driver,
    Labels: labels,
  }
  return { network: swarmNetwork, engineId: network.Id }
}

/**
 * Returns an overlay network's subnets and other settings as the swarm defines them. They come from the options passed
 * to Skep's network driver, because the engine's local network is configured differently.
 */
function getOverlaySettings({ Options }: NetworkInspect): object {
  const purpose = parsePurpose(Options ?? {})
  if (purpose?.kind !== 'overlay') return {}
  const { internal, subnets } = purpose.network
  const Config = subnets.map(({ subnet, gateway }) => ({ Subnet: subnet, Gateway: gateway }))
  return {
    Internal: internal,
    IPAM: { Driver: 'default', Options: null, Config },
    Options: overlayOptions(purpose.network),
  }
}

/** Adds the `EnableIPv4` field if it is missing. Older engines do not report it, and always have IPv4 on. */
function addEnableIpv4({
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
