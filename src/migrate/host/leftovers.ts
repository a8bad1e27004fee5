import { BlockList } from 'node:net'
import { forgetConnections } from '../../worker/dataplane/apply/connections.js'
import { wrapInNamespace, KernelError, type ConnectionTable } from '../../worker/dataplane/apply/kernel.js'
import { CommandError, type CommandRunner } from '../../worker/dataplane/apply/command-runner.js'

/**
 * Removes what Docker's swarm mode left in the kernel: the firewall rules of the routing mesh and of encrypted
 * networks, IPsec keys, the devices and namespaces of overlay networks, and connections to former tasks. Call it while
 * dockerd is stopped. Calling it again is safe.
 *
 * Behaviour: moby libnetwork, service_linux.go, and encryption.go and ov_network.go in drivers/overlay.
 * @throws {CommandError | KernelError} when a listing or a removal fails. A missing command or kernel feature is not an
 * error.
 */
export async function removeLeftovers(runner: CommandRunner, table: ConnectionTable): Promise<void> {
  const [rules, rules6, states, policies, mounts, addresses] = await Promise.all([
    list(runner, 'iptables-save'),
    list(runner, 'ip6tables-save'),
    // The output includes IPsec keys, so list only Docker's SAs. This process must not see other tunnels' keys.
    list(runner, 'ip', '-o', 'xfrm', 'state', 'list', 'reqid', String(dockerMark)),
    list(runner, 'ip', '-o', 'xfrm', 'policy', 'list'),
    list(runner, 'cat', '/proc/mounts'),
    list(runner, 'ip', '-o', '-4', 'address', 'show'),
  ])
  const namespaces = [...new Set(captures(mounts, swarmNamespace))]
  await Promise.all([undefined, ...namespaces].map((namespace) => removeVxlanDevices(runner, namespace)))
  const commands = [
    ...planRuleRemovals('iptables', rules),
    ...planRuleRemovals('ip6tables', rules6),
    ...planIpsecRemovals(states, policies),
    ...planNamespaceRemovals(namespaces),
  ]
  for (const command of commands) await runner.run(...command)
  // List conntrack entries only now: Docker's NAT rules kept creating new ones until they were removed above.
  await forgetFormerTasks(table, addresses)
}

/** Returns the lines that a command prints, or none if the host lacks the command or its kernel feature. */
async function list(runner: CommandRunner, command: string, ...args: string[]): Promise<Lines> {
  try {
    return (await runner.run(command, args)).split('\n')
  } catch (error) {
    if (error instanceof CommandError && (error.isMissing || error.stderr.includes('not supported')))
      return []
    throw error
  }
}

type Lines = readonly string[]
type Command = Parameters<CommandRunner['run']>

/** Docker marks the packets of encrypted networks with this number, and uses it as the `reqid` of its IPsec states. */
const dockerMark = 0xd0c4e3
const mark = `0x${dockerMark.toString(16)}/0xffffffff`

const ingressChain = 'DOCKER-INGRESS'
/** Matches the packets of one VXLAN ID. Older versions of Docker use `u32`, and newer ones `bpf`. */
const vxlanId =
  '-m udp --dport \\d+ -m (u32 --u32 "0x0>>0x16&0x3c@0xc&0xffffff00=\\w+"|bpf --bytecode "7,32 0 0 4294963252,7 0 0 0,64 0 0 4,116 0 0 8,[^"]+")'
/** Matches exactly the rules that Docker writes, because users may have their own rules for the same ports. */
const dockerRule = new RegExp(
  `^-A (${[
    `${ingressChain} .*`,
    `(PREROUTING|OUTPUT) -m addrtype --dst-type LOCAL -j ${ingressChain}`,
    `(FORWARD|DOCKER-FORWARD) -j ${ingressChain}`,
    'POSTROUTING -o docker_gwbridge -m addrtype --src-type LOCAL -j MASQUERADE',
    `OUTPUT -p udp ${vxlanId} -j MARK --set-xmark ${mark}`,
    `INPUT -p udp (-m policy --dir in --pol \\w+ )?${vxlanId} -j (ACCEPT|DROP)`,
  ].join('|')})$`,
)

function planRuleRemovals(command: string, saved: Lines): readonly Command[] {
  const tables = saved.join('\n').match(/^\*.*?^COMMIT$/gms) ?? []
  const script = tables.flatMap((table) => {
    const [name = '', ...lines] = table.split('\n')
    const changes = lines.filter((line) => dockerRule.test(line)).map((line) => line.replace('-A', '-D'))
    // The kernel refuses to delete a chain while a user's rule jumps to it.
    const isUsed = lines.some((line) => line.endsWith(` ${ingressChain}`) && !dockerRule.test(line))
    if (table.includes(`\n:${ingressChain} `) && !isUsed) changes.push(`-X ${ingressChain}`)
    return changes.length === 0 ? [] : [name, ...changes, 'COMMIT']
  })
  return batch(`${command}-restore`, ['--noflush', '-w', '10'], script)
}

const dockerState = new RegExp(`^(src \\S+ dst \\S+)\\\\\\s+(proto esp spi \\w+) reqid ${dockerMark} `)
const dockerPolicy = new RegExp(`^(src \\S+ dst \\S+ proto udp dport \\d+) .*\\sdir out .*\\smark ${mark} `)

function planIpsecRemovals(states: Lines, policies: Lines): readonly Command[] {
  const script = [
    ...captures(policies, dockerPolicy).map(
      (selector) => `xfrm policy delete ${selector} dir out mark ${dockerMark} mask 0xffffffff`,
    ),
    ...captures(states, dockerState).map((id) => `xfrm state delete ${id}`),
  ]
  return batch('ip', ['-batch', '-'], script)
}

/** Matches the network namespaces of the routing mesh, load balancers and overlay networks, but never a container's. */
const swarmNamespace = /^nsfs (\/run\/docker\/netns\/(?:ingress_sbox|lb_\w+|\d+-\w+)) /

/** Matches Docker's name for a VXLAN device on the host: the VXLAN ID, and the start of the network's ID. */
const dockerDevice = /^\d+: (vx-[0-9a-f]{6}-\w{5}):/
const anyDevice = /^\d+: ([\w-]+)/

/**
 * Deletes Docker's VXLAN devices. After an undo, dockerd could start no task in a network whose old device still exists.
 *
 * Unmounting the namespaces is not enough, because an open socket keeps a namespace alive. dockerd also moves a device
 * to the host before it deletes it, and may be killed in between.
 * @param namespace the path of one of Docker's namespaces, or undefined for the host's.
 */
async function removeVxlanDevices(runner: CommandRunner, namespace: string | undefined): Promise<void> {
  const [command, args] = wrapInNamespace(namespace, 'ip', ['-o', 'link'])
  const links = await list(runner, command, ...args, 'show', 'type', 'vxlan')
  for (const name of captures(links, namespace === undefined ? dockerDevice : anyDevice))
    await runner.run(command, [...args, 'delete', name])
}

function planNamespaceRemovals(paths: Lines): readonly Command[] {
  if (paths.length === 0) return []
  return [
    ['umount', ['--lazy', ...paths]],
    ['rm', ['-f', ...paths]],
  ]
}

/**
 * Deletes the conntrack entries that still lead into `docker_gwbridge`, because a UDP flow keeps its old destination for
 * as long as its sender keeps sending.
 */
async function forgetFormerTasks(table: ConnectionTable, addresses: Lines): Promise<void> {
  const bridge = new BlockList()
  for (const subnet of captures(addresses, /^\d+: docker_gwbridge\s+inet (\S+)/)) {
    const [address = '', length] = subnet.split('/')
    bridge.addSubnet(address, Number(length))
  }
  await forgetConnections(table, undefined, (address) => bridge.check(address)).catch((error: unknown) => {
    // A kernel without nf_conntrack_netlink returns EINVAL.
    if (!(error instanceof KernelError && error.code === 'EINVAL')) throw error
  })
}

/** Returns the captured groups of each matching line, joined by spaces. */
const captures = (lines: Lines, pattern: RegExp): Lines =>
  lines.flatMap((line) => pattern.exec(line)?.slice(1).join(' ') ?? [])

const batch = (command: string, args: Lines, script: Lines): readonly Command[] =>
  script.length === 0 ? [] : [[command, args, `${script.join('\n')}\n`]]
