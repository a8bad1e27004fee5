import type { FastifyInstance } from 'fastify'
import { byText } from '../env/order.js'
import { findNode } from '../manager/control/lookup.js'
import type { Node } from '../model/objects.js'
import type { ManagerReader } from './backend.js'
import { encodeNode } from './convert/node.js'
import { sendList, sendNothing, sendObject } from './http/response.js'
import { Filters } from '../model/filters.js'
import { parseLenientBoolean, parseObjectVersion } from './http/query.js'
import { nodeOperations as operations } from './schema/swarm.js'
import { serve } from './serve.js'

const filterKeys = ['id', 'name', 'role', 'membership', 'label', 'node.label']

/** Behaviour: moby daemon/server/router/swarm, daemon/cluster/nodes.go. */
export function registerNodeRoutes(app: FastifyInstance): void {
  serve(app, operations.list, async (request, reply) => {
    const filters = Filters.parse(request.query, filterKeys)
    const manager = await request.access.read()
    const nodes = selectNodes(manager.view.nodes.list(), filters)
    return sendList(reply, nodes, createEncoder(manager))
  })

  serve(app, operations.inspect, async (request, reply) => {
    const manager = await request.access.read()
    const node = findNode(manager.view, request.params.id)
    return sendObject(reply, node, createEncoder(manager))
  })

  serve(app, operations.update, async (request, reply) => {
    const version = parseObjectVersion(request.query, 'node')
    const { control } = await request.access.manager()
    await control.updateNode({ id: request.params.id, version, spec: request.body })
    return sendNothing(reply)
  })

  serve(app, operations.remove, async (request, reply) => {
    const { control } = await request.access.manager()
    const force = parseLenientBoolean(request.query, 'force')
    await control.removeNode({ id: request.params.id, force })
    return sendNothing(reply)
  })
}

function createEncoder(manager: Pick<ManagerReader, 'managerStatus'>): (node: Node) => Buffer {
  return (node) => encodeNode(node, manager.managerStatus(node))
}

function selectNodes(nodes: readonly Node[], filters: Filters): readonly Node[] {
  const roles = filters.words('role', ['worker', 'manager'])
  const memberships = filters.words('membership', ['accepted', 'pending'])
  const selected = nodes.filter((node) => {
    const { description, spec } = node
    return (
      filters.allowsPrefix('id', node.id) &&
      filters.allowsPrefix('name', description?.Hostname ?? '') &&
      (roles.length === 0 || roles.includes(node.role)) &&
      // As in current Docker, every node with a certificate is accepted; none is ever pending.
      (memberships.length === 0 || memberships.includes('accepted')) &&
      filters.allowsLabels('label', description?.Engine?.Labels) &&
      filters.allowsLabels('node.label', spec.Labels)
    )
  })
  if (filters.has('name')) selected.sort(byText(({ description }) => description?.Hostname))
  return selected
}
