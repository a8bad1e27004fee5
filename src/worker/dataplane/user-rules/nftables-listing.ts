// Finds the user's rules for forwarded packets in the output of `nft`. With Docker's nftables backend, there is no
// DOCKER-USER, and users write base chains of their own.
import {
  anyPacket,
  inlineJumps,
  isOfContainers,
  listSources,
  parseRanges,
  withInput,
  type ListedRule,
  type Match,
  type UserChain,
  type UserRules,
} from './rule.js'

export interface UserTable {
  readonly family: UserChain['family']
  readonly name: string
}

/** Whether Skep or a container engine fills this table. */
export const isManagedTable = (name: string): boolean =>
  /^(skep|skep_probe|docker-bridges|netavark)$/.test(name)

/** Returns the tables that have a forward or input chain of the user's. @param listing the output of `nft list chains`. */
export function findUserTables(listing: string): readonly UserTable[] {
  return listing.split(/^table /m).flatMap((block) => {
    const [family, name = ''] = block.split(' ', 2)
    if (family !== 'ip' && family !== 'ip6' && family !== 'inet') return []
    const isUsed =
      !isManagedTable(name) && listBaseChains(family, name, splitChains(block), 'forward|input').length > 0
    return isUsed ? { family, name } : []
  })
}

/** Returns the names of the sets of ports that the rules of a table use. */
export const findPortSets = (listing: string): readonly string[] => [
  ...new Set(listing.match(/(?<=(?<!\. \w+) dport (!= )?@)\S+/g)),
]

/**
 * @param listing the output of `nft --terse --stateless list table`.
 * @param sets the output of `nft list set` for each set of `findPortSets`.
 */
export function parseNftTable(
  { family, name: table }: UserTable,
  listing: string,
  sets: ReadonlyMap<string, string>,
): UserRules {
  const chains = splitChains(listing)
  const inlineSets = (line: string) =>
    line.replaceAll(/@(\S+)/g, (reference, name: string) => {
      const set = sets.get(name)
      return set === undefined ? reference : (/elements = (\{[^}]*\})/.exec(set)?.[1] ?? '{ 0 }')
    })
  function listRules(chain: string): readonly ListedRule[] {
    const lines = chains.get(chain) ?? []
    const rules = lines.flatMap((text) =>
      expandVerdictMap(inlineSets(text).replaceAll(/\s+/g, ' ')).flatMap(
        (line) => parseRule(line, text) ?? [],
      ),
    )
    const drops = lines.some((line) => line.endsWith('; policy drop;'))
    return drops ? [...rules, { text: 'policy drop', match: anyPacket, target: 'stop' }] : rules
  }
  const forward = listBaseChains(family, table, chains, 'forward').map((chain) => ({
    name: `${family} ${table} ${chain}`,
    family,
    rules: inlineJumps(chain, listRules),
  }))
  const input = listBaseChains(family, table, chains, 'input').flatMap((chain) =>
    listSources({ name: `${family} ${table} ${chain}`, family }, chain, (name) => chains.get(name) ?? []),
  )
  return [...forward, ...input]
}

/** Returns the lines of each chain. */
const splitChains = (listing: string): ReadonlyMap<string, readonly string[]> =>
  new Map(
    [...listing.matchAll(/^\tchain (\S+) \{\n((?:\t\t.*\n)*)/gm)].map(([, name = '', body = '']) => [
      name,
      body.split('\n').map((line) => line.trim()),
    ]),
  )

/** Returns the chains at some hooks, without those that `iptables` manages. */
const listBaseChains = (
  family: string,
  table: string,
  chains: ReadonlyMap<string, readonly string[]>,
  hooks: string,
) =>
  [...chains]
    .filter(([, lines]) => lines.some((line) => new RegExp(`^type filter hook (${hooks}) `).test(line)))
    .map(([name]) => name)
    .filter(
      (name) =>
        !/^(FORWARD|INPUT)$/.test(name) || family === 'inet' || !/^(filter|mangle|security)$/.test(table),
    )

/** Turns `tcp dport vmap { 80 : drop, 81 : accept }` into one rule for each element. */
function expandVerdictMap(line: string): readonly string[] {
  const [, key, elements] = /^(.*) vmap \{ (.*) \}/.exec(line) ?? []
  return elements?.split(', ').map((element) => `${key} ${element.replace(' : ', ' ')}`) ?? [line]
}

/** Returns undefined for a rule that decides nothing about new connections. */
function parseRule(line: string, text: string): ListedRule | undefined {
  const bare = ` ${line}`.replaceAll(/ (comment|prefix) "[^"]*"| (counter|log|level \w+)(?= |$)/g, '')
  const [, conditions = '', verdict, chain] =
    /^(.*?) (accept|drop|reject|return|queue|vmap|(?:jump|goto) (\S+))(?= |$)/.exec(bare) ?? []
  const match = parseMatch(conditions)
  if (verdict === undefined || match === undefined) return undefined
  if (chain !== undefined) return { text, match, target: { chain } }
  if (verdict === 'return') return { text, match, target: 'return' }
  return { text, match, target: verdict === 'accept' ? 'pass' : 'stop' }
}

/** Matches one condition, such as `tcp dport != { 80, 443 }`, but no part of a concatenation. */
const condition =
  /(?<! \.) (\w+ dport|ct original proto-dst|meta l4proto|ip protocol|ip6 nexthdr|ip6? [sd]addr|[io]if(?:name)?|ct (?:state|status|direction)|meta nfproto) (!= )?(\{[^}]*\}|[^ .<>]\S*)/g

function parseMatch(conditions: string): Match | undefined {
  const rest = conditions.replaceAll(condition, '')
  let match: Match =
    rest === '' ? anyPacket : { ...anyPacket, clients: 'some', hasUnknownPorts: rest.includes(' dport') }
  for (const [, key = '', not, value = ''] of conditions.matchAll(condition)) {
    const next = addCondition(match, key, value.match(/[^\s{},"]+/g) ?? [], not !== undefined)
    if (next === undefined) return undefined
    match = next
  }
  return match
}

/** Returns undefined if no new connection meets the condition. */
function addCondition(
  match: Match,
  key: string,
  values: readonly string[],
  isNegated: boolean,
): Match | undefined {
  if (key.endsWith(' dport') || key === 'ct original proto-dst') {
    const [protocol = ''] = key.split(' ')
    const port = { ranges: parseRanges(values), isNegated, isOriginal: protocol === 'ct' }
    if (port.ranges.flat().some(Number.isNaN)) return { ...match, hasUnknownPorts: true, clients: 'some' }
    const protocols = protocol === 'ct' || protocol === 'th' ? match.protocols : [[protocol]]
    return { ...match, protocols, ports: [...match.ports, port] }
  }
  if (key.startsWith('ct '))
    return values.some((value) => /^(new|dnat|original)$/.test(value)) === isNegated ? undefined : match
  if (key === 'meta nfproto') return match
  if (isNegated) return match.clients === 'all' ? { ...match, clients: 'most' } : match
  if (key.endsWith(' saddr') || values.some((value) => value.startsWith('@')))
    return { ...match, clients: 'some' }
  if (key.endsWith(' daddr')) return { ...match, destinations: [values] }
  if (key.startsWith('oif')) return { ...match, outputs: [values] }
  if (key.startsWith('iif'))
    return withInput(match, values.filter((name) => !isOfContainers(name)).join() || values.join())
  return { ...match, protocols: [values] }
}
