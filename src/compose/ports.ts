import { isIP } from 'node:net'
import type { Mapping } from './tree.js'

const pattern =
  /^(?:(?<ip>.*):(?=[^:]*:))?(?:(?<published>[\d-]*):)?(?<target>\d+(?:-\d+)?)(?:\/(?<protocol>tcp|udp|sctp))?$/i

interface Range {
  readonly first: number
  readonly count: number
}

/**
 * Parses `127.0.0.1:8000-8001:80-81/udp` and its shorter forms. Ranges expand to one entry per port. A published range
 * with a single target stays one entry, and means any port in that range.
 * @throws {Error} for invalid syntax.
 */
export function parsePort(text: string): readonly Mapping[] {
  const { ip = '', published = '', target = '', protocol = 'tcp' } = pattern.exec(text)?.groups ?? {}
  const targets = range(target)
  const sources = published === '' ? undefined : range(published)
  const invalid = new Error(`invalid port ${JSON.stringify(text)}`)
  const address = ip.replace(/^\[|\]$/g, '')
  if (address !== '' && isIP(address) === 0)
    throw new Error(`${address} is not an IP address; write one such as 127.0.0.1`)
  if (targets === undefined || (published !== '' && sources === undefined)) throw invalid
  if (sources !== undefined && sources.count !== targets.count && targets.count !== 1) throw invalid
  return Array.from({ length: targets.count }, (_, index) => ({
    mode: 'ingress',
    ...(ip === '' ? {} : { host_ip: address }),
    target: targets.first + index,
    ...(sources === undefined
      ? {}
      : { published: sources.count === targets.count ? String(sources.first + index) : published }),
    protocol: protocol.toLowerCase(),
  }))
}

function range(text: string): Range | undefined {
  const [, first = '', last = first] = /^(\d+)(?:-(\d+))?$/.exec(text) ?? []
  const count = Number(last) - Number(first) + 1
  return first === '' || count < 1 || Number(last) > 65535 ? undefined : { first: Number(first), count }
}
