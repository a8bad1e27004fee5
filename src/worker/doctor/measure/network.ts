// Finds conflicts between Skep's networking and the host, for `skep doctor`: ports in use, and overlapping subnets.
import { hostRoutes } from '../../dataplane/apply/host-addresses.js'
import type { CommandRunner } from '../../dataplane/apply/command-runner.js'
import { addressesOverlap } from '../../dataplane/addresses.js'
import type { Gateway } from '../../dataplane/gateway.js'
import { withoutAccessRoutes } from '../../dataplane/plan/host-access.js'
import { hostListeners } from '../../dataplane/ports/host-listeners.js'
import { doSubnetsOverlap, formatIpSubnet, parseIpSubnet } from '../../../model/networks/ip.js'
import type { Clash, PortState } from '../facts.js'
import type { Address } from './managers.js'

/**
 * Returns the process that is using a port on this host, unless that is skepd itself or the kernel.
 * @param host the address on which the port is needed.
 */
export async function findListener(
  runner: CommandRunner,
  protocol: 'tcp' | 'udp',
  { host, port }: Address,
): Promise<PortState['owner']> {
  return (await hostListeners(runner)).find(
    (listener) =>
      listener.protocol === protocol &&
      listener.port === port &&
      listener.pid !== 0 &&
      addressesOverlap(listener.address, host === '::' ? '*' : host),
  )
}

/**
 * Finds networks whose subnet overlaps a host route. Containers on such a network cannot reach the routed addresses.
 */
export async function findClashes(
  runner: CommandRunner,
  networks: readonly {
    readonly name: string
    /** The host's own interface in the network. */
    readonly device?: string
    readonly subnets: readonly { readonly subnet: string }[]
  }[],
  gateway: Gateway | undefined,
): Promise<readonly Clash[]> {
  if (networks.length === 0) return []
  // Ignore the route of an engine's bridge that is down. No container is attached to it, so nothing is unreachable.
  const routes = withoutAccessRoutes(await hostRoutes(runner), gateway).filter(
    ({ device, isDown }) => !(isDown && device.startsWith('br-')),
  )
  return networks.flatMap(({ name, device: own, subnets }) =>
    subnets.flatMap(({ subnet }) => {
      const parsed = parseIpSubnet(subnet)
      return routes
        .filter((route) => route.device !== own && parsed && doSubnetsOverlap(parsed, route.subnet))
        .map((route) => ({
          network: name,
          subnet,
          route: formatIpSubnet(route.subnet),
          device: route.device,
        }))
    }),
  )
}
