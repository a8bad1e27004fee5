// Finds the text of the firewall rule that dropped a test packet, so that `skep doctor` can quote it. The kernel's
// trace names only the table, the chain and the rule's handle.
import { CommandError, type CommandRunner } from '../../dataplane/apply/command-runner.js'
import type { Hook, PacketPath } from './packet-paths.js'

export interface DroppingRule {
  /** The command that lists and changes the rule. */
  readonly command: 'nft' | 'iptables' | 'ip6tables' | 'iptables-legacy'
  /** For `nft`, with the family: `inet filter`. */
  readonly table: string
  readonly chain: string
  /** The rule in the syntax of `command`. Absent if the chain's policy dropped the packet. */
  readonly text?: string
}

/** Describes a rule of nftables. If iptables has written it, this uses the syntax of iptables. */
export async function findNftablesRule(
  runner: CommandRunner,
  { family, table, chain, handle }: NonNullable<PacketPath['drop']>,
): Promise<DroppingRule> {
  async function readLines(command: string, ...args: string[]): Promise<string[]> {
    try {
      const output = await runner.run(command, args)
      return output.split('\n')
    } catch (error) {
      // Each command fails on some rules that the other one, or a newer version of itself, has written.
      if (error instanceof CommandError) return []
      throw error
    }
  }

  const command = family === 'ip6' ? 'ip6tables' : 'iptables'
  const [listing, asIptables] = await Promise.all([
    readLines('nft', '--handle', '--terse', '--stateless', 'list', 'table', family, table),
    family.startsWith('ip') ? readLines(command, '-t', table, '-S', chain) : [],
  ])
  const chainStart = listing.findIndex((line) => line.startsWith(`\tchain ${chain} {`))
  const nftRules = listing.slice(chainStart + 1).filter((line) => / # handle \d+$/.test(line))
  // iptables shows no handles, but lists a chain's rules in the same order as nft.
  const position = nftRules.findIndex((line) => line.endsWith(` # handle ${handle}`))

  let rule: DroppingRule
  let text: string | undefined
  const isIptables = asIptables.some((line) => /^-[PN] /.test(line))
  if (isIptables) {
    rule = { command, table, chain }
    const iptablesRules = asIptables.filter((line) => line.startsWith('-A '))
    text = iptablesRules[position]?.replace(`-A ${chain} `, '')
  } else {
    rule = { command: 'nft', table: `${family} ${table}`, chain }
    text = nftRules[position]?.replace(/ # handle \d+$/, '').trim()
  }
  if (handle === undefined) return rule
  return { ...rule, text: text ?? `handle ${handle}` }
}

/**
 * Finds the rule of iptables-legacy that dropped a packet, by comparing the rules' byte counters before and after. The
 * nftables trace does not cover that firewall.
 * @param before the output of `iptables-legacy-save -c` before the packet was sent.
 * @param bytes the packet's size. It distinguishes the rule from those that have dropped other packets meanwhile.
 */
export function findLegacyRule(
  before: string,
  after: string,
  { hook, bytes }: { readonly hook: Hook; readonly bytes: number },
): Omit<DroppingRule, 'command'> | undefined {
  const oldBytes = new Map(parseDropCounters(before).map(({ key, bytes }) => [key, bytes]))
  let firstCandidate: Omit<DroppingRule, 'command'> | undefined
  for (const counter of parseDropCounters(after)) {
    const { rule } = counter
    const increase = counter.bytes - (oldBytes.get(counter.key) ?? 0)
    const isPolicyOfOtherHook = rule.text === undefined && rule.chain !== hook.toUpperCase()
    if (increase < bytes || isPolicyOfOtherHook) continue
    if (increase % bytes === 0) return rule
    firstCandidate ??= rule
  }
  return firstCandidate
}

/** Returns the rules and policies that drop packets, each with the bytes that it has counted. */
function parseDropCounters(saved: string) {
  const policyLine = /^:(?<chain>\S+) DROP \[\d+:(?<bytes>\d+)\]/
  const ruleLine = /^\[\d+:(?<bytes>\d+)\] -A (?<chain>\S+) (?<text>.*-j (DROP|REJECT)\b.*)/
  const counters: { key: string; bytes: number; rule: Omit<DroppingRule, 'command'> }[] = []
  let table = ''
  for (const [at, line] of saved.split('\n').entries()) {
    if (line.startsWith('*')) table = line.slice(1)
    const match = policyLine.exec(line) ?? ruleLine.exec(line)
    const { chain, bytes, text } = match?.groups ?? {}
    if (chain === undefined) continue
    const rule = text === undefined ? { table, chain } : { table, chain, text }
    counters.push({ key: `${at} ${chain} ${text}`, bytes: Number(bytes), rule })
  }
  return counters
}
