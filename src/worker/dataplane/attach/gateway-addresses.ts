import { existsSync } from 'node:fs'
import type { Env } from '../../../env/env.js'
import { SwarmError } from '../../../model/errors.js'
import { formatIp, parseIpSubnet } from '../../../model/ip.js'
import { gatewaySubnet, gatewaySubnet6 } from '../addresses.js'

/** Whether the host's kernel supports IPv6. If not, gateway endpoints get only IPv4 addresses. */
export const hostHasIpv6 = (): boolean => existsSync('/proc/net/if_inet6')

/** Containers get the host numbers `first` to `last` in the IPv4 and IPv6 subnets. Number 1 is the gateway. */
const first = 2
const last = 0xfffe

/**
 * Chooses the addresses of the interface that connects a container to the host, for engines that do not assign them.
 * @param taken the addresses of the other containers, without prefix length.
 * @returns addresses without prefix length, IPv4 first.
 */
export function chooseGatewayAddresses(env: Env, taken: ReadonlySet<string>): readonly string[] {
  const count = last - first + 1
  // Start at a random address. That makes it unlikely to reuse a just-released one, which may have conntrack entries.
  const start = env.randomInt(count)
  for (let tried = 0; tried < count; tried++) {
    const number = first + ((start + tried) % count)
    const address = addressIn(gatewaySubnet, number)
    if (!taken.has(address)) return [address, ...(hostHasIpv6() ? [addressIn(gatewaySubnet6, number)] : [])]
  }
  throw new SwarmError(
    'FailedPrecondition',
    `this node has no address left in ${gatewaySubnet} for a container`,
  )
}

function addressIn(text: string, number: number): string {
  const subnet = parseIpSubnet(text)
  if (subnet === undefined) throw new SwarmError('Internal', `${text} is not a subnet`)
  return formatIp({ family: subnet.family, value: subnet.base + BigInt(number) })
}
