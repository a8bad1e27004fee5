// Finds the text of the firewall rule that dropped a packet.
import { CommandError, type CommandRunner } from '../../dataplane/apply/command-runner.js'
import type { Hook, PacketPath } from './packet-paths.js'

export interface DroppingRule {
  /** The program that lists and changes the rule. */
  readonly command: 'nft' | 'iptables' | 'ip6tables' | 'iptables-legacy'
  /** For `nft`, with the family: `inet filter`. */
  readonly table: string
  readonly chain: string
  /** The rule in the syntax of `program`. Absent if the chain's policy dropped the packet. */
  readonly text?: string
}

/** Describes a rule of nftables. If iptables has written it, this uses the syntax of iptables. */
export async function nftablesRule(
  runner: CommandRunner,
  { family, table, chain, handle }: NonNullable<PacketPath['drop']>,
): Promise<DroppingRule> {
  const lines = (command: string, ...args: string[]) =>
    runner.run(command, args).then(
      (output) => output.split('\n'),
      // Each program fails on some rules of the other, or of its own newer versions.
      (error: unknown) => (error instanceof CommandError ? [] : Promise.reject(error as Error)),
    )
  const command = family === 'ip6' ? 'ip6tables' : 'iptables'
  const [listing, asIptables] = await Promise.all([
    lines('nft', '--handle', '--terse', '--stateless', 'list', 'table', family, table),
    family.startsWith('ip') ? lines(command, '-t', table, '-S', chain) : [],
  ])
  const rules = listing.slice(listing.findIndex((line) => line.startsWith(`\tchain ${chain} {`)) + 1)
  const ofChain = rules.filter((line) => / # handle \d+$/.test(line))
  const position = ofChain.findIndex((line) => line.endsWith(` # handle ${handle}`))
  const isIptables = asIptables.some((line) => /^-[PN] /.test(line))
  const found = isIptables
    ? asIptables.filter((line) => line.startsWith('-A '))[position]?.replace(`-A ${chain} `, '')
    : ofChain[position]?.replace(/ # handle \d+$/, '').trim()
  return {
    ...(isIptables ? { command, table } : { command: 'nft', table: `${family} ${table}` }),
    chain,
    ...(handle !== undefined && { text: found ?? `handle ${handle}` }),
  }
}

/**
 * Finds the rule of iptables-legacy that dropped a packet, by its counter. That firewall has no trace.
 * @param before the output of `iptables-legacy-save -c` before the packet was sent.
 * @param bytes the packet's size. It tells the rule from others that count foreign packets.
 */
export function legacyRule(
  before: string,
  after: string,
  { hook, bytes }: { readonly hook: Hook; readonly bytes: number },
): Omit<DroppingRule, 'command'> | undefined {
  const old = new Map(droppingRules(before).map(({ key, bytes }) => [key, bytes]))
  const risen = droppingRules(after)
    .map((counter) => ({ ...counter, bytes: counter.bytes - (old.get(counter.key) ?? 0) }))
    .filter(
      (counter) =>
        counter.bytes >= bytes &&
        (counter.rule.text !== undefined || counter.rule.chain === hook.toUpperCase()),
    )
  return (risen.find((counter) => counter.bytes % bytes === 0) ?? risen[0])?.rule
}

/** Returns the rules and policies that drop packets, each with the bytes that it has counted. */
function droppingRules(saved: string) {
  let table = ''
  return saved.split('\n').flatMap((line, at) => {
    if (line.startsWith('*')) table = line.slice(1)
    const { chain, bytes, text } =
      /^:(?<chain>\S+) DROP \[\d+:(?<bytes>\d+)\]/.exec(line)?.groups ??
      /^\[\d+:(?<bytes>\d+)\] -A (?<chain>\S+) (?<text>.*-j (DROP|REJECT)\b.*)/.exec(line)?.groups ??
      {}
    if (chain === undefined) return []
    const rule: Omit<DroppingRule, 'command'> = { table, chain, ...(text !== undefined && { text }) }
    return { key: `${at} ${chain} ${text}`, bytes: Number(bytes), rule }
  })
}
