import { isIPv4 } from 'node:net'
import { networkInterfaces } from 'node:os'
import {
  isSubnetWithin,
  parseIp,
  parseIpOrSubnet,
  parseIpSubnet,
  type IpSubnet,
} from '../../../model/networks/ip.js'
import { findReservedSubnet } from '../../../model/networks/reserved-ranges.js'
import { hostPrefix } from '../addresses.js'

export type Interfaces = ReturnType<typeof networkInterfaces>

/**
 * Returns this host's addresses, except IPv6 link-local ones (`fe80::…`) and Skep's own.
 * @param publishAddrs limits the result to these addresses, subnets and interface names. Empty means no limit.
 */
export function localAddresses(interfaces: Interfaces, publishAddrs: readonly string[]): readonly string[] {
  const subnets = publishAddrs.flatMap((entry) => parseAddressOrSubnet(entry) ?? [])
  const isSelected = (device: string, text: string) => {
    const address = parseIpSubnet(hostPrefix(text))
    if (address === undefined || text.startsWith('fe80:') || findReservedSubnet(address) !== undefined)
      return false
    if (publishAddrs.length === 0 || publishAddrs.includes(device)) return true
    return subnets.some((subnet) => isSubnetWithin(subnet, address))
  }

  const selected = new Set<string>()
  for (const [device, infos = []] of Object.entries(interfaces)) {
    for (const { address } of infos) if (isSelected(device, address)) selected.add(address)
  }
  // All of 127.0.0.0/8 is local, but the loopback interface normally lists only 127.0.0.1.
  for (const entry of publishAddrs) if (/^127(\.\d+){3}$/.test(entry)) selected.add(entry)
  return [...selected]
}

/** Whether one of this host's addresses is among these addresses, subnets and interface names. */
export function includesAddress(
  interfaces: Interfaces,
  publishAddrs: readonly string[],
  text: string,
): boolean {
  const address = parseIpSubnet(hostPrefix(text))
  return publishAddrs.some((entry) => {
    const subnet = parseAddressOrSubnet(entry)
    if (subnet === undefined) return localAddresses(interfaces, [entry]).includes(text)
    return address !== undefined && isSubnetWithin(subnet, address)
  })
}

/** Whether an entry of `publishAddrs` is one IPv4 address, and none of Skep's own. */
export function isSingleIpv4(entry: string): boolean {
  if (!isIPv4(entry) || entry === '0.0.0.0') return false
  const subnet = parseAddressOrSubnet(entry)
  return subnet !== undefined && findReservedSubnet(subnet) === undefined
}

/** Matches loopback and the engines' bridges. No packet leaves the host through them, and bridges change often. */
const innerDevice = /^(lo|docker0|docker_gwbridge|br-[\da-f]{12}|(cni-)?podman\d+)$/

/** Returns the source addresses that a container's outgoing connection can get when this host masquerades it. */
export function listSourceAddresses(): readonly string[] {
  const outer = Object.entries(networkInterfaces()).filter(([device]) => !innerDevice.test(device))
  return localAddresses(Object.fromEntries(outer), [])
}

/** Parses an address or a subnet. Returns undefined for an interface name. */
function parseAddressOrSubnet(entry: string): IpSubnet | undefined {
  // As in Docker, `0.0.0.0` and `::` stand for all addresses of their family.
  if (parseIp(entry)?.value === 0n) return parseIpSubnet(`${entry}/0`)
  return parseIpOrSubnet(entry)
}
