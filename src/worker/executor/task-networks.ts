// Translates a task's swarm networks into the engine's network and endpoint settings. This file does no I/O.
import { readLabel } from '../../model/labels/index.js'
import { findMacAddress } from '../../model/networks/fixed-addresses.js'
import { interfaceNameOption, isInterfaceName } from '../../model/networks/interface-names.js'
import { parseIpSubnet, withoutPrefix } from '../../model/networks/ip.js'
import { hostPrefix, isIpv6 } from '../dataplane/addresses.js'
import { mayHaveDefaultRoute } from '../dataplane/attach/routes.js'
import { swarmNetworkIdLabel, swarmNetworkNameLabel } from '../engine/swarm-networks.js'
import type { NetworkSummary } from '../../client/responses.js'
import type { EndpointSettings, NetworkCreateBody } from '../engine/types.js'
import { dataPathNetwork, mtuOption } from '../../model/networks/data-path-network.js'
import { predefinedNetworkLabel } from '../../model/objects.js'
import { isEnclosed, isProxy, proxyNetwork } from '../../model/services/sites.js'
import type { AssignedTask } from './interface.js'

export type AssignedNetwork = AssignedTask['networks'][number]

/** A way to implement overlay networks on the engine: the driver's name, and the network and endpoint settings. */
export interface OverlayDriver {
  readonly name: string
  /** True if the driver uses the host's routing table, so its subnets must not overlap with the host's. */
  readonly sharesRoutes: boolean
  /** If set, the engine network uses the `null` IPAM driver, so the engine knows neither subnets nor addresses. */
  readonly hidesSubnets?: true
  /** The engine network through which the routing mesh reaches containers. */
  readonly gatewayNetwork?: string
  network(network: AssignedNetwork['network']): Pick<NetworkCreateBody, 'Internal' | 'Options'>
  /** @param attachment undefined for `gatewayNetwork`. */
  endpoint(task: AssignedTask, attachment?: AssignedNetwork): EndpointSettings
}

/** Emulates an overlay network with a node-local bridge, on nodes that cannot carry traffic between hosts. */
export const bridgeDriver: OverlayDriver = {
  name: 'bridge',
  sharesRoutes: true,
  network({ spec }) {
    const mtu = spec.Options?.[mtuOption]
    return { Internal: spec.Internal ?? false, Options: mtu === undefined ? {} : { [mtuOption]: mtu } }
  },
  /**
   * Registers the service's names as aliases in Docker's DNS. The engine itself adds the container's name.
   * Behaviour: moby daemon/libnetwork/service_common.go, addEndpointNameResolution.
   */
  endpoint(task, attachment) {
    const names = [task.serviceAnnotations.name, ...(attachment?.aliases ?? [])].filter((name) => name !== '')
    const unique = [...new Set(names)]
    return { Aliases: [...unique, ...unique.map((name) => `tasks.${name}`)] }
  },
}

/** Returns the task's overlay networks, excluding the ingress network. */
export function listOverlayNetworks(task: Pick<AssignedTask, 'networks'>): readonly AssignedNetwork[] {
  return task.networks.filter(
    ({ network: { spec, driverState } }) =>
      (driverState?.name ?? spec.Driver) === 'overlay' &&
      spec.Ingress !== true &&
      spec.Labels?.[predefinedNetworkLabel] !== 'true',
  )
}

/**
 * Returns the network in which the engine must not learn the task's address, if any. That is the network of the HTTP
 * proxies, for a task that is not a proxy and is in another network too. Docker resolves a container's host name to all
 * its addresses, in random order, and the task's peers cannot reach the address in the proxies' network.
 */
export function unlistedNetwork(
  task: Pick<AssignedTask, 'networks' | 'serviceAnnotations'>,
): AssignedNetwork | undefined {
  const named = task.networks.filter(({ network }) => network.spec.Ingress !== true)
  if (named.length < 2 || isProxy(task.serviceAnnotations.labels)) return undefined
  return named.find(({ network }) => network.id === proxyNetwork.id)
}

/** True for a swarm network that each node creates with an engine driver, such as macvlan (but not `host`). */
export function isNodeLocal({ network: { spec, driverState } }: AssignedNetwork): boolean {
  const driver = driverState?.name ?? spec.Driver ?? 'overlay'
  return driver !== 'overlay' && spec.Labels?.[predefinedNetworkLabel] !== 'true'
}

/** True if the task publishes a port through the routing mesh. */
export function isPublished({ networks }: Pick<AssignedTask, 'networks'>): boolean {
  return networks.some(({ network }) => network.spec.Ingress === true)
}

/** True if a network of the engine's own, such as `bridge` or a macvlan, gives the task its default route. */
export function hasEngineRoute(task: Pick<AssignedTask, 'networks'>): boolean {
  const overlays = listOverlayNetworks(task)
  return task.networks.some(
    (attachment) =>
      !overlays.includes(attachment) &&
      attachment.network.spec.Ingress !== true &&
      attachment.network.spec.Internal !== true,
  )
}

/** True if one of the task's overlay networks is to have its default route. */
export function hasOverlayRoute(task: Pick<AssignedTask, 'networks' | 'spec'>): boolean {
  // A standalone container may have other networks, which must keep its default route.
  if (task.spec.NetworkAttachmentSpec !== undefined) return false
  const candidates = listOverlayNetworks(task).map(({ network }) => dataPathNetwork(network))
  return candidates.some(mayHaveDefaultRoute) && !hasEngineRoute(task)
}

/** True for a task behind the HTTP proxies whose other networks are all internal. */
export function isEnclosedSite(task: Pick<AssignedTask, 'networks'>): boolean {
  const networks = task.networks
    .filter(({ network }) => network.spec.Ingress !== true)
    .map(({ network }) => dataPathNetwork(network))
  return networks.some(({ id }) => id === proxyNetwork.id) && isEnclosed(networks)
}

/** True if the host may connect to the task, as under Compose. Users do so only at addresses that they can know. */
export function isHostReachable(task: Pick<AssignedTask, 'origin'>, { network }: AssignedNetwork): boolean {
  return task.origin?.fromCompose === true && network.spec.IPAM?.Config?.some(({ Subnet }) => Subnet) === true
}

/** True if the task calls its host from its address in this network, and sees the host at the network's gateway. */
export function meetsHostAsInCompose(
  task: Pick<AssignedTask, 'origin'>,
  { network }: AssignedNetwork,
): boolean {
  return task.origin?.fromCompose === true && mayHaveDefaultRoute(dataPathNetwork(network))
}

/**
 * True if the task's default gateway is the host's address in `docker_gwbridge`, as in Docker's swarm. The node then
 * answers all its ARP requests, so the first packets of a task that may add routes could pass their router by.
 */
export function routesViaHost(task: Pick<AssignedTask, 'origin' | 'spec' | 'serviceAnnotations'>): boolean {
  const { labels } = task.serviceAnnotations
  const mayAddRoutes =
    task.spec.ContainerSpec?.CapabilityAdd?.some((name) => /^(ALL|(CAP_)?NET_ADMIN)$/i.test(name)) === true ||
    readLabel(labels, 'skep.privileged') === 'true'
  return task.origin?.fromCompose !== true && !mayAddRoutes
}

/**
 * Returns the IPAM settings for an engine network that only one task uses, with that task's address as the whole range.
 * Such networks can share a subnet, because their ranges differ and they have no gateway. Docker before 28 always
 * reserves a gateway.
 */
export function privateIpam({ network, addresses: [address = ''] }: AssignedNetwork) {
  const config = network.ipam?.configs.find(
    ({ subnet }) => parseIpSubnet(subnet)?.base === parseIpSubnet(address)?.base,
  )
  return { Subnet: config?.subnet ?? '', IPRange: hostPrefix(withoutPrefix(address)) }
}

/**
 * Builds the request that creates the engine network for a swarm network. `IPRange` covers only the gateway, so that
 * the engine assigns no addresses itself. The managers assign them all.
 */
export function engineNetwork(
  network: AssignedNetwork['network'],
  driver: OverlayDriver,
  name = network.spec.Name,
): NetworkCreateBody {
  const { id, spec, ipam } = network
  const configs = ipam?.configs ?? []
  return {
    Name: name,
    CheckDuplicate: true,
    Driver: driver.name,
    EnableIPv6: configs.some(({ subnet }) => isIpv6(subnet)),
    IPAM:
      driver.hidesSubnets === true
        ? { Driver: 'null', Config: [] }
        : {
            Driver: 'default',
            Config: configs.map(({ subnet, gateway }) => ({
              Subnet: subnet,
              Gateway: gateway,
              IPRange: hostPrefix(gateway),
            })),
          },
    ...(spec.Attachable === true && { Attachable: true }),
    ...driver.network(network),
    Labels: { ...spec.Labels, [swarmNetworkIdLabel]: id, [swarmNetworkNameLabel]: spec.Name },
  }
}

/**
 * Like `engineNetwork`, for a node-local network. It copies the settings instead of using `ConfigFrom`, because engines
 * reject labels together with `ConfigFrom`.
 * @param config the settings of its config-only network, which cannot be internal.
 */
export function nodeLocalNetwork(
  { id, spec, driverState }: AssignedNetwork['network'],
  config: NetworkSummary | undefined,
  name: string,
): NetworkCreateBody {
  return {
    Name: name,
    CheckDuplicate: true,
    Driver: driverState?.name ?? spec.Driver ?? '',
    Internal: spec.Internal ?? false,
    EnableIPv6: config?.EnableIPv6 ?? spec.EnableIPv6 ?? false,
    IPAM: { Driver: 'default', Config: config?.IPAM?.Config ?? spec.IPAM?.Config ?? [] },
    Options: config?.Options ?? spec.Options ?? {},
    Labels: { ...spec.Labels, [swarmNetworkIdLabel]: id, [swarmNetworkNameLabel]: spec.Name },
  }
}

/** Returns the driver options that the user set, leaving out the `skep.*` options that Skep adds. */
export function chosenOptions({ DriverOpts }: EndpointSettings): Readonly<Record<string, string>> | null {
  const options = Object.entries(DriverOpts ?? {}).filter(([name]) => !name.startsWith('skep.'))
  return options.length === 0 ? null : Object.fromEntries(options)
}

/** Returns the MAC address that the user has chosen for a task in one of its networks. */
export function getMacAddress(task: AssignedTask, { network }: AssignedNetwork): string | undefined {
  return findMacAddress(task.serviceAnnotations.labels, network.spec.Name)
}

/** Returns the name that the user has chosen for a task's interface in one of its networks, if that is valid. */
export function getInterfaceName(task: AssignedTask, { network }: AssignedNetwork): string | undefined {
  const name = task.spec.Networks?.find(({ Target }) => Target === network.id)?.DriverOpts?.[
    interfaceNameOption
  ]
  return name !== undefined && isInterfaceName(name) ? name : undefined
}

/** Builds the endpoint settings for one of a task's networks, with the addresses that the managers assigned. */
export function endpointSettings(
  task: AssignedTask,
  attachment: AssignedNetwork,
  driver: OverlayDriver,
): EndpointSettings {
  const addresses = attachment.addresses.map(withoutPrefix).filter((address) => address !== '')
  const IPv4Address = addresses.find((address) => !isIpv6(address))
  const IPv6Address = addresses.find(isIpv6)
  const IPAMConfig = {
    ...(IPv4Address !== undefined && { IPv4Address }),
    ...(IPv6Address !== undefined && { IPv6Address }),
  }
  const passesAddresses = addresses.length > 0 && driver.hidesSubnets !== true
  const MacAddress = getMacAddress(task, attachment)
  const settings = {
    ...(passesAddresses && { IPAMConfig }),
    ...(MacAddress !== undefined && { MacAddress }),
    ...driver.endpoint(task, attachment),
  }
  const chosen = chosenOptions(
    task.spec.Networks?.find(({ Target }) => Target === attachment.network.id) ?? {},
  )
  return { ...settings, ...(chosen && { DriverOpts: { ...chosen, ...settings.DriverOpts } }) }
}
