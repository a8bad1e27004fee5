import { parseIp } from '../networks/ip.js'
import { commaList, type LabelParser } from './parsers.js'

/** The IPv4 address that a service's only replica always has in one network. */
export interface FixedAddress {
  readonly networkName: string
  /** Without a prefix length. */
  readonly address: string
}

export const fixedAddresses: LabelParser<readonly FixedAddress[]> = {
  expected: 'one IPv4 address for each network, comma-separated (shop_default=172.20.0.53)',
  parse(text) {
    const entries = commaList(parseEntry)(text)
    const networkNames = new Set(entries?.map(({ networkName }) => networkName))
    return networkNames.size === entries?.length ? entries : undefined
  },
}

function parseEntry(text: string): FixedAddress | undefined {
  const [, networkName = '', address = ''] = /^([\w.-]+)=(.+)$/.exec(text) ?? []
  return parseIp(address)?.family === 4 ? { networkName, address } : undefined
}
