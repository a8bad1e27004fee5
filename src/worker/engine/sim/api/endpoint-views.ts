import { createHash } from 'node:crypto'
import { parseIpSubnet } from '../../../../model/ip.js'
import type { ContainerCreateBody, EndpointSettings } from '../../types.js'
import type { SimContainer } from '../container.js'
import type { SimNetwork } from '../networks.js'
import type { SimWorld } from '../world.js'

const nowhere = {
  NetworkID: '',
  EndpointID: '',
  Gateway: '',
  IPAddress: '',
  IPPrefixLen: 0,
  MacAddress: '',
}

/**
 * A container's entry for one of its networks. The simulation carries no traffic, so there is an address only if a
 * client gave one, as the managers do for tasks.
 */
function place(
  network: SimNetwork | undefined,
  { id, state }: SimContainer,
  { IPAMConfig }: EndpointSettings,
): typeof nowhere {
  const address = IPAMConfig?.IPv4Address ?? ''
  if (network === undefined || address === '' || state !== 'running') return nowhere
  const { Subnet = '', Gateway = '' } = network.ipam.Config[0] ?? {}
  const bytes = address.split('.').map((part) => Number(part).toString(16).padStart(2, '0'))
  return {
    NetworkID: network.id,
    EndpointID: createHash('sha256').update(`${id} ${network.id}`).digest('hex'),
    Gateway,
    IPAddress: address,
    IPPrefixLen: parseIpSubnet(Subnet)?.prefixLength ?? 0,
    MacAddress: ['02', '42', ...bytes].join(':'),
  }
}

/** The endpoints of a container, by network, as `GET /containers/{id}/json` shows them. */
export function endpointsOf(
  world: SimWorld,
  container: SimContainer,
  { NetworkingConfig: networking }: ContainerCreateBody,
): Readonly<Record<string, object>> {
  return Object.fromEntries(
    container.make.networks.map((name) => {
      const settings = networking?.EndpointsConfig?.[name] ?? {}
      const endpoint = {
        IPAMConfig: settings.IPAMConfig ?? null,
        Links: null,
        Aliases: settings.Aliases ?? null,
        ...place(world.networks.find(name), container, settings),
        IPv6Gateway: '',
        GlobalIPv6Address: '',
        GlobalIPv6PrefixLen: 0,
        DriverOpts: settings.DriverOpts ?? null,
      }
      return [name, endpoint]
    }),
  )
}

/** One of `Containers` in `GET /networks/{id}`. */
export function memberOf(network: SimNetwork, container: SimContainer): object {
  const settings = container.make.body().NetworkingConfig?.EndpointsConfig?.[network.name] ?? {}
  const { EndpointID, MacAddress, IPAddress, IPPrefixLen } = place(network, container, settings)
  return {
    Name: container.make.name,
    EndpointID,
    MacAddress,
    IPv4Address: IPAddress === '' ? '' : `${IPAddress}/${IPPrefixLen}`,
    IPv6Address: '',
  }
}
