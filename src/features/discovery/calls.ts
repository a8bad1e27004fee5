import { Type, type Static } from 'typebox'
import type { Manager } from '../../manager/manager.js'
import { apiLabel, usesDiscovery } from '../../model/discovery.js'
import { clusterError } from '../../model/errors.js'
import type { Task } from '../../model/objects.js'
import { isDesired, mayRun } from '../../model/task-predicates.js'
import type { View } from '../../store/store.js'
import { defineCall, kilobytes, megabytes } from '../../wire/rpc/index.js'
import { redact, type Discoverable } from './manager/redact.js'

export const discoverableTables = ['nodes', 'networks', 'services', 'tasks'] as const

/** The maximum number of objects in one response, so that building it takes the leader only milliseconds. */
export const pageLength = 500

const RequestSchema = Type.Union([
  /** Requests the changes made since the `version` that an earlier response returned. */
  Type.Object({ since: Type.Integer() }),
  /** Requests the next page of objects of one type, such as services, sorted by ID. */
  Type.Object({ table: Type.Enum(discoverableTables), afterId: Type.String() }),
])
export type DiscoveryRequest = Static<typeof RequestSchema>

/** The current state of one object. `object` is absent if it was removed, or if discovery does not expose it. */
export interface DiscoveredChange<K extends keyof Discoverable = keyof Discoverable> {
  readonly table: K
  readonly id: string
  readonly object?: Discoverable[K]
}

export interface DiscoveryResponse {
  /** The version of the store. */
  readonly version: number
  /** Absent if the changes since the requested version are unknown or too many. The node must then list everything. */
  readonly changes?: readonly DiscoveredChange[]
  /** The status of each manager. It is sent in every response, because it can change while `version` stays the same. */
  readonly managers: readonly {
    readonly nodeId: string
    readonly leader: boolean
    readonly reachability: 'unknown' | 'unreachable' | 'reachable'
    readonly addr: string
  }[]
}

/**
 * Asks the leader for the objects shown on the discovery socket, a restricted Docker API for proxies such as Traefik.
 */
export const discoverCall = defineCall({
  name: 'discover',
  callers: ['manager', 'worker'],
  servedBy: 'manager',
  request: RequestSchema,
  reply: Type.Unsafe<DiscoveryResponse>({ type: 'object' }),
  limits: { requestBytes: kilobytes, replyBytes: 96 * megabytes, timeoutMs: 5000, perPeer: 2 },
})

/**
 * Responds to a node's `discoverCall`.
 * @throws {SwarmError} PermissionDenied unless the node has a task labelled `skep.api=discover`.
 */
export function discover(
  manager: Pick<Manager, 'view' | 'changes' | 'managerStatus'>,
  nodeId: string,
  request: DiscoveryRequest,
): DiscoveryResponse {
  const { view, changes: feed } = manager
  if (!view.tasks.by('node', nodeId).some(mayDiscover))
    throw clusterError('PermissionDenied', `node ${nodeId} has no task with the label ${apiLabel}=discover`)
  const changed = 'since' in request ? feed.since(request.since, pageLength) : page(view, request)
  const changes = changed?.flatMap(({ table, id }) => {
    const known = discoverableTables.find((name) => name === table)
    return known === undefined ? [] : changeOf(view, known, id)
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

function changeOf<K extends keyof Discoverable>(
  view: { readonly [T in keyof Discoverable]: { get(id: string): Discoverable[T] | undefined } },
  table: K,
  id: string,
): DiscoveredChange<K> {
  const stored = view[table].get(id)
  const object = stored && redact[table](stored)
  return { table, id, ...(object && { object }) }
}
