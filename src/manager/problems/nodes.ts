// Finds the problems of nodes that `skep status` shows, with their remedies: a missing leader, nodes that are down or
// short of disk space, and broken overlay networks. A node's "data path" is its ability to carry overlay traffic.
import { getCluster } from '../../model/cluster/cluster-of.js'
import { isOnDataPath } from '../../model/networks/data-path.js'
import { wantsEncryption } from '../../model/networks/encryption.js'
import { getTunnelPort } from '../../model/networks/tunnel-port.js'
import { formatPressure, type DiskPressure } from '../../model/nodes/disk.js'
import { patchLabel } from '../../model/nodes/patch-label.js'
import { joinedNetworks } from '../../model/networks/joined-networks.js'
import { getHostname, type LocalVolume, type Node } from '../../model/objects.js'
import { argv, commandLine, quoteCommand } from '../../model/text/shell.js'
import {
  allowSimulatedCommand,
  allowsSimulatedNodes,
  isRealNode,
  isSimulatedNode,
} from '../../model/cluster/simulated-nodes.js'
import { isProxy } from '../../model/services/sites.js'
import { isActiveTask } from '../../model/tasks/task-predicates.js'
import { listLiveReleases } from '../../model/services/releases.js'
import type { View } from '../../store/schema.js'
import { isCutOff, hasSettledState, findSuspects, type LostLink } from '../policy/broken-networks.js'
import { hasRejoined, describeRestoreRemedy, findReplicaService, isRebuildable } from '../data/copies.js'
import { listCopiesInUse } from '../data/mounts.js'
import { listOldCopies } from '../data/leases.js'
import { findActiveMove } from '../data/moves.js'
import { isHiddenByNat } from '../policy/encryption.js'
import { nodeArgument } from '../policy/node-argument.js'
import { encryptCommand } from './encryption.js'
import { runDoctorRemedy } from './node-conditions.js'
import {
  nodeProblemId,
  problemId,
  type Remedy,
  type Problem,
  type ProblemFacts,
  type Warning,
} from './problem.js'

const bucketRemedy = {
  text: "One manager is enough if it can use the bucket, and has the latest changes. 'journalctl -u skepd' says what this one lacks.",
}

/** @param suspects the managers that may be missing, as `nodeArgument` names them. */
export function noLeaderProblem(suspects: readonly string[] = [], hasBucketWitness = false): Problem {
  const check = suspects.length === 0 ? '' : ` (check ${suspects.join(', ')})`
  return {
    id: problemId('no-leader'),
    kind: 'no-leader',
    text: 'the swarm has no leader, and accepts no changes',
    remedies: [
      { text: `Start the missing managers${check}, or repair the network between them.` },
      ...(hasBucketWitness ? [bucketRemedy] : []),
      { text: "If a majority of them is lost forever, see 'skep swarm recover --help'." },
    ],
    services: [],
  }
}

/**
 * Finds the nodes that are down or short of disk space, and the unreachable managers. A disconnected worker is not
 * reported, because it soon either reconnects or is marked as down.
 */
export function findNodeProblems(facts: ProblemFacts): readonly Problem[] {
  return facts.view.nodes.unsorted().flatMap((node) => findNodeProblem(facts, node) ?? [])
}

function findNodeProblem(facts: ProblemFacts, node: Node): Problem | undefined {
  const { state } = node.status
  if (state === 'down') {
    const remedies = suggestDownNodeRemedies(facts.view, node)
    const text = `node ${getHostname(node)} is down`
    return { id: nodeProblemId(node), nodeId: node.id, services: [], kind: 'node-down', text, remedies }
  }

  const isUnreachable = node.role === 'manager' && facts.managerStatus(node)?.reachability === 'unreachable'
  const { diskPressure } = node
  if (diskPressure !== undefined) {
    // A manager with a full disk stops responding in Raft, but keeps its session.
    const hasPaused = isUnreachable && state === 'ready' && diskPressure.level === 'full'
    if (!isUnreachable || hasPaused) return diskProblem(facts, node, diskPressure, hasPaused)
  }
  if (!isUnreachable) return undefined

  const host = nodeArgument(facts.view, node)
  const remedies =
    state === 'disconnected'
      ? [{ text: `Start skepd on ${host}, and let it reach the other managers.` }]
      : [
          { text: `Run \`skep doctor\` on ${host}, and do what it says.` },
          { text: `If ${host} was restored from a snapshot, demote it, and then promote it again.` },
        ]
  const text = `manager ${getHostname(node)} is unreachable`
  return {
    id: nodeProblemId(node),
    nodeId: node.id,
    services: [],
    kind: 'manager-unreachable',
    text,
    remedies,
  }
}

/** How long a join may take before the status mentions it. */
const slowJoinMs = 60_000

/**
 * Warns of nodes that began to join, but have never connected. This is no problem yet, because the join may still be
 * running in the background.
 */
export function findUnfinishedJoinWarnings({ view, unixMs }: ProblemFacts): readonly Warning[] {
  return view.nodes
    .unsorted()
    .filter(({ description, createdAtMs }) => description === undefined && unixMs - createdAtMs > slowJoinMs)
    .map(({ id }) => ({
      text: `node ${id} began to join, but has never connected. If its host has given up, run ${quoteCommand(argv('docker node rm', id))}`,
      services: [],
    }))
}

/** Warns of the nodes that `skep host patch` has drained, because they stay so if that command was interrupted. */
export function findPatchWarnings(view: View): readonly Warning[] {
  return view.nodes
    .unsorted()
    .filter(({ spec }) => spec.Labels?.[patchLabel] !== undefined)
    .map((node) => ({
      text: `node ${getHostname(node)} is being patched. If that was interrupted, run 'skep host patch' again`,
      services: [],
    }))
}

/** Finds simulated nodes in a swarm with real ones. Their tasks count as running, but do not exist. */
export function findSimulatedNodeProblems(view: View): readonly Problem[] {
  const nodes = view.nodes.unsorted()
  if (allowsSimulatedNodes(view) || !nodes.some(isRealNode)) return []
  return nodes
    .filter((node) => isSimulatedNode(node) && node.status.state !== 'down')
    .map((node) => ({
      id: problemId('node-simulated', node.id),
      kind: 'node-simulated',
      nodeId: node.id,
      text: `node ${getHostname(node)} only simulates its tasks, but other nodes are real`,
      remedies: [
        { text: `Start skepd on ${nodeArgument(view, node)} with a container engine.` },
        { text: 'If you want simulated nodes in this swarm, allow them.', command: allowSimulatedCommand },
      ],
      services: [],
    }))
}

/** Finds the nodes whose overlay networking is broken. Skips the nodes that are down, which are reported as such. */
export function findNetworkProblems(facts: ProblemFacts): readonly Problem[] {
  const nodes = facts.view.nodes.unsorted()
  const lostLinks = new Map(findSuspects(nodes, facts.nowMs).map(({ node, links }) => [node, links]))
  const problems: Problem[] = []
  for (const node of nodes) {
    if (node.status.state !== 'ready') continue
    const problem = findNetworkProblem(facts, node, lostLinks.get(node) ?? [])
    if (problem !== undefined) problems.push(problem)
  }
  return problems
}

/** @param links the lost links for which this node is to blame. */
function findNetworkProblem(
  facts: ProblemFacts,
  node: Node,
  links: readonly LostLink[],
): Problem | undefined {
  const { view, nowMs } = facts
  const { problem, cause, faults = [] } = node.dataPath ?? {}
  // The engine of a node that has just connected may not have tried its network driver yet.
  const isStarting = cause === 'untried' && !hasSettledState(node, nowMs)
  const lacksDataPath = problem !== undefined && !isStarting && usesDataPath(view)
  const localFaults = lacksDataPath
    ? [problem]
    : faults.filter(({ peerId }) => peerId === undefined).map(({ text }) => text)
  const [first, ...others] = [...localFaults, ...describeLostLinks(node, links)]
  if (first === undefined) return undefined

  const name = getHostname(node)
  const [peer, ...otherPeers] = new Set(links.map(({ from, to }) => (from === node ? to : from)))
  // A single link does not show which of its ends is broken.
  const isSingleLink = peer !== undefined && otherPeers.length === 0 && localFaults.length === 0
  const where = isSingleLink ? `between ${getHostname(peer)} and ${name}` : `of node ${name}`
  const more = others.length === 0 ? '' : `, and ${others.length} more`
  const effect = isCutOff({ node, links }) ? `; new tasks avoid ${name}` : ''
  // If no node has a data path, each network stays local to its node, so no service is affected.
  const isHarmless = lacksDataPath && !view.nodes.unsorted().some(isOnDataPath)
  return {
    id: problemId('network', node.id, ...links.map(({ from, to }) => from.id + to.id).sort()),
    topic: problemId('network', node.id),
    kind: 'network-broken',
    nodeId: node.id,
    text: `the network ${where} is broken: ${first.replaceAll('\n', ' ')}${more}${effect}`,
    remedies: [...suggestNatRemedies(view, links), runDoctorRemedy],
    services: isHarmless ? [] : listOverlayServices(facts, node),
  }
}

/** Returns the node's own reports of its lost links or, if it has made none, those of its peers. */
function describeLostLinks(node: Node, links: readonly LostLink[]): readonly string[] {
  const reported = links.filter(({ from }) => from === node)
  if (reported.length > 0) return reported.map(({ text }) => text)
  return links.map(({ from, text }) => `on ${getHostname(from)}, ${text}`)
}

/** Returns the remedies for a lost link between two nodes, if at least one of them is behind NAT. */
function suggestNatRemedies(view: View, [link]: readonly LostLink[]): readonly Remedy[] {
  const ends = link === undefined ? [] : [link.from, link.to]
  const [first, second] = ends.filter(isHiddenByNat).map((node) => nodeArgument(view, node))
  if (first === undefined) return []
  if (!wantsEncryption(getCluster(view)))
    return [
      {
        text: `Encrypt the swarm, because only WireGuard passes the NAT of ${first}.`,
        command: encryptCommand,
      },
    ]
  if (second === undefined) return []
  return [
    {
      text: `${first} and ${second} are both behind NAT. Forward and open ${getTunnelPort(getCluster(view))}/udp to one of them.`,
    },
  ]
}

/**
 * Names the services that have a task with an overlay network on the node. If the HTTP proxy runs there, that includes
 * all services behind the proxy (sites).
 */
function listOverlayServices({ view, wholeView = view }: ProblemFacts, { id }: Node): readonly string[] {
  const tasks = wholeView.tasks
    .by('node', id)
    .filter(
      (task) => isActiveTask(task) && task.networks.some(({ networkId }) => isOverlay(wholeView, networkId)),
    )
  const hasProxy = tasks.some(({ serviceAnnotations }) => isProxy(serviceAnnotations.labels))
  const services = [
    ...tasks.flatMap(({ serviceId }) => view.services.get(serviceId) ?? []),
    ...(hasProxy ? view.services.by('http', 'site') : []),
  ]
  return [...new Set(services.map(({ spec }) => spec.Name))].sort()
}

const isOverlay = (view: View, id: string) => (view.networks.get(id)?.spec.Driver || 'overlay') === 'overlay'

/** Whether any service uses an overlay network or the routing mesh. Until then, a node needs no data path. */
function usesDataPath(view: View): boolean {
  return view.services
    .unsorted()
    .flatMap(listLiveReleases)
    .some(
      ({ spec }) =>
        spec.EndpointSpec?.Ports?.some(({ PublishMode }) => PublishMode !== 'host') === true ||
        joinedNetworks(spec).some(({ Target = '' }) => isOverlay(view, Target)),
    )
}

function diskProblem(
  { view }: ProblemFacts,
  node: Node,
  pressure: DiskPressure,
  hasPaused: boolean,
): Problem {
  const name = getHostname(node)
  const host = nodeArgument(view, node)
  const prune = {
    text: 'See what uses the disk space, and what Skep can remove.',
    command: argv('skep prune --dry-run', { '--node': host }),
  }
  const effect = hasPaused ? `manager ${name} has stopped voting` : `node ${name} gets no new tasks`
  return {
    id: problemId('disk', node.id, pressure.level, pressure.path, Number(hasPaused)),
    kind: 'disk-pressure',
    nodeId: node.id,
    text: `${effect}, because ${formatPressure(pressure)}`,
    remedies: [
      ...(node.witness === true ? [] : [prune]),
      { text: `Enlarge the disk, or delete files on ${host}. The node recovers by itself.` },
    ],
    services: [],
  }
}

const isManager = ({ spec, witness }: Node) => spec.Role === 'manager' && witness !== true

function suggestDownNodeRemedies(view: View, node: Node): readonly Remedy[] {
  const name = nodeArgument(view, node)
  if (hasRejoined(view, node)) {
    // Suggest `docker node`, because `skep host rm` would act on the host, which now belongs to the new node.
    const [step, verb] = isManager(node)
      ? ['Demote the old one, and then remove it', 'demote']
      : ['Remove the old one', 'rm']
    const text = `Its host has joined again as a new node. ${step}.`
    return [{ text, command: argv(`docker node ${verb}`, name) }]
  }
  if (node.witness === true)
    return [
      { text: `Start the witness on ${name}.` },
      { text: 'If it will not return, remove it.', command: argv('docker node rm', name) },
    ]
  const start = { text: `Start ${name}, its engine and its skepd.` }
  // The last manager cannot be removed. It can still report this problem, because it counts as down while only its
  // container engine is stopped.
  if (isManager(node) && view.nodes.unsorted().filter(isManager).length === 1) return [start]
  return [start, ...suggestRemoval(view, node)]
}

/** Returns the next step towards the removal of a dead node. `skep host rm` alone refuses while the node has data. */
function suggestRemoval(view: View, node: Node): readonly Remedy[] {
  const name = nodeArgument(view, node)
  const copies = listCopiesInUse(view, node.id)
  if (copies.length === 0)
    return [{ text: 'If it will not return, remove it.', command: argv('skep host rm', name) }]
  const waiting = copies.filter(({ source }) => findActiveMove(view, source) === undefined)
  const isNeeded = ({ users }: LocalVolume) => users.some((replica) => findReplicaService(view, replica))
  const isRestorable = (copy: LocalVolume) =>
    isNeeded(copy) && describeRestoreRemedy(view, copy) !== undefined
  if (waiting.some(isRestorable))
    return [
      {
        text: 'If it will not return, switch it off, restore its data from the last backups, and remove it.',
        kind: 'restore',
        command: argv('skep host rm --lost', name),
      },
    ]
  // Data that a service waits for comes first. The data of a removed stack only blocks the node's removal.
  const copy = waiting.find(isNeeded) ?? waiting[0]
  if (copy === undefined) return []
  const kind = isRebuildable(view, copy) ? 'which only mirrors the primary' : 'which has no backup'
  const what = isNeeded(copy) ? kind : 'whose service was removed'
  const oldCopies = isNeeded(copy)
    ? copy.users.slice(0, 1).flatMap((user) => listOldCopies(view, user, copy.source))
    : []
  return [
    ...oldCopies.map(({ time, command }) => ({
      text: `If it will not return, go on with the old copy of ${time}.`,
      command,
    })),
    {
      text: `If it will not return, give up the data in ${commandLine([copy.source])}, ${what}.`,
      command: argv('skep volume forget', copy.source, { '--node': name }),
    },
  ]
}
