// Renders the network endpoints of simulated containers in the JSON formats of Docker's API.
import { createHash } from 'node:crypto'
import { ownValue } from '../../../../env/own.js'
import { parseIpSubnet } from '../../../../model/networks/ip.js'
import type { ContainerCreateBody, EndpointSettings } from '../../types.js'
import type { SimContainer } from '../container.js'
import type { SimNetwork } from '../networks.js'
import type { SimWorld } from '../world.js'

const noAddress = {
  NetworkID: '',
  EndpointID: '',
  Gateway: '',
  IPAddress: '',
  IPPrefixLen: 0,
  MacAddress: '',
}

/**
 * Returns a container's addressing in one network. The simulation carries no traffic, so a container has an address
 * only if the client set one, as Skep does for tasks.
 */
function addressing(
  network: SimNetwork | undefined,
  { id, state }: SimContainer,
  { IPAMConfig }: EndpointSettings,
): typeof noAddress {
  const address = IPAMConfig?.IPv4Address ?? ''
  if (network === undefined || address === '' || state !== 'running') return noAddress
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
export function describeEndpoints(
  world: SimWorld,
  container: SimContainer,
  { NetworkingConfig: networking }: ContainerCreateBody,
): Readonly<Record<string, object>> {
  return Object.fromEntries(
    container.spec.networks.map((name) => {
      const settings = ownValue(networking?.EndpointsConfig, name) ?? {}
      const endpoint = {
        IPAMConfig: settings.IPAMConfig ?? null,
        Links: null,
        Aliases: settings.Aliases ?? null,
        ...addressing(world.networks.find(name), container, settings),
        IPv6Gateway: '',
        GlobalIPv6Address: '',
        GlobalIPv6PrefixLen: 0,
        DriverOpts: settings.DriverOpts ?? null,
      }
      return [name, endpoint]
    }),
  )
}

/** Returns one entry of `Containers` in `GET /networks/{id}`. */
export function describeMember(network: SimNetwork, container: SimContainer): object {
  const settings = ownValue(container.spec.body().NetworkingConfig?.EndpointsConfig, network.name) ?? {}
  const { EndpointID, MacAddress, IPAddress, IPPrefixLen } = addressing(network, container, settings)
  return {
    Name: container.spec.name,
    EndpointID,
    MacAddress,
    IPv4Address: IPAddress === '' ? '' : `${IPAddress}/${IPPrefixLen}`,
    IPv6Address: '',
  }
}
