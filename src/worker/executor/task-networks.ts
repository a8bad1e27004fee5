import { withoutPrefix } from '../../model/ip.js'
import { hostPrefix, isIpv6 } from '../dataplane/addresses.js'
import { swarmNetworkIdLabel, swarmNetworkNameLabel } from '../engine/swarm-networks.js'
import type { NetworkSummary } from '../engine/responses.js'
import type { EndpointSettings, NetworkCreateBody } from '../engine/types.js'
import { mtuOption } from '../../model/data-path-network.js'
import { predefinedNetworkLabel } from '../../model/objects.js'
import type { AssignedTask } from './interface.js'

export type AssignedNetwork = AssignedTask['networks'][number]

/** How the engine carries overlay networks: by which of its drivers, and what containers are told. */
export interface OverlayDriver {
  readonly name: string
  /** Other networks and interfaces of the host must not have an overlay network's subnet. */
  readonly sharesRoutes: boolean
  /** The engine knows neither subnets nor addresses. */
  readonly hidesSubnets?: true
  /** Network of the engine for containers that publish ports and are in no overlay network. */
  readonly gatewayNetwork?: string
  network(network: AssignedNetwork['network']): Pick<NetworkCreateBody, 'Internal' | 'Options'>
  endpoint(task: AssignedTask, place?: AssignedNetwork): EndpointSettings
}

/** Carries an overlay network as far as this node reaches. */
export const bridgeDriver: OverlayDriver = {
  name: 'bridge',
  sharesRoutes: true,
  network({ spec }) {
    const mtu = spec.Options?.[mtuOption]
    return { Internal: spec.Internal ?? false, Options: mtu === undefined ? {} : { [mtuOption]: mtu } }
  },
  /**
   * The names that Docker's DNS knows. The engine adds the name of the container, which is the task's.
   * Behaviour: moby daemon/libnetwork/service_common.go, addEndpointNameResolution.
   */
  endpoint(task, place) {
    const names = [task.serviceAnnotations.name, ...(place?.aliases ?? [])].filter((name) => name !== '')
    return { Aliases: [...new Set(names), ...[...new Set(names)].map((name) => `tasks.${name}`)] }
  },
}

/** The networks of a task that the engine has to carry. The routing mesh is none of them. */
export function overlayNetworks(task: Pick<AssignedTask, 'networks'>): readonly AssignedNetwork[] {
  return task.networks.filter(
    ({ network: { spec, driverState } }) =>
      (driverState?.name ?? spec.Driver) === 'overlay' &&
      spec.Ingress !== true &&
      spec.Labels?.[predefinedNetworkLabel] !== 'true',
  )
}

/**
 * Networks of the swarm that each node makes by itself, with a driver of its engine: macvlan, for one. The engine's
 * own, such as `host`, are none of them.
 */
export function isNodeLocal({ network: { spec, driverState } }: AssignedNetwork): boolean {
  const driver = driverState?.name ?? spec.Driver ?? 'overlay'
  return driver !== 'overlay' && spec.Labels?.[predefinedNetworkLabel] !== 'true'
}

/** Whether the routing mesh leads to the task. */
export function isPublished({ networks }: Pick<AssignedTask, 'networks'>): boolean {
  return networks.some(({ network }) => network.spec.Ingress === true)
}

/**
 * The engine's network for one of the swarm. The engine itself has no address to give away in it: all come from
 * the managers.
 */
export function engineNetwork(
  network: AssignedNetwork['network'],
  driver: OverlayDriver,
  name = network.spec.Name ?? '',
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
    Labels: { ...spec.Labels, [swarmNetworkIdLabel]: id, [swarmNetworkNameLabel]: spec.Name ?? '' },
  }
}

/**
 * The same for a network that each node makes by itself. Engines refuse labels beside `ConfigFrom`, so the configuration
 * is written out.
 * @param config the engine's network that the configuration is to be taken from.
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
    Internal: config?.Internal ?? spec.Internal ?? false,
    EnableIPv6: config?.EnableIPv6 ?? spec.EnableIPv6 ?? false,
    IPAM: { Driver: 'default', Config: config?.IPAM?.Config ?? spec.IPAM?.Config ?? [] },
    Options: config?.Options ?? spec.Options ?? {},
    Labels: { ...spec.Labels, [swarmNetworkIdLabel]: id, [swarmNetworkNameLabel]: spec.Name ?? '' },
  }
}

/** A task's place in one of its networks, with the addresses from the managers. */
export function endpointSettings(
  task: AssignedTask,
  place: AssignedNetwork,
  driver: OverlayDriver,
): EndpointSettings {
  const addresses = place.addresses.map(withoutPrefix).filter((address) => address !== '')
  const IPv4Address = addresses.find((address) => !isIpv6(address))
  const IPv6Address = addresses.find(isIpv6)
  const IPAMConfig = {
    ...(IPv4Address !== undefined && { IPv4Address }),
    ...(IPv6Address !== undefined && { IPv6Address }),
  }
  const isTold = addresses.length > 0 && driver.hidesSubnets !== true
  return { ...(isTold && { IPAMConfig }), ...driver.endpoint(task, place) }
}
