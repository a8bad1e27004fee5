// Plans `skep host add`: from the facts about each host and the swarm, it decides what to install, which host creates
// or joins the swarm, and which ones become managers. It does no I/O. `add.ts` runs the steps. A "destination" is a
// host's SSH address, such as `admin@203.0.113.1`.
import { isIP } from 'node:net'
import { addWitnessCommand } from '../../model/cluster/bucket-witness.js'
import { argv, quoteCommand } from '../../model/text/shell.js'
import { defaultTunnelPort, fallbackTunnelPort } from '../../model/networks/tunnel-port.js'
import { isPublicAddress } from '../../model/networks/ip.js'
import { commandIndent } from '../../model/text/command-marks.js'
import { formatContextUrl } from './context.js'
import { chooseDocker, listUntestedNotes, type DockerSource } from './distributions.js'
import type { HostInventory } from './facts.js'
import { formatPackage } from './install.js'
import {
  choosePromoted,
  isBeingPromoted,
  isPromotable,
  isVoter,
  describeNode,
  wantedManagers,
  type NodeInventory,
} from './swarm.js'
import { choosePackage, type PackageFile } from './packages.js'
import type { HostPlan, SshStep } from './plan.js'
import type { TargetAccess } from './rebuild.js'

export type AddStep = SshStep &
  (
    | { readonly kind: 'docker'; readonly source: DockerSource }
    | {
        readonly kind: 'wireguard'
        readonly format: HostInventory['format']
        readonly hasFreshLists: boolean
      }
    | { readonly kind: 'skep'; readonly file: PackageFile; readonly hasFreshLists: boolean }
    | { readonly kind: 'socket' }
    | { readonly kind: 'leave' }
    | { readonly kind: 'groups'; readonly user: string }
    /** `nodeId` is undefined for a host that joins in this run. */
    | { readonly kind: 'label' | 'promote'; readonly nodeId: string | undefined }
    | { readonly kind: 'init' | 'join'; readonly ip: string }
    /** It lacks the key and the credentials of the backups, because `--format json` prints each step. */
    | { readonly kind: 'restore'; readonly ip: string }
    | { readonly kind: 'data' }
    | { readonly kind: 'context'; readonly name: string; readonly url: string }
    /** Removes the lost nodes, and then creates the Docker context, like the step `context`. */
    | { readonly kind: 'replace'; readonly name: string; readonly url: string }
  )

export interface AddInput {
  readonly hosts: readonly HostInventory[]
  /** The nodes of the swarm. If there are none, the first host starts a swarm. */
  readonly nodes: readonly NodeInventory[]
  readonly dataPort: number
  /** The UDP port of encrypted traffic. Undefined if there is no swarm yet. */
  readonly tunnelPort: number | undefined
  /** The TCP port on which the managers accept users, if they do. */
  readonly userPort: number | undefined
  /** Whether the swarm encrypts all traffic. Undefined if there is no swarm yet. */
  readonly isEncrypted: boolean | undefined
  /** Whether the swarm has `skep.witness`. */
  readonly hasBucketWitness: boolean
  /** False with `--no-encrypt`. */
  readonly encrypt: boolean
  readonly packages: readonly PackageFile[]
  /** The name of the Docker context to create, if this machine does not know the swarm yet. */
  readonly newContext: string | undefined
  /** The address of a new swarm's first host. */
  readonly advertiseAddr: string | undefined
  readonly onlyWorkers: boolean
  /**
   * Set with `--restore`, as long as the rebuild of the lost swarm from its backups is unfinished. `nodes` then omits
   * the lost nodes.
   */
  readonly rebuild?: { readonly source: TargetAccess; readonly context: string }
}

/** Whether an interrupted run has left the host in the middle of a join, still trying to reach a manager. */
const isStuck = ({ state, nodeId }: HostInventory) => state === 'pending' && nodeId === ''
const isNode = (host: HostInventory) => host.state !== '' && host.state !== 'inactive' && !isStuck(host)
const isInDockerSwarm = (host: HostInventory) =>
  !isNode(host) && !['inactive', 'missing', ''].includes(host.engine)

/** The input, plus the role of each host in this run. */
interface Situation extends AddInput {
  /** The hosts that are in no swarm yet. */
  readonly newcomers: readonly HostInventory[]
  /** The host that starts or restores the swarm, if no swarm exists yet. */
  readonly founder: HostInventory | undefined
  /** The newcomers except the founder. */
  readonly joiners: readonly HostInventory[]
  /** The first host, if an interrupted run has restored the swarm there, and has not unlocked it yet. */
  readonly halfRestored: HostInventory | undefined
  readonly leader: NodeInventory | undefined
  /** Whether the swarm is encrypted, or will be. */
  readonly usesEncryption: boolean
}

/** Decides what `skep host add` does. Hosts join as workers, so a failed join cannot cost the swarm its quorum. */
export function planAdd(input: AddInput): HostPlan<AddStep> {
  const situation = assess(input)
  const { hosts, nodes, packages, rebuild, newContext, founder, joiners, leader } = situation
  const steps: AddStep[] = []
  const obstacles = checkFlags(situation)

  for (const host of hosts) {
    const choice = host.release === '' ? choosePackage(host, packages, leader?.release) : undefined
    const obstacle = findObstacle(host, situation)
    if (obstacle !== undefined) obstacles.push(`${host.destination}: ${obstacle}`)
    else if (typeof choice === 'string') obstacles.push(`${host.destination}: ${choice}`)
    steps.push(...planInstallation(host, typeof choice === 'object' ? choice : undefined, situation))
  }

  if (founder !== undefined) steps.push(planFirstNode(founder, situation))
  steps.push(...planLabels(input))

  const first = founder ?? hosts.find(isNode)
  if (first !== undefined && rebuild !== undefined) {
    const step = contextStep(first, rebuild.context)
    steps.push({ ...step, kind: 'replace', text: `replace the lost nodes, and ${step.text}` })
  } else if (first !== undefined && newContext !== undefined) {
    steps.push(contextStep(first, newContext))
  }

  const target = (founder ?? leader)?.hostname
  for (const { destination, routeAddress: ip } of joiners) {
    steps.push({ destination, kind: 'join', ip, text: `join the swarm of ${target} as ${ip}` })
  }

  const managers = Math.max(1, nodes.filter(isVoter).length)
  const candidates = input.onlyWorkers ? [] : listManagerCandidates(input, joiners)
  const promoted = choosePromoted(managers, candidates, input.hasBucketWitness)
  for (const candidate of promoted) steps.push({ ...candidate, kind: 'promote', text: 'become a manager' })

  if (first !== undefined && rebuild !== undefined) {
    const text = 'restore the data, and take over the backups'
    steps.push({ destination: first.destination, kind: 'data', text })
  }
  const installs = steps.filter(({ kind }) => kind === 'docker' || kind === 'wireguard' || kind === 'skep')
  const changed = hosts.filter((host) => installs.some(({ destination }) => destination === host.destination))
  const notes = [...listUntestedNotes(changed), ...listNotes(situation, managers + promoted.length)]
  if (input.userPort !== undefined && promoted.length > 0)
    notes.push(
      `Your colleagues connect to any manager, so open ${input.userPort}/tcp for them on the new ones too.`,
    )
  return { steps, notes, obstacles }
}

function assess(input: AddInput): Situation {
  const { hosts, nodes, rebuild } = input
  const newcomers = hosts.filter((host) => !isNode(host) && !isInDockerSwarm(host))
  // A restored manager is locked until it has got the backup's key.
  const halfRestored = rebuild && hosts[0]?.state === 'locked' ? hosts[0] : undefined
  const founder = nodes.length === 0 ? (halfRestored ?? newcomers[0]) : undefined
  return {
    ...input,
    newcomers,
    founder,
    joiners: newcomers.filter((host) => host !== founder),
    halfRestored,
    leader: nodes.find(({ role }) => role === 'leader'),
    usesEncryption: input.isEncrypted ?? input.encrypt,
  }
}

/** Returns the address that a new node advertises. */
function chooseIp(host: HostInventory, { founder, advertiseAddr }: Situation): string {
  if (host === founder) return advertiseAddr ?? host.sshAddress
  return host.routeAddress
}

/** Returns an obstacle for each flag that applies only to a new swarm, if there is a swarm already. */
function checkFlags(situation: Situation): string[] {
  const { nodes, advertiseAddr, encrypt, usesEncryption, rebuild } = situation
  const obstacles: string[] = []
  if (advertiseAddr !== undefined && nodes.length > 0 && !nodes.some(({ ip }) => ip === advertiseAddr))
    obstacles.push(
      `--advertise-addr is only for a new swarm, and this one already runs at ${findManagerIp(situation)}. Leave the flag out. To change a node's address, see "A new address" in docs/routine.md`,
    )
  if (!encrypt && (usesEncryption || rebuild !== undefined))
    obstacles.push(
      "--no-encrypt is only for a new swarm. Leave the flag out, and run 'skep label skep.encrypt=off' afterwards",
    )
  return obstacles
}

/** Returns why a host cannot be added, and the remedy. */
function findObstacle(host: HostInventory, situation: Situation): string | undefined {
  const { hosts, nodes, rebuild, newcomers, halfRestored } = situation
  if (rebuild && isInDockerSwarm(host)) return 'it is in a swarm of Docker. Run `docker swarm leave` there'
  if (host !== halfRestored) {
    const obstacle = hostObstacle(host, nodes)
    if (obstacle !== undefined) return obstacle
  }
  if (!newcomers.includes(host)) return undefined
  if (host.engine === 'missing' && host.format !== '' && chooseDocker(host) === undefined)
    return `Skep knows no package of Docker for ${host.distribution || 'its distribution'}. Install Docker there, and run this command again`
  return joinObstacle(host, chooseIp(host, situation), [...nodes, ...hosts])
}

/** Returns the steps that prepare a host. @param file Skep's package, if the host needs it. */
function planInstallation(
  host: HostInventory,
  file: PackageFile | undefined,
  situation: Situation,
): AddStep[] {
  const { destination, format, user } = host
  const isNew = situation.newcomers.includes(host)
  const steps: AddStep[] = []
  // Only a host's first installation updates the lists of packages.
  const source = isNew && host.engine === 'missing' ? chooseDocker(host) : undefined
  if (source !== undefined)
    steps.push({ destination, kind: 'docker', source, text: `install ${source.text}` })
  if (situation.usesEncryption && host.hasWireGuard === '' && format !== '' && !isInDockerSwarm(host))
    steps.push({
      destination,
      kind: 'wireguard',
      format,
      hasFreshLists: steps.length > 0,
      text: 'install WireGuard',
    })
  if (file !== undefined)
    steps.push({
      destination,
      kind: 'skep',
      file,
      hasFreshLists: steps.length > 0,
      text: `install ${formatPackage(file)}`,
    })
  if (isStuck(host)) steps.push({ destination, kind: 'leave', text: 'give up its unfinished join' })
  if (isNew && switchesSocket(host))
    steps.push({ destination, kind: 'socket', text: "let skepd serve Docker's socket" })
  if (host.isInGroup === '' && !isInDockerSwarm(host)) {
    const text = `add ${user} to the groups skep and docker, which have root's power`
    steps.push({ destination, kind: 'groups', user, text })
  }
  return steps
}

function planFirstNode(founder: HostInventory, situation: Situation): AddStep {
  const { destination } = founder
  const ip = chooseIp(founder, situation)
  if (situation.rebuild !== undefined) {
    const { source } = situation.rebuild
    return {
      destination,
      kind: 'restore',
      ip,
      text: `restore the swarm from ${source.url}, at ${ip}`,
    }
  }
  const remark = situation.usesEncryption ? '' : ', without encryption'
  return { destination, kind: 'init', ip, text: `start a new swarm at ${ip}${remark}` }
}

/** @param managers the number of managers after this run. */
function listNotes(situation: Situation, managers: number): string[] {
  const { hosts, nodes, dataPort, advertiseAddr, rebuild, newcomers, founder, joiners, usesEncryption } =
    situation
  const notes: string[] = []
  if (rebuild !== undefined)
    notes.push(
      'The old hosts must be off for good, or two swarms write to the same backups. What they wrote after their last backups is lost.',
    )

  const addresses = [...nodes.map(({ ip }) => ip), ...newcomers.map((host) => chooseIp(host, situation))]
  const ips = addresses.filter((ip) => isIP(ip) !== 0)
  if (newcomers.length > 0 && ips.length > 1) {
    const unexamined = nodes.filter(({ id, ip }) => ip !== '' && !hosts.some(({ nodeId }) => nodeId === id))
    const otherNames = unexamined.map(({ id }) => describeNode(nodes, id))
    // Only the backup knows whether a lost swarm was encrypted, and on which port. An unencrypted swarm may have
    // encrypted networks.
    const needsOnlyTunnel = situation.isEncrypted ?? (usesEncryption && rebuild === undefined)
    const tunnelPorts =
      rebuild === undefined
        ? [situation.tunnelPort ?? defaultTunnelPort]
        : [defaultTunnelPort, fallbackTunnelPort]
    const udpPorts = needsOnlyTunnel ? tunnelPorts : [dataPort, ...tunnelPorts]
    notes.push(firewallNote(hosts, otherNames, ips, udpPorts))
  }

  const nat = usesEncryption ? natNote(joiners, findManagerIp(situation)) : undefined
  if (nat !== undefined) notes.push(nat)

  if (advertiseAddr !== undefined && founder?.hasManagerIp === '')
    notes.push(
      `WARNING: ${founder.hostname} does not have the address ${advertiseAddr}. Other hosts can join only if NAT forwards it there. Otherwise, correct --advertise-addr.`,
    )
  const votes = managers + (situation.hasBucketWitness && managers === 2 ? 1 : 0)
  if (votes < wantedManagers && nodes.length + newcomers.length >= wantedManagers)
    notes.push(
      "The swarm needs three managers to survive the loss of one. To add one, run 'docker node promote NODE'.",
    )
  const second = nodes.length + newcomers.length === 2 ? joiners[0] : undefined
  if (second !== undefined && !situation.hasBucketWitness && !situation.onlyWorkers)
    notes.push(
      `Two servers survive the loss of either if the S3 bucket of your backups casts a third vote. Run ${quoteCommand(addWitnessCommand)}, and then ${quoteCommand(argv('skep host add', second.destination))}. See docs/two-servers.md.`,
    )

  const migrating = hosts.filter(isInDockerSwarm).map(({ hostname }) => hostname)
  if (migrating.length > 0)
    notes.push(
      `Docker's own swarm mode runs on ${migrating.join(', ')}, and continues. When all hosts of that swarm have Skep, open port 2378/tcp between them, and run \`skep migrate\` on one of its managers.`,
    )
  return notes
}

/**
 * Plans the labels `skep.ssh` and `skep.promote` for the nodes that lack them, for example after an interrupted run.
 * With `--worker`, it also relabels the named workers so that they are never promoted.
 */
function planLabels({ hosts, nodes, newContext, onlyWorkers }: AddInput): readonly AddStep[] {
  const steps: AddStep[] = []
  for (const [index, { destination, nodeId }] of hosts.entries()) {
    const node = nodes.find(({ id }) => id === nodeId)
    if (node === undefined) continue
    // Do not trust a host that claims to be a manager: `skep host upgrade` sends the swarm's unlock key to the address
    // in a manager's `skep.ssh` label. The exception is the first host of a new context, which is the source of the
    // list of nodes anyway.
    const isTrusted = node.role === 'worker' || (index === 0 && newContext !== undefined)
    const needsLabel = node.promotion === undefined || (onlyWorkers && isPromotable(withoutRefusal(node)))
    if (isTrusted && needsLabel)
      steps.push({
        destination,
        kind: 'label',
        nodeId,
        text: `label the node ${node.hostname} for later runs`,
      })
  }
  return steps
}

/** Lists the nodes that may become managers, whichever run has added them. The named hosts come before other workers. */
function listManagerCandidates({ hosts, nodes }: AddInput, joiners: readonly HostInventory[]) {
  const named: { destination: string; nodeId: string | undefined }[] = []
  for (const host of hosts) {
    const node = nodes.find(({ id }) => id === host.nodeId)
    const isCandidate = node === undefined ? joiners.includes(host) : willBePromotable(node)
    if (isCandidate) named.push({ destination: host.destination, nodeId: node?.id })
  }

  const toCandidate = ({ id, destination }: NodeInventory) => ({ destination, nodeId: id })
  const others = nodes.filter((node) => isPromotable(node) && !named.some(({ nodeId }) => nodeId === node.id))
  return [...nodes.filter(isBeingPromoted).map(toCandidate), ...named, ...others.map(toCandidate)]
}

/** Whether the node of a named host can be promoted once the earlier steps have run. */
function willBePromotable(node: NodeInventory): boolean {
  // The step `label` gives a node without labels its default, and waits until it is up.
  if (node.promotion === undefined) return isPromotable({ ...node, promotion: 'auto', isUp: true })
  return isPromotable(withoutRefusal(node))
}

/**
 * Forgets that the swarm has refused to promote a node. A host that the user names gets another try, because the cause,
 * such as a closed port, may be gone.
 */
function withoutRefusal(node: NodeInventory): NodeInventory {
  return node.promotion === 'refused' ? { ...node, promotion: 'auto' } : node
}

/**
 * Sorts promotions so that the likeliest refusals come first: nodes that the swarm has refused before, then hosts behind
 * NAT. After a refusal, the remaining promotions may be pointless, because they would leave two managers.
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
  const url = formatContextUrl(destination, servesSocket)
  return { destination, kind: 'context', name, url, text: `become this machine's Docker context "${name}"` }
}

function hostObstacle(host: HostInventory, nodes: readonly NodeInventory[]): string | undefined {
  if (host.init !== 'systemd')
    return 'it does not run systemd. Install Skep there by hand: see docs/reference/install.md'
  if (isNode(host)) {
    if (nodes.some(({ id }) => id === host.nodeId)) return undefined
    if (host.state === 'locked') return 'it is a locked manager. Run `docker swarm unlock` there'
    return 'it belongs to another swarm. Name a manager of that swarm first, with a new --context. Or run `docker swarm leave` there'
  }
  if (host.engine === '')
    return 'Docker does not respond. Run `systemctl start docker` there. For Podman, see docs/reference/engines.md'
  if (host.release !== '' && host.state === '' && host.engine === 'inactive')
    return 'skepd does not respond. Run `systemctl start skepd` there'
  return undefined
}

function joinObstacle(
  host: HostInventory,
  ip: string,
  others: readonly { readonly hostname: string }[],
): string | undefined {
  if (others.some((other) => other !== host && other.hostname === host.hostname))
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
function natNote(joiners: readonly HostInventory[], managerIp = ''): string | undefined {
  const names = joiners
    .filter(({ routeAddress }) => !isPublicAddress(routeAddress))
    .map(({ hostname }) => hostname)
  if (names.length === 0 || !isPublicAddress(managerIp)) return undefined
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
  const ports = `2377/tcp and ${udpPorts.map((port) => `${port}/udp`).join(', ')}`
  const lines = [`Open ${ports} between the nodes only, also in your provider's firewall.`]

  const tools = new Set(hosts.map(({ firewall }) => firewall).filter((firewall) => firewall !== ''))
  if (tools.size === 0) tools.add('ufw')
  for (const tool of tools) {
    const names = hosts.filter(({ firewall }) => firewall === tool).map(({ hostname }) => hostname)
    if (names.length === 0) {
      const allNames = [...others, ...hosts.map(({ hostname }) => hostname)]
      lines.push(`If you use ${tool}, run this on ${allNames.join(', ')}:`)
    } else {
      const theyUse = others.length === 1 ? 'it uses' : 'they use'
      const elsewhere = others.length === 0 ? '' : `, and also on ${others.join(', ')} if ${theyUse} ${tool}`
      lines.push(`${tool} is active on ${names.join(', ')}. Before you continue, run this there${elsewhere}:`)
    }
    const end = tool === 'ufw' ? 'done' : 'done; firewall-cmd --reload'
    for (const line of [`for ip in ${ips.join(' ')}; do`, ...commands[tool], end])
      lines.push(commandIndent + line)
  }
  return lines.join('\n')
}
