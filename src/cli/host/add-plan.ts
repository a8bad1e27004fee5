import { isIP } from 'node:net'
import { tunnelPort } from '../../model/networks/data-path.js'
import { isPublicAddress } from '../../model/networks/ip.js'
import { contextUrl } from './context.js'
import type { HostInventory } from './facts.js'
import { packageText } from './install.js'
import {
  choosePromoted,
  isBeingPromoted,
  isSpare,
  isVoter,
  nodeWord,
  wantedManagers,
  type NodeInventory,
} from './swarm.js'
import { choosePackage, type PackageFile } from './packages.js'
import type { HostPlan, SshStep } from './plan.js'
import type { TargetAccess } from './rebuild.js'

export type AddStep = SshStep &
  (
    | { readonly kind: 'docker'; readonly format: HostInventory['format'] }
    | { readonly kind: 'wireguard'; readonly format: HostInventory['format'] }
    | { readonly kind: 'skep'; readonly file: PackageFile }
    | { readonly kind: 'socket' }
    | { readonly kind: 'leave' }
    | { readonly kind: 'groups'; readonly user: string }
    /** `nodeId` is undefined for a host that joins in this run. */
    | { readonly kind: 'label' | 'promote'; readonly nodeId: string | undefined }
    | { readonly kind: 'init' | 'join'; readonly ip: string }
    | { readonly kind: 'restore'; readonly ip: string; readonly source: TargetAccess }
    | { readonly kind: 'data' }
    | { readonly kind: 'context'; readonly name: string; readonly url: string }
    /** Removes the lost nodes, and then does the work of `context`. */
    | { readonly kind: 'replace'; readonly name: string; readonly url: string }
  )

export interface AddInput {
  readonly hosts: readonly HostInventory[]
  /** The nodes of the swarm. If there are none, the first host starts a swarm. */
  readonly nodes: readonly NodeInventory[]
  readonly dataPort: number
  /** Whether the swarm has `skep.encrypt=on`. Undefined if there is no swarm yet. */
  readonly isEncrypted: boolean | undefined
  /** False with `--no-encrypt`. */
  readonly encrypt: boolean
  readonly packages: readonly PackageFile[]
  /** The name of the Docker context to create, if this machine does not know the swarm yet. */
  readonly newContext: string | undefined
  /** The address of a new swarm's first host. */
  readonly advertiseAddr: string | undefined
  readonly onlyWorkers: boolean
  /** Set while a lost swarm must still be rebuilt. `nodes` then lacks the lost ones. */
  readonly rebuild?: { readonly source: TargetAccess; readonly context: string }
}

/** An interrupted run has left the host trying to reach a manager. */
const isStuck = ({ state, nodeId }: HostInventory) => state === 'pending' && nodeId === ''
const isNode = (host: HostInventory) => host.state !== '' && host.state !== 'inactive' && !isStuck(host)
const isInDockerSwarm = (host: HostInventory) =>
  !isNode(host) && !['inactive', 'missing', ''].includes(host.engine)

/** Decides what `skep host add` does. Hosts join as workers, so a failed join cannot cost the swarm its quorum. */
export function planAdd(input: AddInput): HostPlan<AddStep> {
  const { hosts, nodes, packages, dataPort, advertiseAddr, rebuild } = input
  const newcomers = hosts.filter((host) => !isNode(host) && !isInDockerSwarm(host))
  // A restored manager is locked until it has got the backup's key.
  const halfRestored = rebuild && hosts[0]?.state === 'locked' ? hosts[0] : undefined
  const founder = nodes.length === 0 ? (halfRestored ?? newcomers[0]) : undefined
  const getIp = (host: HostInventory) =>
    host === founder ? (advertiseAddr ?? host.sshAddress) : host.routeAddress
  const release = nodes.find(({ role }) => role === 'leader')?.release
  const isEncrypted = input.isEncrypted ?? input.encrypt
  const steps: AddStep[] = []
  const obstacles: string[] = []

  if (advertiseAddr !== undefined && nodes.length > 0 && !nodes.some(({ ip }) => ip === advertiseAddr))
    obstacles.push(
      `--advertise-addr is only for a new swarm, and this one already runs at ${findManagerIp(input)}. Leave the flag out. To change a node's address, see "A new address" in docs/routine.md`,
    )
  if (!input.encrypt && (isEncrypted || rebuild !== undefined))
    obstacles.push(
      '--no-encrypt is only for a new swarm. Leave the flag out, and run "skep label skep.encrypt=off" afterwards',
    )
  for (const host of hosts) {
    const { destination, format, user } = host
    const isNew = newcomers.includes(host)
    const file = host.release === '' ? choosePackage(host, packages, release) : undefined
    const obstacle =
      (rebuild && isInDockerSwarm(host)
        ? 'it is in a swarm of Docker. Run "docker swarm leave" there'
        : undefined) ??
      (host === halfRestored ? undefined : hostObstacle(host, nodes)) ??
      (isNew ? joinObstacle(host, getIp(host), [...nodes, ...hosts]) : undefined) ??
      (typeof file === 'string' ? file : undefined)
    if (obstacle !== undefined) obstacles.push(`${destination}: ${obstacle}`)
    if (isNew && host.engine === 'missing')
      steps.push({ destination, kind: 'docker', format, text: "install the distribution's Docker" })
    if (isEncrypted && host.hasWireGuard === '' && format !== '' && !isInDockerSwarm(host))
      steps.push({ destination, kind: 'wireguard', format, text: 'install WireGuard' })
    if (typeof file === 'object')
      steps.push({ destination, kind: 'skep', file, text: `install ${packageText(file)}` })
    if (isStuck(host)) steps.push({ destination, kind: 'leave', text: 'give up its unfinished join' })
    if (isNew && switchesSocket(host))
      steps.push({ destination, kind: 'socket', text: "let skepd serve Docker's socket" })
    if (host.isInGroup === '' && !isInDockerSwarm(host))
      steps.push({
        destination,
        kind: 'groups',
        user,
        text: `add ${user} to the groups skep and docker, which have root's power`,
      })
  }

  const first = founder ?? hosts.find(isNode)
  if (founder !== undefined) {
    const ip = getIp(founder)
    const { destination } = founder
    steps.push(
      rebuild
        ? {
            destination,
            kind: 'restore',
            ip,
            source: rebuild.source,
            text: `restore the swarm from ${rebuild.source.url}, at ${ip}`,
          }
        : {
            destination,
            kind: 'init',
            ip,
            text: `start a new swarm at ${ip}${isEncrypted ? '' : ', without encryption'}`,
          },
    )
  }
  steps.push(...labelSteps(input))
  if (first !== undefined && rebuild !== undefined) {
    const step = contextStep(first, rebuild.context)
    steps.push({ ...step, kind: 'replace', text: `replace the lost nodes, and ${step.text}` })
  } else if (first !== undefined && input.newContext !== undefined)
    steps.push(contextStep(first, input.newContext))
  const joiners = newcomers.filter((host) => host !== founder)
  const target = (founder ?? nodes.find(({ role }) => role === 'leader'))?.hostname
  for (const { destination, routeAddress: ip } of joiners)
    steps.push({ destination, kind: 'join', ip, text: `join the swarm of ${target} as ${ip}` })

  const managers = Math.max(1, nodes.filter(isVoter).length)
  const promoted = input.onlyWorkers ? [] : choosePromoted(managers, listManagerCandidates(input, joiners))
  for (const candidate of promoted) steps.push({ ...candidate, kind: 'promote', text: 'become a manager' })
  if (first !== undefined && rebuild !== undefined)
    steps.push({
      destination: first.destination,
      kind: 'data',
      text: 'restore the data, and take over the backups',
    })

  const ips = [...nodes.map(({ ip }) => ip), ...newcomers.map(getIp)].filter((ip) => isIP(ip) !== 0)
  const unexamined = nodes.filter(({ id, ip }) => ip !== '' && !hosts.some(({ nodeId }) => nodeId === id))
  const migrating = hosts.filter(isInDockerSwarm).map(({ hostname }) => hostname)
  // Only the backup knows whether a lost swarm was encrypted. An unencrypted swarm may have encrypted networks.
  const needsOnlyTunnel = input.isEncrypted ?? (isEncrypted && rebuild === undefined)
  const udpPorts = needsOnlyTunnel ? [tunnelPort] : [dataPort, tunnelPort]
  const notes = [
    rebuild !== undefined &&
      'The old hosts must be off for good, or two swarms write to the same backups. What they wrote after their last backups is lost.',
    newcomers.length > 0 &&
      ips.length > 1 &&
      firewallNote(
        hosts,
        unexamined.map(({ id }) => nodeWord(nodes, id)),
        ips,
        udpPorts,
      ),
    isEncrypted && natNote(joiners, findManagerIp(input)),
    advertiseAddr !== undefined &&
      founder?.hasManagerIp === '' &&
      `WARNING: ${founder.hostname} does not have the address ${advertiseAddr}. Other hosts can join only if NAT forwards it there. Otherwise, correct --advertise-addr.`,
    managers + promoted.length < wantedManagers &&
      nodes.length + newcomers.length >= wantedManagers &&
      'The swarm needs three managers to survive the loss of one. To add one, run "docker node promote NODE".',
    migrating.length > 0 &&
      `Docker's own swarm mode runs on ${migrating.join(', ')}, and continues. When all hosts of that swarm have Skep, open port 2378/tcp between them, and run "skep migrate" on one of its managers.`,
  ]
  return { steps, notes: notes.filter((note) => note !== false), obstacles }
}

/** Finishes the nodes that have joined without their labels, and applies `--worker` to those that have them. */
function labelSteps({ hosts, nodes, newContext, onlyWorkers }: AddInput): readonly AddStep[] {
  return hosts.flatMap(({ destination, nodeId }, at) => {
    const node = nodes.find(({ id }) => id === nodeId)
    if (node === undefined) return []
    // A host that poses as a manager would get the unlock key in an upgrade. The first host has listed the nodes itself.
    const isCredible = node.role === 'worker' || (at === 0 && newContext !== undefined)
    const isDue = node.promotion === undefined || (onlyWorkers && isSpare(withoutRefusal(node)))
    return isCredible && isDue
      ? { destination, kind: 'label', nodeId, text: `label the node ${node.hostname} for later runs` }
      : []
  })
}

/** Lists the nodes that may become managers, whichever run has added them. The named hosts come before other workers. */
function listManagerCandidates({ hosts, nodes }: AddInput, joiners: readonly HostInventory[]) {
  const known = ({ id, destination }: NodeInventory) => ({ destination, nodeId: id })
  const named = hosts.flatMap((host) => {
    const node = nodes.find(({ id }) => id === host.nodeId)
    // The step `label` waits until such a node is up.
    const labelled = node && node.promotion === undefined ? { ...node, promotion: 'auto', isUp: true } : node
    return (labelled ? isSpare(withoutRefusal(labelled)) : joiners.includes(host))
      ? { destination: host.destination, nodeId: node?.id }
      : []
  })
  const others = nodes.filter((node) => isSpare(node) && !named.some(({ nodeId }) => nodeId === node.id))
  return [...nodes.filter(isBeingPromoted).map(known), ...named, ...others.map(known)]
}

/** Gives a named host another try, because the cause of a refusal, such as a closed port, may be gone. */
function withoutRefusal(node: NodeInventory): NodeInventory {
  return node.promotion === 'refused' ? { ...node, promotion: 'auto' } : node
}

/**
 * Puts the promotions first that the swarm is most likely to refuse: of nodes that it has refused before, and then of
 * hosts behind NAT. After a refusal, the others may no longer be wanted.
 */
export function orderPromotions<T extends { readonly destination: string; readonly nodeId: string }>(
  steps: readonly T[],
  { hosts, nodes }: Pick<AddInput, 'hosts' | 'nodes'>,
): readonly T[] {
  function rank({ destination, nodeId }: T): number {
    const node = nodes.find(({ id }) => id === nodeId)
    const host = hosts.find((host) => host.destination === destination)
    if (node?.promotion === 'refused') return 0
    return host !== undefined && node?.ip !== host.routeAddress ? 1 : 2
  }
  return steps.toSorted((a, b) => rank(a) - rank(b))
}

/** Whether skepd takes over Docker's socket. That restarts Docker, so it is skipped on a host with containers. */
const switchesSocket = ({ engine, socket }: HostInventory) => engine === 'missing' || socket === 'free'

function contextStep(host: HostInventory, name: string): Extract<AddStep, { kind: 'context' }> {
  const { destination } = host
  const servesSocket = host.socket === 'on' || (!isNode(host) && switchesSocket(host))
  const url = contextUrl(destination, servesSocket)
  return { destination, kind: 'context', name, url, text: `become this machine's Docker context "${name}"` }
}

function hostObstacle(host: HostInventory, nodes: readonly NodeInventory[]): string | undefined {
  if (host.init !== 'systemd')
    return 'it does not run systemd. Install Skep there by hand: see docs/reference/install.md'
  if (isNode(host)) {
    if (nodes.some(({ id }) => id === host.nodeId)) return undefined
    if (host.state === 'locked') return 'it is a locked manager. Run "docker swarm unlock" there'
    return 'it belongs to another swarm. Name a manager of that swarm first, with a new --context. Or run "docker swarm leave" there'
  }
  if (host.engine === '')
    return 'Docker does not respond. Run "systemctl start docker" there. For Podman, see docs/reference/engines.md'
  if (host.release !== '' && host.state === '' && host.engine === 'inactive')
    return 'skepd does not respond. Run "systemctl start skepd" there'
  return undefined
}

function joinObstacle(
  host: HostInventory,
  ip: string,
  all: readonly { readonly hostname: string }[],
): string | undefined {
  if (all.some((other) => other !== host && other.hostname === host.hostname))
    return `another host or node is also named ${host.hostname}. List each host only once, rename it with "hostnamectl set-hostname", or remove the old node`
  if (isIP(ip) === 0 || /^(127\.|::1$|fe80:)/.test(ip))
    return "it has no address that the other nodes can reach. Check its route to the manager. For a new swarm's first host, add --advertise-addr"
  return undefined
}

/** Returns the address that the next host must reach, given the hosts before it. */
export function findManagerIp({
  hosts,
  nodes,
  advertiseAddr,
}: Pick<AddInput, 'hosts' | 'nodes' | 'advertiseAddr'>): string | undefined {
  if (nodes.length > 0) return nodes.find(({ role }) => role === 'leader')?.ip
  return advertiseAddr ?? hosts.find((host) => !isInDockerSwarm(host))?.sshAddress
}

/** Explains the firewall for hosts that reach a public manager from a private address. */
function natNote(joiners: readonly HostInventory[], managerIp = ''): string | false {
  const names = joiners
    .filter(({ routeAddress }) => !isPublicAddress(routeAddress))
    .map(({ hostname }) => hostname)
  if (names.length === 0 || !isPublicAddress(managerIp)) return false
  return `${names.join(', ')} will connect through NAT. On the other nodes, open the ports for its public address, or for everyone if that changes. A host that the managers cannot reach stays a worker.`
}

/**
 * Says how to open Skep's ports to the nodes, and to nobody else.
 * @param hosts the hosts that this run has examined.
 * @param others the names of the swarm's other nodes, whose firewalls are unknown.
 * @param ips the addresses of all nodes.
 * @param udpPorts the ports for traffic between containers.
 */
function firewallNote(
  hosts: readonly HostInventory[],
  others: readonly string[],
  ips: readonly string[],
  udpPorts: readonly number[],
): string {
  const family = ips.some((ip) => ip.includes(':')) ? 'ipv6' : 'ipv4'
  const commands = {
    ufw: [
      'ufw allow proto tcp from $ip to any port 2377',
      `ufw allow proto udp from $ip to any port ${udpPorts.join()}`,
    ],
    firewalld: ['2377 protocol=tcp', ...udpPorts.map((port) => `${port} protocol=udp`)].map(
      (port) =>
        `firewall-cmd --permanent --add-rich-rule="rule family=${family} source address=$ip port port=${port} accept"`,
    ),
  }
  const active = [...new Set(hosts.flatMap(({ firewall }) => firewall || []))]
  const blocks = (active.length === 0 ? (['ufw'] as const) : active).flatMap((tool) => {
    const names = hosts.filter(({ firewall }) => firewall === tool).map(({ hostname }) => hostname)
    const elsewhere =
      others.length === 0
        ? ''
        : `, and also on ${others.join(', ')} if ${others.length === 1 ? 'it uses' : 'they use'} ${tool}`
    return [
      names.length === 0
        ? `If you use ${tool}, run this on ${[...others, ...hosts.map(({ hostname }) => hostname)].join(', ')}:`
        : `${tool} is active on ${names.join(', ')}. Before you continue, run this there${elsewhere}:`,
      `  for ip in ${ips.join(' ')}; do`,
      ...commands[tool].map((line) => `    ${line}`),
      tool === 'ufw' ? '  done' : '  done; firewall-cmd --reload',
    ]
  })
  const ports = `2377/tcp and ${udpPorts.map((port) => `${port}/udp`).join(', ')}`
  return [`Open ${ports} between the nodes only, also in your provider's firewall.`, ...blocks].join('\n')
}
