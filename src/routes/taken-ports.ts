import type { Env } from '../env/env.js'
import { groupBy } from '../env/group-by.js'
import { mapLimit } from '../env/map-limit.js'
import { listKeptPorts } from '../manager/releases/in-use.js'
import { SwarmError } from '../model/errors.js'
import {
  formatPort,
  formatPublishedPort,
  type TakenPort,
  type WantedPort,
} from '../model/networks/host-ports.js'
import { readValidLabel } from '../model/labels/index.js'
import { publishAddrsOfPorts } from '../model/labels/publish-addr.js'
import { getHostname, type Node } from '../model/objects.js'
import { printable } from '../model/text/printable.js'
import { isRealNode } from '../model/cluster/simulated-nodes.js'
import type { ServiceSpec } from '../model/spec/index.js'
import { stackLabel } from '../model/stacks/stack.js'
import { mayRun } from '../model/tasks/task-predicates.js'
import type { View } from '../store/store.js'
import { portsCall } from '../wire/calls/ports-call.js'
import type { RequestAccess } from './access/request-access.js'

const nodesAtOnce = 100

/**
 * Asks the nodes whether the ports that a stack newly publishes are free. Skips a node that does not respond, because
 * that node reports a taken port later anyway.
 * @throws {SwarmError} InvalidArgument if a port is taken on any node, or in host mode on every node.
 */
export async function checkPortsAreFree(
  env: Env,
  access: Pick<RequestAccess, 'getCallee' | 'restriction'>,
  view: View,
  stack: string,
  specs: readonly ServiceSpec[],
): Promise<void> {
  const stackPorts = view.services.by('stack', stack).flatMap(({ endpoint }) => endpoint?.ports ?? [])
  const otherPorts = view.services.unsorted().flatMap((service) => listKeptPorts(view, service))
  const published = new Set([...stackPorts, ...otherPorts].map(formatPublishedPort))
  const wanted = specs
    .flatMap(listPorts)
    .filter(({ port }) => port.port > 0 && !published.has(formatPort(port)))
  if (wanted.length === 0) return
  const request = wanted.map(({ port }) => port)
  const nodes = view.nodes.list().filter((node) => node.status.state === 'ready' && isRealNode(node))
  const asked = mapLimit(nodes, nodesAtOnce, async (node) => {
    try {
      const taken = await access.getCallee(node.id).call(portsCall, request)
      return taken.filter((port) => !mayBelongToTask(view, node, stack, port)).map((port) => ({ node, port }))
    } catch (error) {
      env.log.warn({ node: node.id, err: error }, 'cannot ask a node which ports are taken')
      return []
    }
  })
  const conflicts = groupBy((await Promise.all(asked)).flat(), ({ port }) => formatPort(port))
  for (const { name, port, isHostMode } of wanted) {
    const portConflicts = conflicts.get(formatPort(port)) ?? []
    const [first] = portConflicts
    if (first === undefined) continue
    // In host mode, one node with a free port is enough.
    const blockedNodes = new Set(portConflicts.map(({ node }) => node))
    if (isHostMode && blockedNodes.size < nodes.length) continue
    const { address } = first.port
    const owner = describeOwner(first.port, access.restriction === undefined)
    const text = `port ${formatPort(port)} is already in use by ${owner} on ${getHostname(first.node)}, at ${address}; stop it, or publish another port or address`
    throw new SwarmError('InvalidArgument', `service ${name}: ${text}`, {
      details: { kind: 'service', name, field: 'EndpointSpec.Ports', text },
    })
  }
}

/** Only administrators may learn which processes run on a host. */
function describeOwner({ isContainer, processName }: TakenPort, isAdministrator: boolean): string {
  if (isContainer) return 'a container'
  const name = isAdministrator ? printable(processName) : ''
  return name || 'a program'
}

function listPorts({ Name: name = '', Labels, EndpointSpec }: ServiceSpec) {
  const publishAddrsFor = publishAddrsOfPorts(readValidLabel(Labels, 'skep.publish-addr') ?? [])
  return (EndpointSpec?.Ports ?? []).map(({ PublishedPort = 0, TargetPort = 0, Protocol, PublishMode }) => {
    const protocol = Protocol || 'tcp'
    const isHostMode = PublishMode === 'host'
    const at = isHostMode ? [] : publishAddrsFor(PublishedPort, TargetPort, protocol)
    return { name, isHostMode, port: { protocol, port: PublishedPort, at } satisfies WantedPort }
  })
}

/**
 * Whether the container that holds the port may be one of the swarm's tasks. Such a conflict is not reported here,
 * because the managers resolve it. A task of this stack in the host's network may hold any port.
 */
function mayBelongToTask(view: View, { id }: Node, stack: string, port: TakenPort): boolean {
  if (!port.isContainer) return false
  for (const { endpoint, serviceAnnotations, spec } of view.tasks.by('node', id).filter(mayRun)) {
    const hostPorts = (endpoint?.ports ?? []).filter(({ PublishMode }) => PublishMode === 'host')
    if (hostPorts.map(formatPublishedPort).includes(formatPort(port))) return true
    if (serviceAnnotations.labels[stackLabel] !== stack) continue
    if (spec.Networks?.some(({ Target }) => view.networks.get(Target)?.spec.Name === 'host')) return true
  }
  return false
}
