// Finds the user's rules for forwarded packets in the output of `iptables -S`.
import { groupBy } from '../../../env/group-by.js'
import {
  anyPacket,
  dockerUserChain,
  inlineJumps,
  listSources,
  parseRanges,
  withInput,
  type ListedRule,
  type Match,
  type UserRules,
} from './rule.js'

/** Returns DOCKER-USER, the part of FORWARD before the rule with which Skep accepts its packets, and INPUT's sources. */
export function parseIptables(family: 'ip' | 'ip6', lines: readonly string[]): UserRules {
  const declared = new Set(lines.filter((line) => line.startsWith('-N ')).map((line) => line.slice(3)))
  const chains = groupBy(
    lines.filter((line) => line.startsWith('-A ')),
    (line) => line.split(' ', 2)[1],
  )
  function listRules(chain: string): readonly ListedRule[] {
    const texts = (chains.get(chain) ?? []).map((line) => line.slice(`-A ${chain} `.length))
    const end = texts.findIndex((text) => text.endsWith(' --comment skep -j ACCEPT'))
    return (end === -1 ? texts : texts.slice(0, end)).flatMap((text) => parseRule(text, declared) ?? [])
  }
  const forward = [dockerUserChain, 'FORWARD']
    .map((name) => ({ name, family, rules: inlineJumps(name, listRules) }))
    .filter(({ rules }) => rules.length > 0)
  return [...forward, ...listSources({ name: 'INPUT', family }, 'INPUT', (name) => chains.get(name) ?? [])]
}

/** Whether Docker fills this chain. */
export const isEngineChain = (chain: string): boolean =>
  /^DOCKER(-(BRIDGE|CT|FORWARD|INGRESS|INTERNAL|ISOLATION-STAGE-\d))?$/.test(chain)

/** Returns undefined for a rule that decides nothing about new connections. */
function parseRule(text: string, declared: ReadonlySet<string>): ListedRule | undefined {
  const bare = ` ${text}`.replaceAll(/ "([^"\\]|\\.)*"/g, ' _')
  const [, conditions = '', name = ''] = /^(.*) -[jg] (\S+)/.exec(bare) ?? []
  const target = parseTarget(name, declared)
  const match = parseMatch(conditions)
  return target && match && { text, match, target }
}

function parseTarget(name: string, declared: ReadonlySet<string>): ListedRule['target'] | undefined {
  if (name === 'ACCEPT') return 'pass'
  if (name === 'RETURN') return 'return'
  if (name === '' || name === dockerUserChain || isEngineChain(name)) return undefined
  if (declared.has(name)) return { chain: name }
  return /^(NF|U)?LOG$|MARK$|^(SET|TCPMSS|AUDIT)$/.test(name) ? undefined : 'stop'
}

function parseMatch(conditions: string): Match | undefined {
  let match = anyPacket
  for (const [, not, option = '', text = ''] of conditions.matchAll(/( !)? (-\S+)((?: [^-! ]\S*)*)/g)) {
    const next = addCondition(match, option, text.trim(), not !== undefined)
    if (next === undefined) return undefined
    match = next
  }
  return match
}

/** Returns undefined if no new connection meets the condition. */
function addCondition(match: Match, option: string, value: string, isNegated: boolean): Match | undefined {
  const values = value.split(',')
  if (option === '-m' || option === '--comment') return match
  if (/^--(dports?|ports|ctorigdstport)$/.test(option)) {
    const port = { ranges: parseRanges(values), isNegated, isOriginal: option === '--ctorigdstport' }
    return { ...match, ports: [...match.ports, port] }
  }
  if (option === '--ctstate' || option === '--state')
    return (values.includes('NEW') || values.includes('DNAT')) === isNegated ? undefined : match
  if (option === '--ctdir') return value === 'ORIGINAL' ? match : undefined
  if (option === '--match-set' && value.includes('dst'))
    return { ...match, hasUnknownPorts: true, clients: 'some' }
  if (isNegated) return match.clients === 'all' ? { ...match, clients: 'most' } : match
  if (option === '-p') return { ...match, protocols: [values] }
  if (option === '-d') return { ...match, destinations: [values] }
  if (option === '-o') return { ...match, outputs: [[value.replace(/\+$/, '*')]] }
  if (option === '-i') return withInput(match, value)
  if (option === '--tcp-flags' && value.endsWith(' SYN')) return match
  return { ...match, clients: 'some' }
}
