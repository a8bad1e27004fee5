import type { FastifyInstance } from 'fastify'
import { isOlderThan } from '../../model/api-version.js'
import type { RouteContext } from '../context.js'
import { toSummary } from '../convert/network.js'
import { sendJson, sendNothing, sendUnchecked } from '../http/response.js'
import { relay } from '../http/engine.js'
import { Filters } from '../../model/filters.js'
import { strictBoolean } from '../http/query.js'
import { networkOperations as operations } from '../schema/networks.js'
import { viewIfManager } from '../view-if-manager.js'
import { connectRoutes } from './connect.js'
import { createRoute } from './create.js'
import { findNetworkToInspect, findNetworkToRemove, union } from '../find-network.js'
import { localNetwork, localNetworks } from '../local-networks.js'
import { listFilterKeys, selectNetworks, wantsDangling } from './match.js'
import { ipamStatusOf, membersOf } from './members.js'
import { pruneNetworks } from './prune.js'
import type { RequestAccess } from '../access/request-access.js'
import { serve } from '../serve.js'

/**
 * Registers the network routes. They combine cluster networks from the store with local networks from the engine.
 * Behaviour: moby daemon/server/router/network, daemon/cluster/networks.go.
 */
export function networkRoutes(app: FastifyInstance, context: RouteContext): void {
  const { env, backend } = context
  const { engine, swarm } = backend
  /** Only an administrator sees the networks of the host, and the containers in them. */
  const localOf = async ({ role }: RequestAccess, query?: string) =>
    role === 'admin' ? localNetworks(env, engine, query) : []

  for (const definition of [operations.list, { route: 'GET /networks/', role: 'view' } as const]) {
    serve(app, definition, async ({ access, query }, reply) => {
      const filters = Filters.parse(query, listFilterKeys)
      const dangling = wantsDangling(filters)
      const local = await localOf(access, filters.toQuery(['dangling']))
      // As in Docker, a cluster network that is not on this engine counts as dangling, even if other hosts use it.
      const all = union(local, await viewIfManager(access))
        .filter(({ engineId }) => engineId !== undefined || dangling !== false)
        .map(({ network }) => network)
      return sendUnchecked(reply, selectNetworks(all, filters).map(toSummary))
    })
  }

  serve(app, operations.inspect, async (request, reply) => {
    const { params, query, apiVersion } = request
    const verbose = strictBoolean(query, 'verbose')
    const local = await localOf(request.access)
    const view = await viewIfManager(request.access)
    const found = findNetworkToInspect(local, view, params.id, query.scope ?? '')
    const { network, owner, engineId } = found
    const own = engineId === undefined ? undefined : await localNetwork(engine, engineId, verbose)
    if (owner === 'engine') return sendUnchecked(reply, own ?? network)
    const stored = view?.networks.get(network.Id)
    if (view === undefined || stored?.ipam === undefined)
      return sendUnchecked(reply, { ...network, Containers: own?.Containers ?? network.Containers })
    const members = membersOf(view, stored, swarm.status().nodeId, verbose)
    // Merge both lists. The engine's entries take precedence: they have more detail, and include standalone containers.
    const containers = { ...members.Containers, ...(own?.Containers as object | undefined) }
    const isHere = own !== undefined || Object.keys(containers).length > 0
    return sendUnchecked(reply, {
      ...network,
      ...members,
      Containers: isHere ? containers : null,
      ...(!isOlderThan(apiVersion, '1.52') && { Status: ipamStatusOf(view, stored) }),
    })
  })

  createRoute(app, context)

  serve(app, operations.remove, async ({ access, params }, reply) => {
    const local = await localOf(access)
    const { network, owner } = findNetworkToRemove(local, await viewIfManager(access), params.id)
    if (owner === 'engine') {
      const path = `/networks/${encodeURIComponent(network.Id)}`
      return relay(reply, await engine.call({ method: 'DELETE', path }))
    }
    const { control } = await access.manager()
    await swarm.attachments?.releaseStopped()
    await control.removeNetwork({ id: network.Id })
    return sendNothing(reply)
  })

  serve(app, operations.prune, async ({ access, query }, reply) =>
    sendJson(reply, await pruneNetworks(context, access, query)),
  )

  connectRoutes(app, context)
}
