// Decides whether the user's iptables rules in DOCKER-USER restrict a published port. Skep publishes such a port only
// on IPv4, because IPv6 clients would bypass the rules: they connect to Skep's IPv6 proxy on the host, so their packets
// pass INPUT instead of FORWARD, and users rarely repeat their rules for ip6tables.
import { isInSubnet, parseIp, parseIpSubnet } from '../../../model/networks/ip.js'

/** The rules of DOCKER-USER in each IP family, as lines of `iptables -S` without `-A DOCKER-USER`. */
export type UserRules = readonly (readonly string[])[]

/** Stands in for rules that skepd cannot read. To be safe, it counts as restricting every port. */
export const unknownUserRules: UserRules = [[' -j DROP']]

/** A port of the routing mesh, as the host's firewall sees it. */
interface Destination {
  readonly protocol: string
  readonly port: number
  /** The IPv4 address of the gateway namespace. */
  readonly address: string
}

/**
 * Matches a rule that cannot affect clients of a published port, because it applies to containers' outgoing traffic, to
 * other networks, or to invalid packets.
 */
const otherTraffic = /(?<!!) (-i (docker|br-)|-o (?!docker)|--ctstate INVALID )/
/** Matches a rule that lets all clients of some ports or of an interface pass. */
const passesAllClients =
  /^( (-i|-p|--dports?|--ctorigdstport) \S+| -m (tcp|udp|sctp|multiport|conntrack))* -j (ACCEPT|RETURN)$/
/** Matches a rule that may stop a packet. That includes a jump to any other chain. */
const mayStop = / -[jg] (?!(ACCEPT|RETURN|LOG|NFLOG)( |$))/

/** Whether a rule may keep some client from this port. Returns true if in doubt. */
export function isRestricted(userRules: UserRules, destination: Destination): boolean {
  return userRules.some((chain) => restricts(chain, destination))
}

function restricts(chain: readonly string[], destination: Destination): boolean {
  const openInterfaces = new Set<string | undefined>()
  for (const line of chain) {
    const rule = line.replace(/ -m comment --comment ("([^"\\]|\\.)*"|\S+)/, '')
    if (!concerns(rule, destination)) continue
    const inInterface = /(?<!!) -i (\S+)/.exec(rule)?.[1]
    if (passesAllClients.test(rule)) {
      if (inInterface === undefined) return false
      openInterfaces.add(inInterface)
    } else if (mayStop.test(rule) && !openInterfaces.has(inInterface)) return true
  }
  return false
}

function concerns(rule: string, { protocol, port, address }: Destination): boolean {
  if (otherTraffic.test(rule)) return false
  const subnet = parseIpSubnet(/(?<!!) -d (\S+)/.exec(rule)?.[1] ?? '')
  const ip = parseIp(address)
  if (subnet?.family === 4 && ip !== undefined && !isInSubnet(subnet, ip)) return false
  const match = parsePortMatch(rule)
  if ((match.protocol ?? protocol) !== protocol) return false
  return match.ranges.length === 0 || match.ranges.some((range) => containsPort(range, port))
}

/** Returns a rule's protocol, and its destination ports, such as `80` and `8000:8010`. Ignores negated ones. */
export function parsePortMatch(rule: string) {
  const lists = rule.match(/(?<=[^!] --(dports?|ctorigdstport) )\S+/g) ?? []
  return { protocol: /(?<!!) -p (\w+)/.exec(rule)?.[1], ranges: lists.flatMap((list) => list.split(',')) }
}

export function containsPort(range: string, port: number): boolean {
  const [first = 0, last = first] = range.split(':').map(Number)
  return first <= port && port <= last
}
