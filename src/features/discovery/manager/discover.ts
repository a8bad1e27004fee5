import type { ManagerContext } from '../../../manager/part.js'
import { apiLabel, usesDiscovery } from '../../../model/services/discovery.js'
import { clusterError } from '../../../model/errors.js'
import type { Task } from '../../../model/objects.js'
import { isDesired, mayRun } from '../../../model/tasks/task-predicates.js'
import type { View } from '../../../store/schema.js'
import {
  discoverableTables,
  pageLength,
  type Discoverable,
  type DiscoveredChange,
  type DiscoveryRequest,
  type DiscoveryResponse,
} from '../calls.js'
import { redact } from './redact.js'

/**
 * Handles a node's request for the objects that its discovery socket serves. That socket is a read-only Docker API for
 * tasks such as Traefik. The response has a page of objects, or the changes since a version, without secret fields.
 * @throws {SwarmError} PermissionDenied unless the node has a task labelled `skep.api=discover`.
 */
export function discover(
  manager: Pick<ManagerContext, 'view' | 'changes' | 'managerStatus'>,
  nodeId: string,
  request: DiscoveryRequest,
): DiscoveryResponse {
  const { view, changes: feed } = manager
  if (!view.tasks.by('node', nodeId).some(mayDiscover))
    throw clusterError('PermissionDenied', `node ${nodeId} has no task with the label ${apiLabel}=discover`)
  const changed = 'since' in request ? feed.since(request.since, pageLength) : page(view, request)
  const changes = changed?.flatMap(({ table, id }) => {
    const known = discoverableTables.find((name) => name === table)
    return known === undefined ? [] : buildChange(view, known, id)
  })
  const managers = view.nodes.unsorted().flatMap((node) => {
    const status = node.role === 'manager' ? manager.managerStatus(node) : undefined
    if (status === undefined) return []
    return { nodeId: node.id, leader: status.leader, reachability: status.reachability, addr: status.addr }
  })
  return { version: feed.version, ...(changes && { changes }), managers }
}

/**
 * Whether this task entitles its node to use the discovery API: it must have the discovery label and still be active.
 * The desired state counts too, because a malicious node might never report that the task has ended.
 */
function mayDiscover(task: Task): boolean {
  return usesDiscovery(task.serviceAnnotations.labels) && mayRun(task) && isDesired(task)
}

function page(view: View, { table, afterId }: Extract<DiscoveryRequest, { table: string }>) {
  const all = view[table].list()
  const start = all.findLastIndex(({ id }) => id <= afterId) + 1
  return all.slice(start, start + pageLength).map(({ id }) => ({ table, id }))
}

function buildChange<K extends keyof Discoverable>(
  view: { readonly [T in keyof Discoverable]: { get(id: string): Discoverable[T] | undefined } },
  table: K,
  id: string,
): DiscoveredChange<K> {
  const stored = view[table].get(id)
  const object = stored && redact[table](stored)
  return { table, id, ...(object && { object }) }
}
