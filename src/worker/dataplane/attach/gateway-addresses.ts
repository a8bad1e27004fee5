import type { Env } from '../../../env/env.js'
import { wrongState } from '../../../model/errors.js'
import { addressIn, withPrefixOf, type Gateway } from '../gateway.js'

/**
 * Chooses the addresses of the interface that connects a container to the host, for engines that do not assign them.
 * @param taken the addresses of the other containers, without prefix length.
 * @returns addresses with prefix length, IPv4 first.
 * @throws {SwarmError} FailedPrecondition if the subnet is full.
 */
export function chooseGatewayAddresses(
  env: Env,
  { subnets }: Gateway,
  taken: readonly string[],
): readonly string[] {
  const used = new Set([...taken, ...subnets.flatMap(({ gateway, router }) => [gateway, router])])
  const [{ subnet: subnet4 }] = subnets
  // The first and the last address of the subnet are not for hosts.
  const count = 2 ** (32 - Number(subnet4.split('/')[1])) - 2
  // Start at a random address. That makes it unlikely to reuse a just-released one, which may have conntrack entries.
  const start = env.randomInt(count)
  for (let tried = 0; tried < count; tried++) {
    const offset = 1 + ((start + tried) % count)
    if (subnets.every(({ subnet }) => !used.has(addressIn(subnet, offset))))
      return subnets.map(({ subnet }) => withPrefixOf(subnet, addressIn(subnet, offset)))
  }
  throw wrongState(`this node has no address left in ${subnet4} for a container`)
}
