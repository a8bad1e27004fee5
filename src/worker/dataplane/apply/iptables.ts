import { gatewayAddress, gatewayAddress6 } from '../addresses.js'
import type { DesiredIptablesRule } from '../plan/desired.js'
import { ProgramError, type Programs } from './programs.js'

/** Manages Skep's rules in the `filter` table of `iptables` and `ip6tables`, which other programs share. */
export class Iptables {
  readonly #programs: Programs

  constructor(programs: Programs) {
    this.#programs = programs
  }

  /**
   * Adds missing rules, and deletes Skep's rules that are no longer desired.
   * @returns a description of each difference that it found.
   */
  async repair(desired: readonly DesiredIptablesRule[]): Promise<readonly string[]> {
    const found = await this.#compare(desired)
    for (const { program, missing, foreign } of found) {
      const lines = [
        ...missing.map(
          ({ chain, position, rule }) => `${position === 'first' ? '-I' : '-A'} ${chain} ${rule}`,
        ),
        ...foreign.map((line) => line.replace('-A', '-D')),
      ]
      if (lines.length === 0) continue
      const script = ['*filter', ...lines, 'COMMIT', '']
      await this.#programs.run(`${program}-restore`, ['--noflush', '-w', lockSeconds], script.join('\n'))
    }
    return found.flatMap(describe)
  }

  /** Returns the differences that `repair` would fix, without changing anything. */
  async differences(desired: readonly DesiredIptablesRule[]): Promise<readonly string[]> {
    return (await this.#compare(desired)).flatMap(describe)
  }

  /** Returns the output of `iptables -S` and `ip6tables -S`, by program name. */
  async listings(): Promise<Readonly<Record<string, string>>> {
    const listed = Object.values(programs).map(
      async (program) => [program, (await this.#read(program))?.join('\n') ?? ''] as const,
    )
    return Object.fromEntries(await Promise.all(listed))
  }

  /** Sets the FORWARD policy to DROP, so that the host forwards only packets that a rule accepts. */
  async closeForwarding(family: 4 | 6): Promise<void> {
    const program = programs[family]
    if ((await this.#read(program)) === undefined) return
    await this.#programs.run(program, ['-w', lockSeconds, '-P', 'FORWARD', 'DROP'])
  }

  async #compare(desired: readonly DesiredIptablesRule[]): Promise<readonly Comparison[]> {
    const compared = await Promise.all(
      ([4, 6] as const).map(async (family) => {
        const program = programs[family]
        const present = await this.#read(program)
        if (present === undefined) return []
        const ours = desired.filter((one) => one.family === family && hasChains(present, one))
        return [{ program, ...compare(present, ours) }]
      }),
    )
    return compared.flat()
  }

  /** Lists the current rules. Returns undefined if iptables is not installed, in which case Skep adds no rules. */
  async #read(program: string): Promise<readonly string[] | undefined> {
    try {
      return (await this.#programs.run(program, ['-w', lockSeconds, '-S'])).split('\n')
    } catch (error) {
      if (error instanceof ProgramError && error.isMissing) return undefined
      throw error
    }
  }
}

const programs = { 4: 'iptables', 6: 'ip6tables' } as const

/** How long to wait for the iptables lock, which engines and firewalls hold while they change rules. */
const lockSeconds = '10'

/**
 * Recognizes the rules that skepd writes. The pattern is strict, so that it does not match rules that users have added
 * for Skep's interfaces.
 */
const ownRule = new RegExp(
  `^-A (FORWARD -[io] (skg\\+|skmesh) -j ACCEPT$|(FORWARD|DOCKER-ISOLATION-STAGE-1) -i skg\\+ .* -j DOCKER-ISOLATION-STAGE-2$|INPUT -d (${gatewayAddress}/32|${gatewayAddress6}/128) .*-m conntrack --(ctorigdstport 53|ctstate DNAT) )`,
)

const builtIn = new Set(['INPUT', 'FORWARD', 'ACCEPT'])

function hasChains(present: readonly string[], { chain, rule }: DesiredIptablesRule): boolean {
  const target = rule.split(' ').at(-1) ?? ''
  return [chain, target].every((name) => builtIn.has(name) || present.includes(`-N ${name}`))
}

interface Comparison {
  readonly program: string
  readonly missing: readonly DesiredIptablesRule[]
  /** Skep's rules that are no longer desired, as lines of `iptables -S`. */
  readonly foreign: readonly string[]
}

function compare(
  present: readonly string[],
  desired: readonly DesiredIptablesRule[],
): Omit<Comparison, 'program'> {
  const there = new Set(present.map(canonical))
  const should = new Set(desired.map(({ chain, rule }) => canonical(`-A ${chain} ${rule}`)))
  return {
    missing: desired.filter(({ chain, rule }) => !there.has(canonical(`-A ${chain} ${rule}`))),
    foreign: present.filter((line) => ownRule.test(line) && !should.has(canonical(line))),
  }
}

const describe = ({ program, missing, foreign }: Comparison): readonly string[] => [
  ...missing.map(({ chain, rule }) => `missing ${program} rule ${chain} ${rule}`),
  ...foreign.map((line) => `foreign ${program} rule ${line}`),
]

/** Normalizes a rule, because `iptables -S` reorders options, and adds `-m tcp`, `-m udp` and prefix lengths. */
const canonical = (line: string) =>
  line
    .split(/ (?=-)/)
    .filter((option) => !/^-m (tcp|udp)$/.test(option))
    .map((option) => option.replace(/\/(32|128)$/, ''))
    .sort()
    .join(' ')
