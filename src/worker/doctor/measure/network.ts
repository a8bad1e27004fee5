import type { Programs } from '../../dataplane/apply/programs.js'
import { addressesOverlap } from '../../dataplane/addresses.js'
import { hostListeners } from '../../dataplane/ports/host-listeners.js'
import { doSubnetsOverlap, parseIpSubnet } from '../../../model/ip.js'
import type { Clash, PortState } from '../facts.js'
import type { Address } from './managers.js'

/**
 * Returns the program that is using a port on this host, unless that is skepd itself or the kernel.
 * @param host the address on which the port is needed.
 */
export async function portHolder(
  programs: Programs,
  protocol: 'tcp' | 'udp',
  { host, port }: Address,
): Promise<PortState['holder']> {
  return (await hostListeners(programs)).find(
    (one) =>
      one.protocol === protocol &&
      one.port === port &&
      one.pid !== 0 &&
      addressesOverlap(one.address, host === '::' ? '*' : host),
  )
}

interface Route {
  readonly dst: string
  readonly dev?: string
  readonly flags?: readonly string[]
}

/** Matches the names of Skep's own network devices. */
const ownDevice = /^sk/

/**
 * Finds networks whose subnet overlaps a host route. Containers on such a network cannot reach the routed addresses.
 */
export async function findClashes(
  programs: Programs,
  networks: readonly {
    readonly name: string
    /** The host's own interface in the network. */
    readonly device?: string
    readonly subnets: readonly { readonly subnet: string }[]
  }[],
): Promise<readonly Clash[]> {
  if (networks.length === 0) return []
  const responses = await Promise.all(
    ['-4', '-6'].map((family) => programs.run('ip', [family, '-j', 'route', 'show'])),
  )
  const routes = responses
    .flatMap((text) => (text.trim() === '' ? [] : (JSON.parse(text) as readonly Route[])))
    .filter(({ dst, dev = '' }) => dst !== 'default' && !ownDevice.test(dev))
    // Nothing is behind an empty bridge, such as a former fallback network.
    .filter(({ dev = '', flags }) => !(dev.startsWith('br-') && flags?.includes('linkdown')))
  return networks.flatMap(({ name, device, subnets }) =>
    subnets.flatMap(({ subnet }) =>
      routes
        .filter(({ dst, dev = '' }) => dev !== device && overlap(subnet, dst))
        .map(({ dst, dev = '' }) => ({ network: name, subnet, route: dst, device: dev })),
    ),
  )
}

/** Whether a subnet overlaps a route's destination, which is either a CIDR or a single address. */
function overlap(subnet: string, route: string): boolean {
  const a = parseIpSubnet(subnet)
  const b = parseIpSubnet(route.includes('/') ? route : `${route}/${route.includes(':') ? 128 : 32}`)
  return a !== undefined && b !== undefined && doSubnetsOverlap(a, b)
}
