import { isDeepStrictEqual } from 'node:util'
import { tryOr } from '../../../env/expected-errors.js'
import { keptHostname } from '../../../model/stacks/compose-service.js'
import {
  pickTunnelSettings,
  type TunnelSettings,
  hasRetiredKey,
  type DataPathEndpoint,
  type DataPathNetwork,
  type DataPathNode,
  type DataPathService,
} from '../../../model/networks/data-path.js'
import { dataPathNetwork } from '../../../model/networks/data-path-network.js'
import { fieldGroup } from '../../../model/field-group.js'
import { formatPublishedPort } from '../../../model/networks/host-ports.js'
import { withoutPrefix } from '../../../model/networks/ip.js'
import { joinedNetworks } from '../../../model/networks/joined-networks.js'
import { publishAddrsOfPorts } from '../../../model/labels/publish-addr.js'
import { parseNetworkLabels } from '../../../model/networks/network-labels.js'
import { getAwaySinceMs, isOutOfService } from '../../../model/nodes/node-absence.js'
import {
  type Cluster,
  createdClusterMs,
  predefinedNetworkLabel,
  taskName,
  type Network,
  type Node,
  type Service,
  type Task,
  type TaskNetwork,
} from '../../../model/objects.js'
import { statusAddress } from '../../../model/nodes/node-address.js'
import { hostAddress } from '../../../model/networks/peer-checks.js'
import { listLiveReleases } from '../../../model/services/releases.js'
import { isProxy, proxyNetwork, parseRoutes, listAccessRuleIds } from '../../../model/services/sites.js'
import type { PortConfig } from '../../../model/spec/index.js'
import { getStackName } from '../../../model/stacks/stack.js'
import {
  isDesired,
  isOpeningPorts,
  isRunning,
  mayRun,
  mustListen,
  getPortFault,
} from '../../../model/tasks/task-predicates.js'
import { TaskState } from '../../../model/tasks/task-state.js'
import { expandContainerSpec, taskTemplateContext, TemplateError } from '../../../model/services/template.js'
import { findReleaseWithPort } from '../../releases/in-use.js'
import { ownPublishOptions } from '../../policy/publish-options.js'
import { isSameEndpoint } from '../../policy/same-spec.js'
import { isActivePassive } from '../../../model/services/active-passive.js'

/**
 * Pure functions that build the overlay network state which managers send to agents. That state is a set of tables,
 * with one row per network, node, service or task endpoint.
 */

/** A row that is still being built. */
type Mutable<Row> = { -readonly [Field in keyof Row]: Row[Field] }

/** Accepts only a hex container ID. Otherwise a node could register any DNS name, such as `example.com`. */
const shortId = /^[0-9a-f]{12}/

const isMeshPort = ({ PublishMode }: PortConfig) => PublishMode !== 'host'

/** Returns undefined if the network is not an overlay, or is not allocated yet. */
export function buildNetworkRow(network: Network): DataPathNetwork | undefined {
  const { spec, driverState } = network
  const row = dataPathNetwork(network)
  const isPredefined = spec.Labels?.[predefinedNetworkLabel] === 'true'
  if (driverState?.name !== 'overlay' || isPredefined) return undefined
  return row.vxlanId > 0 ? row : undefined
}

/**
 * Returns what agents need to send overlay traffic to this node. Returns undefined if the node cannot carry such
 * traffic, or has not been assigned its numeric `index` yet.
 */
export function buildNodeRow(node: Node): DataPathNode | undefined {
  const { id, index, dataPath, witness } = node
  if (index === undefined || dataPath === undefined || dataPath.problem !== undefined) return undefined
  // A witness only votes in Raft and runs no containers, so it takes no part in overlay networks.
  if (witness === true) return undefined
  const addr = dataPathAddress(node)
  if (addr === undefined) return undefined
  const { localAddr, ipv6, publicKey, routerClients, simulated } = dataPath
  const isKeyRetired = hasRetiredKey(node) ? (true as const) : undefined
  return {
    id,
    index,
    addr,
    ...fieldGroup({ localAddr, ipv6, publicKey, routerClients, isKeyRetired, simulated }),
  }
}

export const getTunnelSettings = (cluster: Cluster | undefined): TunnelSettings =>
  pickTunnelSettings({
    encryption: cluster?.encryption?.phase,
    tunnelPort: cluster?.tunnelPort,
    tunnelMove: cluster?.tunnelMove?.phase,
  })

/** Returns the address to which other nodes send packets for this node's containers. */
export function dataPathAddress(node: Node): string | undefined {
  const named = node.dataPath?.addr ?? ''
  return named === '' ? getObservedAddress(node) : hostAddress(named)
}

/** Returns the node's address as the managers see it. Undefined before its first session. */
export function getObservedAddress(node: Node): string | undefined {
  return hostAddress(statusAddress(node.managerAddr, node.status.addr))
}

/**
 * Returns what agents need to know about a task on one network, such as its addresses and DNS names. Returns undefined
 * unless the task has addresses there and its state is between ASSIGNED and RUNNING.
 * @param parent its service, with the service's row in this network.
 */
export function buildEndpointRow(
  task: Task,
  attachment: TaskNetwork,
  node: Node | undefined,
  parent?: { readonly service: Service; readonly row: DataPathService },
): DataPathEndpoint | undefined {
  const { id, nodeId, serviceId, status } = task
  const { labels } = task.serviceAnnotations
  if (nodeId === undefined || attachment.addresses.length === 0 || !mayRun(task)) return undefined

  const isActive = task.replicaRole === 'active'
  // A task from before the service became active-passive has a role too, which outlasts a rollback.
  const hasRoles =
    task.replicaRole !== undefined || [labels, parent?.service.spec.Labels].some(isActivePassive)
  const isPassive = hasRoles && !isActive
  // An active task serves until its server has stopped, because no other task can take its connections before that.
  const isWanted =
    (isActive || (isDesired(task) && !isPassive)) &&
    status.isolated !== true &&
    !status.isStopped &&
    !isOutOfService(node)
  const responds = !isOpeningPorts(task) && getPortFault(task) === undefined && status.proxy?.frozen !== true
  const serving = isWanted && isRunning(task) && responds
  const isPending = isWanted && !serving
  // For a standalone container, the DNS names are already in the attachment's aliases.
  const isStandalone = task.spec.NetworkAttachmentSpec !== undefined
  const names = isStandalone ? attachment.aliases : listEndpointNames(task, node)

  const row: Mutable<DataPathEndpoint> = {
    id,
    nodeId,
    addresses: attachment.addresses.map(withoutPrefix),
    names: isPassive ? [] : names,
    serving,
  }
  if (serviceId !== undefined) row.serviceId = serviceId
  // An unhealthy task counts as started. It then gets connections if no other task serves, as it would under Compose.
  if (isPending) row.phase = isRunning(task) || status.failure === 'unhealthy' ? 'started' : 'starting'
  if ((!isDesired(task) && isOutOfService(node)) || task.replicaRole === 'deposed') row.isGivenUp = true
  if (parent !== undefined)
    Object.assign(row, findReleaseDifferences(task, attachment, parent.service, parent.row))
  if (isProxy(labels)) row.isProxy = true
  if (attachment.networkId !== proxyNetwork.id) return row

  // The proxy network connects Skep's reverse proxy to the services that it serves. All stacks share it, so it has no
  // DNS names. Instead, the proxy needs the task's HTTP routes.
  row.names = []
  row.routes = parseRoutes(labels)
  row.createdMs = createdClusterMs(task)
  const staleSinceMs = isProxy(labels) ? getAwaySinceMs(node) : undefined
  if (staleSinceMs !== undefined) row.staleSinceMs = staleSinceMs
  const accessRules = listAccessRuleIds(labels)
  if (accessRules.length > 0) row.accessRules = accessRules
  if (isPending && !isProxy(labels) && takesOverSoon(task)) row.isAwaited = true
  return row
}

/**
 * Returns the aliases and ports in which a task differs from its service's row. That happens during an update, while
 * the task still runs an earlier spec. Nodes then send the task only the traffic that its own spec expects.
 */
function findReleaseDifferences(task: Task, attachment: TaskNetwork, service: Service, row: DataPathService) {
  const missingAliases = listAliases(service, attachment.networkId).filter(
    (alias) => alias !== service.spec.Name && !attachment.aliases.includes(alias),
  )
  if (row.ports.length === 0) return missingAliases.length > 0 ? { missingAliases } : {}
  const ports = listMeshPorts(task, service)
  return fieldGroup({
    ports: isDeepStrictEqual(ports, row.ports) ? undefined : ports,
    publishOptions: ownPublishOptions(task, service),
  })
}

/** Returns the routing mesh ports of the spec that the task runs. */
function listMeshPorts(task: Task, service: Service): readonly PortConfig[] | undefined {
  if (task.endpoint === undefined) return undefined
  // After a rollback, the swarm may have chosen other numbers for the same ports. Then the service's numbers count.
  const { endpoint } = service
  const isRenumbered =
    endpoint !== undefined &&
    !isDeepStrictEqual(task.endpoint.ports, endpoint.ports) &&
    isSameEndpoint(task.endpoint.spec, endpoint.spec)
  const { ports } = isRenumbered ? endpoint : task.endpoint
  return ports.filter(isMeshPort)
}

/**
 * Whether the task is about to replace one that has served requests: its container is prepared, and it shows no sign of
 * trouble.
 */
function takesOverSoon(task: Task): boolean {
  const { state, err } = task.status
  // A server without any open port may only be slow to start.
  const { listensElsewhere, isUnavailable } = getPortFault(task) ?? {}
  const isTroubled = err || listensElsewhere || isUnavailable || task.restart?.quickFailures
  return mustListen(task) && state >= TaskState.Ready && !isTroubled
}

/**
 * Returns the DNS names of a task: its name, short container ID and hostname.
 * Behaviour: moby daemon/container_operations.go, buildEndpointDNSNames.
 */
function listEndpointNames(task: Task, node: Node | undefined): readonly string[] {
  const containerId = task.status.container?.containerId.match(shortId) ?? []
  const names = new Set([taskName(task), ...containerId, getTaskHostname(task, node)])
  names.delete('')
  return [...names]
}

const maxDnsNameLength = 253

function getTaskHostname(task: Task, node: Node | undefined): string {
  const Hostname = task.spec.ContainerSpec?.Hostname || keptHostname(task) || ''
  if (!Hostname.includes('{{') || node === undefined) return Hostname
  const { Hostname: hostname = '', Platform: platform = {} } = node.description ?? {}
  const context = taskTemplateContext(task, { id: node.id, hostname, platform })
  // Ignore an invalid template here, because the node will reject the task and report the error.
  const expanded = tryOr('', () => expandContainerSpec({ Hostname }, context).Hostname ?? '', TemplateError)
  // A placeholder can insert a long label, and every node of the network would get it.
  return expanded.length > maxDnsNameLength ? '' : expanded
}

const listAttachments = (service: Service) =>
  listLiveReleases(service).flatMap(({ spec }) => joinedNetworks(spec))

/** Returns the aliases that a service's live releases have in a network. */
function listAliases(service: Service, networkId: string): readonly string[] {
  const attachments = listAttachments(service).filter(({ Target }) => Target === networkId)
  return attachments.flatMap(({ Aliases = [] }) => Aliases)
}

/** Returns the IDs of the networks that a service is attached to or has a virtual IP in. */
export function networksOfService(service: Service): ReadonlySet<string> {
  return new Set([
    ...(service.endpoint?.virtualIPs ?? []).map(({ networkId }) => networkId),
    ...listAttachments(service).flatMap(({ Target }) => Target ?? []),
  ])
}

/**
 * Returns what agents need to know about a service on one network. Returns undefined if the service is not allocated
 * yet, or if this is the ingress network and the service publishes no ports on it.
 * @param kept the ports that only an earlier spec of the service publishes (`listKeptPorts`).
 */
export function buildServiceRow(
  service: Service,
  { id: networkId, ingress }: DataPathNetwork,
  kept: readonly PortConfig[] = [],
): DataPathService | undefined {
  const { id, spec, endpoint } = service
  if (endpoint === undefined) return undefined
  const ports = ingress ? [...endpoint.ports, ...kept].filter(isMeshPort) : []
  if (ingress && ports.length === 0) return undefined

  const { drainDelayMs: _forManagers, containerName, ...options } = parseNetworkLabels(spec.Labels)
  const names = new Set([spec.Name, ...listAliases(service, networkId)])
  if (!ingress && containerName !== undefined) names.add(containerName)
  names.delete('')
  const virtualIps = endpoint.virtualIPs.filter((ip) => ip.networkId === networkId && ip.addr !== '')
  const row: Mutable<DataPathService> = {
    id,
    names: [...names],
    virtualIps: virtualIps.map(({ addr }) => withoutPrefix(addr)),
    ports,
    options: { ...options, publishAddr: [...options.publishAddr, ...listKeptAddresses(service, kept)] },
  }

  if (ingress) {
    const forcedUpdates = spec.TaskTemplate?.ForceUpdate ?? 0
    if (forcedUpdates > 0) row.forcedUpdates = forcedUpdates
    return row
  }
  // Limit the length, because a user can write any text into the label, and every node of the network gets it.
  const stack = getStackName({ spec })
  if (stack !== undefined) row.stack = stack.slice(0, maxDnsNameLength)
  if (containerName !== undefined && (spec.Mode?.Replicated?.Replicas ?? 1) <= 1) row.isOneContainer = true
  return row
}

/**
 * Returns the `skep.publish-addr` entries of the ports that only an earlier spec publishes. The new spec may have
 * dropped these entries, and without them the ports would open on all host addresses.
 */
function listKeptAddresses(service: Service, kept: readonly PortConfig[]): readonly string[] {
  return kept.flatMap((port) => {
    const { publishAddr } = parseNetworkLabels(findReleaseWithPort(service, port)?.spec.Labels)
    const getAddresses = publishAddrsOfPorts(publishAddr)
    const addresses = getAddresses(port.PublishedPort ?? 0, port.TargetPort ?? 0, port.Protocol || 'tcp')
    return addresses.map((address) => `${formatPublishedPort(port)}=${address}`)
  })
}
