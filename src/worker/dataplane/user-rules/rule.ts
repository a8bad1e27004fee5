// The user's rules for forwarded packets, reduced to what decides whether a new client reaches a published port.
import { isDeepStrictEqual } from 'node:util'

export interface PortMatch {
  readonly ranges: readonly (readonly [first: number, last: number])[]
  readonly isNegated: boolean
  /** True if it tests the port that the client has connected to, as `--ctorigdstport` does. */
  readonly isOriginal: boolean
}

/** The conditions of a rule. A packet must meet each item of each list. */
export interface Match {
  /** Each item lists alternatives, as in `outputs` and `destinations`. */
  readonly protocols: readonly (readonly string[])[]
  /** Names of interfaces. A final `*` is a wildcard. */
  readonly outputs: readonly (readonly string[])[]
  readonly destinations: readonly (readonly string[])[]
  readonly ports: readonly PortMatch[]
  /** True if it may also test the port in a way that `ports` cannot express, such as with an ipset. */
  readonly hasUnknownPorts: boolean
  readonly input: string | undefined
  /** Whom the remaining conditions select: `most` if they only exclude clients, and `some` if in doubt. */
  readonly clients: 'all' | 'most' | 'some'
}

export interface UserRule extends Match {
  readonly verdict: 'pass' | 'stop'
  readonly chain: string
  readonly text: string
}

/** A chain that packets enter, with the rules of the chains that it jumps to in place of the jumps. */
export interface UserChain {
  readonly name: string
  readonly family: 'ip' | 'ip6' | 'inet'
  readonly rules: readonly UserRule[]
  /** Only for a chain of the host's own ports, which has no `rules`: the private sources that it names. */
  readonly sources?: readonly string[]
}

export type UserRules = readonly UserChain[]

export interface FirewallView {
  /** The destination port that the host's forward chains see, in each IP family. */
  readonly ports: Readonly<Record<'ip' | 'ip6', number>>
  /** A rule that names only the container's port, and that has no effect, because the firewall sees the other one. */
  readonly missedRule?: MissedRule
}

export type MissedRule = Pick<UserRule, 'chain' | 'text' | 'verdict'>

/** The chain in which Docker's users restrict their containers' traffic. */
export const dockerUserChain = 'DOCKER-USER'

export const anyPacket: Match = {
  protocols: [],
  outputs: [],
  destinations: [],
  ports: [],
  hasUnknownPorts: false,
  input: undefined,
  clients: 'all',
}

/** Stands in for rules that skepd cannot read. To be safe, it counts as naming and restricting every port. */
export const unreadableChain: UserChain = {
  name: dockerUserChain,
  family: 'inet',
  rules: [
    {
      ...anyPacket,
      hasUnknownPorts: true,
      clients: 'some',
      verdict: 'stop',
      chain: dockerUserChain,
      text: '',
    },
  ],
}

export interface ListedRule {
  readonly text: string
  readonly match: Match
  readonly target: UserRule['verdict'] | 'return' | { readonly chain: string }
}

/** Parses ports such as `80` and `8000-8010`, or `8000:8010` in iptables. */
export const parseRanges = (items: readonly string[]): PortMatch['ranges'] =>
  items.map((item) => {
    const [first = 0, last = first] = item.split(/[:-]/).map(Number)
    return [first, last]
  })

/** Whether an interface is one of Docker's. Packets that come from there are the containers' own. */
export const isOfContainers = (name = ''): boolean => /^(docker|br-([\da-f]{12}|[+*])$)/.test(name)

/** Limits a match to an input interface. */
export const withInput = (match: Match, input: string): Match =>
  isOfContainers(input) ? { ...match, input, clients: 'some' } : { ...match, input }

/** Returns the rules that a packet passes in a chain and in those that it jumps to, in order. */
export function inlineJumps(
  start: string,
  listRules: (chain: string) => readonly ListedRule[],
): readonly UserRule[] {
  const rules: UserRule[] = []
  const add = (rule: UserRule) => {
    // A block list has thousands of rules that differ only in their source.
    if (!isDeepStrictEqual(rules.at(-1), { ...rule, text: rules.at(-1)?.text })) rules.push(rule)
  }
  function visit(chain: string, outer: Match): void {
    for (const { text, match: own, target } of listRules(chain)) {
      const match = intersect(outer, own)
      const isLast = isDeepStrictEqual(own, anyPacket)
      if (typeof target === 'object') {
        const count = rules.length
        visit(target.chain, match)
        // A program such as fail2ban fills its chain later.
        if (rules.length === count) add({ ...match, clients: 'some', verdict: 'stop', chain, text })
        continue
      }
      if (target !== 'return') add({ ...match, verdict: target, chain, text })
      // A packet that returns from an inner chain may still meet the rules of the outer one.
      else if (!isLast)
        add({ ...match, ...(chain !== start && { clients: 'some' }), verdict: 'pass', chain, text })
      if (isLast) return
    }
  }
  visit(start, anyPacket)
  return rules
}

/**
 * Reduces a chain of the host's own ports to the IPv4 sources that it names, also in the chains that it jumps to. Only
 * private ones count, because block lists are long and change often.
 */
export function listSources(
  { name, family }: Pick<UserChain, 'name' | 'family'>,
  start: string,
  listLines: (chain: string) => readonly string[],
): UserRules {
  const chains = new Set([start])
  const sources = new Set<string>()
  for (const chain of chains) {
    for (const line of listLines(chain)) {
      for (const [, target = ''] of line.matchAll(/(?:-[jg]|jump|goto) ([^\s,]+)/g)) chains.add(target)
      const value = /(?:^| )(?:-s|ip saddr(?: !=)?) (\{[^}]*\}|\S+)/.exec(line)?.[1] ?? ''
      for (const source of listPrivateSources(value)) sources.add(source)
    }
  }
  return sources.size === 0 ? [] : [{ name, family, rules: [], sources: [...sources] }]
}

export const listPrivateSources = (text: string): readonly string[] =>
  text.match(/(?<![\d.])(10|100|172|192\.168)\.[\d./]+/g) ?? []

const intersect = (a: Match, b: Match): Match => ({
  protocols: [...a.protocols, ...b.protocols],
  outputs: [...a.outputs, ...b.outputs],
  destinations: [...a.destinations, ...b.destinations],
  ports: [...a.ports, ...b.ports],
  hasUnknownPorts: a.hasUnknownPorts || b.hasUnknownPorts,
  input: b.input ?? a.input,
  clients: a.clients === 'some' || b.clients === 'all' ? a.clients : b.clients,
})
