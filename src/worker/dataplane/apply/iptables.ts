import type { DesiredIptablesRule } from '../plan/desired.js'
import { firstError, CommandError, type CommandRunner } from './command-runner.js'
import { parseIptables } from '../user-rules/iptables-listing.js'
import { dockerUserChain as userChain, type UserRules } from '../user-rules/rule.js'

/** Manages Skep's rules in the `filter` table of `iptables` and `ip6tables`, which other processes share. */
export class Iptables {
  readonly #runner: CommandRunner
  #refused: string | undefined
  #userRules: UserRules = []

  constructor(runner: CommandRunner) {
    this.#runner = runner
  }

  /** The reason why `ip6tables` does not work on this host, if the last `repair` needed it. IPv4 works regardless. */
  get refused(): string | undefined {
    return this.#refused
  }

  /** The user's rules for forwarded packets that the last comparison has found. */
  get userRules(): UserRules {
    return this.#userRules
  }

  async readUserRules(): Promise<UserRules> {
    await this.#compare([])
    return this.#userRules
  }

  /**
   * Adds missing rules, and deletes Skep's rules that are no longer desired.
   * @returns a description of each difference that it found.
   */
  async repair(desired: readonly DesiredIptablesRule[]): Promise<readonly string[]> {
    const found = await this.#compare(desired)
    for (const { command, missing, foreign, present } of found) {
      const kept = present.filter((line) => !foreign.includes(line))
      // Insert the rules that belong behind the engine's rules first. Their positions are computed from the current
      // listing, and each insertion at the start of the chain would shift them.
      const lines = [
        ...foreign.map((line) => line.replace('-A', '-D')),
        ...missing
          .filter(({ followsEngine }) => followsEngine)
          .map((rule) => `-I ${rule.chain} ${findLastEngineRule(kept, rule.chain) + 1} ${formatRule(rule)}`),
        ...missing
          .filter(({ followsEngine }) => !followsEngine)
          .map((rule) => `-I ${rule.chain} ${formatRule(rule)}`),
      ]
      if (lines.length === 0) continue
      const script = ['*filter', ...lines, 'COMMIT', '']
      await this.#runner.run(`${command}-restore`, ['--noflush', '-w', lockSeconds], script.join('\n'))
    }
    if (!desired.some(({ family }) => family === 6)) this.#refused = undefined
    return found.flatMap(describe)
  }

  /** Returns the differences that `repair` would fix, without changing anything. */
  async differences(desired: readonly DesiredIptablesRule[]): Promise<readonly string[]> {
    return (await this.#compare(desired)).flatMap(describe)
  }

  /** Sets the FORWARD policy to DROP, so that the host forwards only packets that a rule accepts. */
  async closeForwarding(family: 4 | 6): Promise<void> {
    const command = commandByFamily[family]
    if ((await this.#read(command)) === undefined) return
    await this.#runner.run(command, ['-w', lockSeconds, '-P', 'FORWARD', 'DROP'])
  }

  async #compare(desired: readonly DesiredIptablesRule[]): Promise<readonly Comparison[]> {
    const compared = await Promise.all(
      ([4, 6] as const).map(async (family) => {
        const command = commandByFamily[family]
        const present = await this.#read(command)
        if (present === undefined) return []
        const ours = [...desired, ...userJumps(present, desired)].filter(
          (rule) => rule.family === family && hasChains(present, rule),
        )
        return [{ command, present, ...compare(present, ours) }]
      }),
    )
    const comparisons = compared.flat()
    this.#userRules = comparisons.flatMap(({ command, present }) =>
      parseIptables(command === commandByFamily[4] ? 'ip' : 'ip6', present),
    )
    return comparisons
  }

  /** Lists the current rules. Returns undefined if the command is unusable, in which case Skep adds no rules. */
  async #read(command: string): Promise<readonly string[] | undefined> {
    if (command === commandByFamily[6]) this.#refused = undefined
    try {
      return (await this.#runner.run(command, ['-w', lockSeconds, '-S'])).split('\n')
    } catch (error) {
      if (!(error instanceof CommandError)) throw error
      if (error.isMissing) return undefined
      if (command === commandByFamily[4] || error.exitCode === undefined || error.stderr.includes('lock'))
        throw error
      this.#refused = firstError(error)
      return undefined
    }
  }
}

const commandByFamily = { 4: 'iptables', 6: 'ip6tables' } as const

/** How long to wait for the iptables lock, which engines and firewalls hold while they change rules. */
const lockSeconds = '10'

/** Marks the rules that skepd writes. Users may have their own rules for the same interfaces. */
const comment = '-m comment --comment skep'

const formatRule = ({ match, target }: DesiredIptablesRule) => `${match} ${comment} -j ${target}`
const formatLine = (rule: DesiredIptablesRule) => `-A ${rule.chain} ${formatRule(rule)}`
const isOwn = (line: string) => line.includes(` ${comment} -j `)

/**
 * Returns the jumps that stand in for Docker's own jump to DOCKER-USER. A firewall reload deletes that jump until the
 * engine restarts, and Skep's rules would then accept the packets that the user drops.
 */
const userJumps = (
  present: readonly string[],
  desired: readonly DesiredIptablesRule[],
): readonly DesiredIptablesRule[] =>
  desired
    .filter(({ chain, followsEngine }) => followsEngine && !present.includes(`-A ${chain} -j ${userChain}`))
    .map(({ family, chain, match }) => ({ family, chain, match, target: userChain }))

/**
 * Returns the position in a chain, from 1, of the last jump to DOCKER-USER or of Docker's last jump to one of its
 * chains. Returns 0 if there is none.
 */
const findLastEngineRule = (lines: readonly string[], chain: string): number =>
  lines
    .filter((line) => line.startsWith(`-A ${chain} `))
    .findLastIndex((line) => line.includes(isOwn(line) ? ` -j ${userChain}` : ' -j DOCKER')) + 1

const builtIn = new Set(['INPUT', 'OUTPUT', 'FORWARD', 'ACCEPT'])

function hasChains(present: readonly string[], { chain, target }: DesiredIptablesRule): boolean {
  return [chain, target].every((name) => builtIn.has(name) || present.includes(`-N ${name}`))
}

interface Comparison {
  readonly command: string
  readonly present: readonly string[]
  readonly missing: readonly DesiredIptablesRule[]
  /** Skep's rules that are no longer desired or in the wrong place, as lines of `iptables -S`. */
  readonly foreign: readonly string[]
}

function compare(
  present: readonly string[],
  desired: readonly DesiredIptablesRule[],
): Pick<Comparison, 'missing' | 'foreign'> {
  // A rule that accepts packets before DOCKER-USER has seen them would open closed ports.
  const isInPlace = (rule: DesiredIptablesRule) =>
    present
      .filter((line) => line.startsWith(`-A ${rule.chain} `))
      .slice(rule.followsEngine ? findLastEngineRule(present, rule.chain) : 0)
      .includes(formatLine(rule))
  const kept = new Set(desired.filter(isInPlace).map(formatLine))
  return {
    missing: desired.filter((rule) => !kept.has(formatLine(rule))),
    foreign: present.filter((line) => isOwn(line) && !kept.has(line)),
  }
}

const describe = ({ command, missing, foreign }: Comparison): readonly string[] => [
  ...missing.map((rule) => `missing ${command} rule ${rule.chain} ${formatRule(rule)}`),
  ...foreign.map((line) => `foreign ${command} rule ${line}`),
]
