// The engine's network and endpoint settings for Skep's own network plugin. The plugin connects containers to the data
// path, which is Skep's implementation of overlay networks.
import {
  addressOption,
  composeOption,
  viaHostOption,
  dnsServersOption,
  driverName,
  driverOptions,
  hostReachableOption,
  macOption,
  publishedOption,
  routedOption,
  secondaryOption,
  taskOption,
  unlistedOption,
} from '../dataplane/attach/index.js'
import { gatewayNetworkName } from '../dataplane/gateway.js'
import type { DataPath } from '../dataplane/interface.js'
import { dataPathNetwork } from '../../model/networks/data-path-network.js'
import type { AssignedTask } from './interface.js'
import {
  getMacAddress,
  hasEngineRoute,
  hasOverlayRoute,
  isEnclosedSite,
  isHostReachable,
  meetsHostAsInCompose,
  routesViaHost,
  isPublished,
  listOverlayNetworks,
  unlistedNetwork,
  type OverlayDriver,
} from './task-networks.js'

/**
 * The driver for overlay networks that span nodes. It registers no aliases with the engine, whose DNS server would
 * resolve them to a single address. Skep's DNS server resolves them instead.
 */
export const dataPathDriver: OverlayDriver = {
  name: driverName,
  sharesRoutes: false,
  gatewayNetwork: gatewayNetworkName,
  network: (network) => ({
    // Never mark the network internal: the engine would then omit the gateway endpoint, which the routing mesh needs.
    // Skep's driver enforces the isolation instead.
    Internal: false,
    Options: driverOptions({ kind: 'overlay', network: dataPathNetwork(network) }),
  }),
  endpoint(task, attachment) {
    const servers = listUserDnsServers(task)
    // Engines before Docker 25 pass on only the MAC address of a container's first network.
    const mac = attachment && getMacAddress(task, attachment)
    // Without this option, the engine would give a site a way out because of the proxy network.
    const needsNoGateway = hasOverlayRoute(task) || (isEnclosedSite(task) && !isPublished(task))
    return {
      DriverOpts: {
        [taskOption]: task.id,
        ...(isPublished(task) && { [publishedOption]: 'true' }),
        ...(isPublished(task) && hasEngineRoute(task) && { [secondaryOption]: 'true' }),
        ...(needsNoGateway && { [routedOption]: 'true' }),
        ...(attachment && isHostReachable(task, attachment) && { [hostReachableOption]: 'true' }),
        ...(attachment && meetsHostAsInCompose(task, attachment) && { [composeOption]: 'true' }),
        ...(hasOverlayRoute(task) && routesViaHost(task) && { [viaHostOption]: 'true' }),
        ...(mac !== undefined && { [macOption]: mac }),
        ...(servers.length > 0 && { [dnsServersOption]: servers.join(',') }),
      },
    }
  },
}

/**
 * A variant of `dataPathDriver` that hides the subnet from the engine, and sets each container's address itself. The
 * engine rejects a second network with the same subnet. Skep uses this variant in three cases:
 * - The node has just gained overlay support, and its fallback bridge still has the subnet.
 * - The engine must not learn the container's address (see `unlistedNetwork`).
 * - Before Docker 28, for the per-task engine networks through which tasks join the HTTP proxies' network.
 */
export const subnetHidingDriver: OverlayDriver = {
  ...dataPathDriver,
  hidesSubnets: true,
  endpoint(task, attachment) {
    const { DriverOpts } = dataPathDriver.endpoint(task, attachment)
    const isUnlisted = attachment !== undefined && attachment.network.id === unlistedNetwork(task)?.network.id
    return {
      DriverOpts: {
        ...DriverOpts,
        [addressOption]: attachment?.addresses[0] ?? '',
        ...(isUnlisted && { [unlistedOption]: 'true' }),
      },
    }
  },
}

/**
 * True if a running container is not connected to its overlay networks, even though this node now supports them. This
 * happens if the container started while overlay networking was unavailable, for example before nftables was installed.
 */
export function isIsolated(
  task: Pick<AssignedTask, 'id' | 'networks'>,
  dataPath: Pick<DataPath, 'description' | 'endpoints'>,
): boolean {
  const networks = listOverlayNetworks(task)
  if (networks.length === 0 && !isPublished(task)) return false
  const { problem, publicKey } = dataPath.description
  const needsKey = networks.some(({ network }) => dataPathNetwork(network).encrypted)
  if (problem !== undefined || (needsKey && publicKey === undefined)) return false
  return !dataPath.endpoints().some(({ taskId }) => taskId === task.id)
}

/** The task's own DNS servers, which resolve the names that the swarm does not know. */
export const listUserDnsServers = (task: Pick<AssignedTask, 'spec'>): readonly string[] =>
  task.spec.ContainerSpec?.DNSConfig?.Nameservers ?? []
