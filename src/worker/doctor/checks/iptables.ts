import {
  dockerGateway,
  dockerGatewaySubnet,
  gatewayAddress,
  gatewaySubnet,
} from '../../dataplane/addresses.js'
import type { IptablesState } from '../facts.js'
import { warn, type Verdict } from '../finding.js'
import { check } from './check.js'

/** Finds the user's firewall rules that were written for Docker's swarm mode and no longer match traffic under Skep. */
export const iptablesCheck = check('rules for Docker', 'iptables', (state) =>
  Object.entries(state.listings).flatMap(([program, listing]) => {
    const rules = parseRules(listing)
    const userChains = chainsBelow('DOCKER-USER', rules)
    const inputChains = chainsBelow('INPUT', rules)
    return rules.flatMap((rule) => {
      if (!userChains.has(rule.chain) && !inputChains.has(rule.chain)) return []
      const mistakes = [
        ...(userChains.has(rule.chain) ? portMistakes(rule, state.ports) : []),
        ...gatewayMistakes(rule, state.isDockerGatewayFree),
      ]
      return mistakes.filter((one) => !isFixed(one, rule, rules)).map((one) => verdict(program, rule, one))
    })
  }),
)

interface FilterRule {
  readonly chain: string
  /** The rule's position in its chain, starting at 1. */
  readonly number: number
  /** The rule's arguments, such as `-p tcp -m tcp --dport 8000 -j DROP`. */
  readonly text: string
}

interface Mistake {
  readonly effect: string
  /** The corrected rule, which has the intended effect under Skep. */
  readonly corrected: string
  /**
   * Set if the user should replace their rule with `corrected`. Otherwise they should add `corrected` and keep the
   * original, which still applies to other containers.
   */
  readonly replaces?: true
}

function parseRules(listing: string): readonly FilterRule[] {
  const counts = new Map<string, number>()
  return [...listing.matchAll(/^-A (\S+) ?(.*)$/gm)].map(([, chain = '', text = '']) => {
    const number = (counts.get(chain) ?? 0) + 1
    counts.set(chain, number)
    return { chain, number, text }
  })
}

/** Returns the given chain and all chains that are reachable from it. */
function chainsBelow(first: string, rules: readonly FilterRule[]): ReadonlySet<string> {
  const chains = new Set([first])
  for (const name of chains) {
    for (const { chain, text } of rules)
      if (chain === name) chains.add(/-[jg] (\S+)$/.exec(text)?.[1] ?? first)
  }
  return chains
}

/**
 * Finds DOCKER-USER rules that match a published port. With Docker's routing mesh, that chain sees the published port.
 * With Skep it sees the container's port, as with `docker run -p`.
 */
function portMistakes({ text }: FilterRule, ports: IptablesState['ports']): readonly Mistake[] {
  const [match, not, list] = /(?:-m multiport )?(! )?--dports? (\S+) ?/.exec(text) ?? []
  if (match === undefined || list === undefined || text.includes('--ctorigdstport')) return []
  const ranges = list.split(',')
  const covers = (port: number) =>
    ranges.some((range) => {
      const [low = 0, high = low] = range.split(':').map(Number)
      return low <= port && port <= high
    })
  const withMatches = (rule: string, matches: readonly string[]) =>
    rule
      .replace(/(?=-[jg] \S+)|$/, matches.map((one) => ` -m conntrack ${one} `).join(''))
      .replace(/ +/g, ' ')
  const rest = text.replace(match, '')
  const missed = ports.filter(
    ({ protocol, published, target }) =>
      text.includes(`-p ${protocol} `) && covers(published) && !covers(target),
  )
  return missed.map(({ protocol, published, target }) => ({
    effect: `sees port ${target} instead of the published port ${published}/${protocol}`,
    ...(not === undefined
      ? { corrected: withMatches(rest, [`--ctorigdstport ${published} --ctdir ORIGINAL`]) }
      : {
          corrected: withMatches(
            text,
            ranges.map((range) => `! --ctorigdstport ${range}`),
          ),
          replaces: true,
        }),
  }))
}

/**
 * Finds rules that refer to Docker's `docker_gwbridge`, by name or by address.
 * @param isFree true if none of the host's networks contains the usual gateway address of `docker_gwbridge`.
 */
function gatewayMistakes({ text }: FilterRule, isFree: boolean): readonly Mistake[] {
  const hasBridge = text.includes(' docker_gwbridge')
  if (!isFree && !hasBridge) return []
  const renumbered = text
    .replaceAll(dockerGatewaySubnet, gatewaySubnet)
    .replaceAll(`${dockerGateway}/32`, `${gatewayAddress}/32`)
  const corrected = renumbered.replace(/(-[io]) docker_gwbridge/g, '$1 skg+')
  if (corrected === text) return []
  return [
    {
      effect: `expects Docker's docker_gwbridge, but containers use interfaces skg+ and ${gatewaySubnet}`,
      corrected,
      replaces: true,
    },
  ]
}

function isFixed({ corrected }: Mistake, { chain }: FilterRule, rules: readonly FilterRule[]): boolean {
  // Normalizes rules before comparing them, because iptables may omit a match (`-m tcp`) that has no options.
  const canonical = (text: string) => text.replace(/-m (tcp|udp|sctp) | --ctdir ORIGINAL/g, '').trim()
  return rules.some((rule) => rule.chain === chain && canonical(rule.text) === canonical(corrected))
}

function verdict(
  program: string,
  { chain, number, text }: FilterRule,
  { effect, corrected, replaces }: Mistake,
): Verdict {
  const [action, flag] = replaces ? ['Replace it', '-R'] : ['Add a rule for the original port', '-I']
  return warn(
    `${program} rule "${chain} ${text}" ${effect}`,
    `${action}: \`${program} ${flag} ${chain} ${number} ${corrected}\`, and in the firewall’s own configuration`,
  )
}
