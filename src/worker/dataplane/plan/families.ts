import { isIpv6, meshSubnets, meshSubnets6 } from '../addresses.js'
import type { NftName } from './nft.js'

/** The nftables keywords and Skep's address ranges for each IP family. */
export const families = [
  {
    ip: 'ip',
    nfproto: 'ipv4',
    type: 'ipv4_addr',
    ttl: 'ip ttl',
    meshSubnets,
    /** Returns the name of this family's variant of a set or map. */
    name: (name: NftName): NftName => name,
    is: (element: string) => !isElement6(element),
  },
  {
    ip: 'ip6',
    nfproto: 'ipv6',
    type: 'ipv6_addr',
    ttl: 'ip6 hoplimit',
    meshSubnets: meshSubnets6,
    name: (name: NftName): NftName => `${name}6`,
    is: isElement6,
  },
] as const
export type Family = (typeof families)[number]

export const getFamily = (address: string): Family => families[isIpv6(address) ? 1 : 0]

/** Splits the elements of an nftables set or map by IP family. The keys are the values of `Family.ip`. */
export const byFamily = (elements: readonly string[]): Readonly<Record<Family['ip'], readonly string[]>> => ({
  ip: elements.filter((element) => !isElement6(element)),
  ip6: elements.filter(isElement6),
})

/** @param element an nftables set or map element: one address, or several joined by ` . ` or ` : `. */
function isElement6(element: string): boolean {
  const end = element.indexOf(' ')
  return isIpv6(end === -1 ? element : element.slice(0, end))
}
