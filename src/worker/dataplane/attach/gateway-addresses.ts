import { existsSync } from 'node:fs'
import type { Env } from '../../../env/env.js'
import { SwarmError } from '../../../model/errors.js'
import { formatIp, parseIpSubnet } from '../../../model/ip.js'
import { gatewaySubnet, gatewaySubnet6 } from '../addresses.js'

/** Whether the host's kernel has IPv6. Without it, legs have IPv4 only. */
export const hostHasIpv6 = (): boolean => existsSync('/proc/net/if_inet6')

/** The first is the gateway's; both ranges have an address for each number below. */
const first = 2
const last = 0xfffe

/**
 * Picks the addresses of a gateway leg, for engines that do not do it themselves.
 * @param taken plain addresses of the other legs.
 * @returns IPv4 first, without a prefix.
 */
export function chooseGatewayAddresses(env: Env, taken: ReadonlySet<string>): readonly string[] {
  const count = last - first + 1
  // Not the address that was released last: the kernel may still remember its connections.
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
