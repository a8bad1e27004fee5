import {
  addressOption,
  dnsServersOption,
  driverName,
  driverOptions,
  publishedOption,
  taskOption,
} from '../dataplane/attach/index.js'
import type { DataPath } from '../dataplane/interface.js'
import { dataPathNetwork } from '../../model/data-path-network.js'
import type { AssignedTask } from './interface.js'
import { isPublished, overlayNetworks, type OverlayDriver } from './task-networks.js'

/**
 * Docker attaches containers to this network by itself when no other one leads out of the host: its swarm mode has
 * made one of this name since the beginning.
 */
export const gatewayNetworkName = 'docker_gwbridge'

/**
 * Carries an overlay network to all nodes. Containers get no aliases: the engine's DNS would answer them with one
 * address. Skep's DNS server answers them instead.
 */
export const dataPathDriver: OverlayDriver = {
  name: driverName,
  sharesRoutes: false,
  gatewayNetwork: gatewayNetworkName,
  network: (network) => ({
    // The engine would never add the gateway endpoint, which the routing mesh needs. The driver decides instead.
    Internal: false,
    Options: driverOptions({ kind: 'overlay', network: dataPathNetwork(network) }),
  }),
  endpoint(task) {
    const servers = userDnsServers(task)
    return {
      DriverOpts: {
        [taskOption]: task.id,
        ...(isPublished(task) && { [publishedOption]: 'true' }),
        ...(servers.length > 0 && { [dnsServersOption]: servers.join(',') }),
      },
    }
  },
}

/**
 * The same beside the bridge network that stood in for the overlay network before this node had a data path, while
 * containers use that. The engine refuses a second network with its subnet, so it is told of none, and our driver
 * says the address.
 */
export const successorDriver: OverlayDriver = {
  ...dataPathDriver,
  hidesSubnets: true,
  endpoint(task, place) {
    const { DriverOpts } = dataPathDriver.endpoint(task, place)
    return { DriverOpts: { ...DriverOpts, [addressOption]: place?.addresses[0] ?? '' } }
  },
}

/**
 * Whether a running container lacks the networks between the nodes, though this node could give it all that its task
 * needs: it started before the node had a data path, for example while nftables was missing.
 */
export function isIsolated(
  task: Pick<AssignedTask, 'id' | 'networks'>,
  dataPath: Pick<DataPath, 'description' | 'endpoints'>,
): boolean {
  const networks = overlayNetworks(task)
  if (networks.length === 0 && !isPublished(task)) return false
  const { problem, publicKeys } = dataPath.description
  const needsKey = networks.some(({ network }) => dataPathNetwork(network).encrypted)
  if (problem !== undefined || (needsKey && publicKeys === undefined)) return false
  return !dataPath.endpoints().some(({ taskId }) => taskId === task.id)
}

/** Asked for names that the swarm does not have. */
export const userDnsServers = (task: Pick<AssignedTask, 'spec'>): readonly string[] =>
  task.spec.ContainerSpec?.DNSConfig?.Nameservers ?? []
