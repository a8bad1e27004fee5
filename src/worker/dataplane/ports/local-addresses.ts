import type { networkInterfaces } from 'node:os'
import { isSubnetWithin, parseIp, parseIpSubnet, type IpSubnet } from '../../../model/ip.js'
import { reservedSubnetIn } from '../../../model/reserved-ranges.js'
import { hostPrefix } from '../addresses.js'

export type Interfaces = ReturnType<typeof networkInterfaces>

/**
 * Addresses of this host, without those that need the name of an interface (`fe80::…`) and those that Skep made.
 * @param places addresses, subnets and names of interfaces that they must belong to. Empty: all.
 */
export function localAddresses(interfaces: Interfaces, places: readonly string[]): readonly string[] {
  const desired = places.flatMap((place) => subnetIn(place) ?? [])
  const isDesired = (device: string, text: string) => {
    const address = parseIpSubnet(hostPrefix(text))
    if (address === undefined || text.startsWith('fe80:') || reservedSubnetIn(address) !== undefined)
      return false
    if (places.length === 0 || places.includes(device)) return true
    return desired.some((subnet) => isSubnetWithin(subnet, address))
  }
  const listed = Object.entries(interfaces).flatMap(([device, infos = []]) =>
    infos.map(({ address }) => address).filter((address) => isDesired(device, address)),
  )
  // The host has all of 127.0.0.0/8, but lists only one address of it.
  return [...new Set([...listed, ...places.filter((place) => /^127(\.\d+){3}$/.test(place))])]
}

/** Undefined for the name of an interface. */
function subnetIn(place: string): IpSubnet | undefined {
  // As in Docker, the unspecified address stands for all of its family.
  if (parseIp(place)?.value === 0n) return parseIpSubnet(`${place}/0`)
  return parseIpSubnet(place.includes('/') ? place : hostPrefix(place))
}
