import { isIP } from 'node:net'
import { groupBy } from '../../env/group-by.js'
import type { LabelParser } from './parsers.js'

const maxPublishAddresses = 32

/** Parses `skep.publish-addr`, which limits the host addresses on which a service's ports are published. */
export const publishAddrs: LabelParser<readonly string[]> = {
  expected: `up to ${maxPublishAddresses} comma-separated addresses, subnets or interfaces (192.0.2.7, 10.0.0.0/8, eth0), and any for single ports (5432=127.0.0.1, 53/udp=eth0)`,
  parse(text) {
    const parts = text.split(',').map((part) => part.trim())
    const entries = parts.map(splitEntry)
    const general = entries.filter(({ port }) => port === '')
    return general.length <= maxPublishAddresses && entries.every(({ addr }) => isPublishAddr(addr))
      ? parts
      : undefined
  },
}

/**
 * Splits a `skep.publish-addr` entry, such as `53/udp=eth0`, into port and address. The protocol defaults to `tcp`. If
 * the entry has no port, `port` is empty.
 */
function splitEntry(entry: string): { readonly port: string; readonly addr: string } {
  const [, number, protocol = 'tcp', addr = entry] =
    /^(:?[1-9]\d{0,4})(?:\/(tcp|udp|sctp))?=(.*)$/.exec(entry) ?? []
  return { port: number === undefined ? '' : `${number}/${protocol}`, addr }
}

/**
 * Returns a lookup of the addresses at which a port is published. It prefers entries for the published port
 * (`5432=127.0.0.1`), then for the container port (`:5432=127.0.0.1`), then those without a port. An empty result means
 * all addresses.
 */
export function publishAddrsOfPorts(
  publishAddr: readonly string[],
): (published: number, target: number, protocol: string) => readonly string[] {
  const byPort = groupBy(publishAddr.map(splitEntry), ({ port }) => port)
  return (published, target, protocol) =>
    (
      byPort.get(`${published}/${protocol}`) ??
      byPort.get(`:${target}/${protocol}`) ??
      byPort.get('') ??
      []
    ).map(({ addr }) => addr)
}

/**
 * Accepts ordinary interface names, though not every odd name that Linux allows. Text with only digits and dots is
 * rejected, because it is probably a mistyped IP address.
 */
export const isInterfaceName = (text: string): boolean => /^(?![\d.]+$)[a-zA-Z0-9][\w.@-]{0,14}$/.test(text)

function isPublishAddr(text: string): boolean {
  const [address = '', prefix, ...rest] = text.split('/')
  const version = isIP(address)
  if (version === 0) return isInterfaceName(text)
  if (prefix === undefined) return true
  return rest.length === 0 && /^\d{1,3}$/.test(prefix) && Number(prefix) <= (version === 4 ? 32 : 128)
}
