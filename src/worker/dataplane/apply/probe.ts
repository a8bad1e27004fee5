import { access, readFile } from 'node:fs/promises'
import Type, { type Static } from 'typebox'
import { errorText } from '../../../model/errors.js'
import type { BootFile } from '../boot-file.js'
import { buildBroadcastRules } from '../plan/broadcast.js'
import { redirectSample } from '../dns/monitor/redirect.js'
import { buildSampleRules } from '../plan/sample-rules.js'
import { CommandError, type CommandRunner } from './command-runner.js'

/**
 * Finds out at startup whether this host can run overlay networks, and which optional features it has, by trying each
 * kernel feature in a temporary network namespace.
 */

/** The network features of this host, found by trying them. */
export interface HostFacts {
  /** Whether IPv6 works in Skep's own network namespaces. */
  readonly ipv6: boolean
  /** Whether nftables supports per-service idle timeouts for connections. */
  readonly idleTimeouts: boolean
  /** Whether nftables can copy broadcast and multicast packets. */
  readonly broadcast: boolean
  readonly wireguard: 'kernel' | 'userspace' | undefined
}

export type ProbeResult =
  | { readonly problem: string; readonly cause?: 'not-root' }
  | { readonly facts: HostFacts }

/** The required commands, each with the package that error messages suggest installing. */
const requiredCommands = {
  ip: 'iproute2',
  nft: 'nftables',
  nsenter: 'util-linux',
}

/** Returns the commands that the data path needs and this host lacks, each with its package. */
export async function missingCommands(run: CommandRunner): Promise<ReadonlyMap<string, string>> {
  const names = Object.keys(requiredCommands).join(' ')
  const output = await run.run('sh', [
    '-c',
    `for p in ${names}; do command -v $p >/dev/null || echo $p; done`,
  ])
  const missing = new Set(output.split('\n'))
  return new Map(Object.entries(requiredCommands).filter(([name]) => missing.has(name)))
}

/** Shell commands that test kernel features. They run in a temporary network namespace. */
const trials = {
  vxlan: 'ip link add vx0 type vxlan id 1 dstport 4789 nolearning',
  bridge: 'ip link add gw0 type bridge',
  veth: 'ip link add ve0 type veth peer name ve1',
  nftables: buildLoadCommand({ ipv6: false, idleTimeouts: false }),
  ipv6: 'ip link set lo up && ip -6 addr add fd00::1/128 dev lo',
  nftables6: buildLoadCommand({ ipv6: true, idleTimeouts: false }),
  timeouts: buildLoadCommand({ ipv6: false, idleTimeouts: true }),
  broadcast: `printf %s 'table ip skep {\n${buildBroadcastRules([{ device: 've0', addresses: ['10.0.0.2'] }])}}\n' | nft -f -`,
  rules: 'ip rule add pref 500 fwmark 1/1 table 5001 protocol 83',
  wireguard: 'ip link add wg0 type wireguard',
}

function buildLoadCommand(features: Parameters<typeof buildSampleRules>[0]): string {
  // Give each test its own nftables table names, because the kernel is slow to replace an existing table.
  const suffix = Object.values(features).join('_')
  const tables = buildSampleRules(features).map((body, at) => `table inet skep_${at}_${suffix} {\n${body}}\n`)
  return `printf %s '${tables.join('')}${redirectSample}' | nft -f -`
}

/** A cached list of the feature tests that passed. Valid only for the same process capabilities and `nft` version. */
export const PassedSchema = Type.Object({
  capabilities: Type.String(),
  nft: Type.String(),
  commands: Type.Array(Type.String()),
})
type Passed = Static<typeof PassedSchema>

/**
 * Tests which network features this host supports.
 * @param file a cache of the tests that have passed since the last boot, so that they are not repeated.
 */
export async function probeHost(
  run: CommandRunner,
  file: Pick<BootFile<Passed>, 'read' | 'write'>,
): Promise<ProbeResult> {
  if (process.getuid?.() !== 0) {
    return {
      problem: 'skepd does not run as root, so it cannot set up the routing mesh or networks between nodes',
      cause: 'not-root',
    }
  }
  const missing = await missingCommands(run)
  if (missing.size > 0) {
    const packages = new Set(missing.values())
    return { problem: `${[...missing.keys()].join(', ')} not found: install ${[...packages].join(', ')}` }
  }
  const capabilities = /^CapEff:.*$/m.exec(await readFile('/proc/self/status', 'utf8'))?.[0] ?? ''
  const nft = (await run.run('nft', ['--version'])).trim()
  const before = await file.read()
  const passed = new Set(before?.capabilities === capabilities && before.nft === nft ? before.commands : [])
  const open = Object.entries(trials).filter(([, command]) => !passed.has(command))
  const script = open.map(
    ([name, command]) =>
      `if out=$( { ${command}; } 2>&1 ); then echo ${name}; else echo "-${name} "$(echo "$out" | grep -v '^expected any of' | head -n 2); fi`,
  )
  let lines: readonly string[]
  try {
    const output =
      script.length === 0 ? '' : await run.run('unshare', ['--net', 'sh'], `set -f\n${script.join('\n')}\n`)
    lines = output.split('\n')
  } catch (error) {
    // Rethrow a timeout instead of reporting the features as unsupported. The host may just be overloaded, so it is
    // better to fail startup and try again.
    if (!(error instanceof CommandError) || (error.exitCode === undefined && !error.isMissing)) throw error
    return { problem: `skepd cannot make network namespaces: ${errorText(error)}` }
  }
  for (const [name, command] of open) if (lines.includes(name)) passed.add(command)
  await file.write({ capabilities, nft, commands: [...passed] })
  const works = (trial: keyof typeof trials) => passed.has(trials[trial])
  const reason = (trial: keyof typeof trials) =>
    lines.find((line) => line.startsWith(`-${trial} `))?.slice(trial.length + 2) ?? 'no reason given'
  for (const [trial, what] of requiredTrials) {
    if (!works(trial)) return { problem: `the kernel of this host lacks ${what}: ${reason(trial)}` }
  }
  const rules = works('ipv6') ? 'nftables6' : 'nftables'
  if (!works(rules)) return { problem: `${nft} cannot load Skep's rules on this kernel: ${reason(rules)}` }
  return {
    facts: {
      ipv6: works('ipv6'),
      idleTimeouts: works('timeouts'),
      broadcast: works('broadcast'),
      wireguard: works('wireguard') ? 'kernel' : (await hasUserspaceWireguard(run)) ? 'userspace' : undefined,
    },
  }
}

/** The tests that must pass, each with the feature's name for the error message. */
const requiredTrials = [
  ['vxlan', 'VXLAN devices'],
  ['bridge', 'bridges'],
  ['veth', 'veth pairs'],
  ['rules', 'policy routing'],
] as const

async function hasUserspaceWireguard(run: CommandRunner): Promise<boolean> {
  try {
    await run.run('sh', ['-c', 'command -v wireguard-go && command -v wg'])
    await access('/dev/net/tun')
    return true
  } catch {
    return false
  }
}
