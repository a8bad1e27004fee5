import type { FastifyInstance, FastifyRequest } from 'fastify'
import { clampApiVersion, isOlderThan } from '../model/api-version.js'
import { badRequest } from '../model/errors.js'
import { EngineApi } from '../worker/engine/api.js'
import type { RouteContext } from './context.js'
import { forwardToEngine } from './engine.js'
import { sendUnchecked } from './http/response.js'
import { Filters, filtersQuery } from '../model/filters.js'
import { intercept } from './serve.js'
import { relayedRoutes } from './schema/engine/routes.js'
import { findNeededVolumes, isInSwarm } from './needed-objects.js'
import { pruneAroundNeededImages } from './prune-images.js'
import { anonymousOnlySince, listPrunableVolumes, pruneVolumes } from './prune-volumes.js'

/** From this API version on, `keep-storage` is named `reserved-space`, and the parameters in `newSpaces` exist. */
const reservedSpaceSince = '1.48'
const newSpaces = ['max-used-space', 'min-free-space']

/**
 * Keeps prunes away from what services need, and translates those whose meaning differs between the client's and the
 * engine's API version. Passing them through unchanged could delete too much.
 */
export function registerPruneRoutes(app: FastifyInstance, context: RouteContext): void {
  const { engine, swarm } = context.backend
  /** Says whether the client's API version, and the one in which skepd calls the engine, are older than `since`. */
  const compareVersions = ({ apiVersion }: FastifyRequest, since: string) => {
    const engineVersion = clampApiVersion(apiVersion, engine.minApiVersion, engine.apiVersion)
    return { client: isOlderThan(apiVersion, since), engine: isOlderThan(engineVersion, since) }
  }

  intercept(app, relayedRoutes.pruneVolumes, async (request, reply) => {
    const isOld = compareVersions(request, anonymousOnlySince)
    const isSameMeaning = isOld.client === isOld.engine
    if (isSameMeaning && !isInSwarm(swarm)) return forwardToEngine(engine, request, reply)
    const filters = Filters.parse(request.query, ['all', 'label', 'label!'])
    const api = new EngineApi(engine)
    const volumes = await listPrunableVolumes(api, filters, isOld.client || filters.flag('all') === true)
    // Volumes in use count too, because their last container may go before the engine has pruned.
    const needed = new Set(
      (isInSwarm(swarm) ? await findNeededVolumes(context, volumes) : []).map(({ name }) => name),
    )
    if (needed.size > 0 || (isOld.engine && !isOld.client)) {
      const unneeded = volumes.filter(({ Name }) => !needed.has(Name))
      return sendUnchecked(reply, await pruneVolumes(api, unneeded))
    }
    if (isSameMeaning) return forwardToEngine(engine, request, reply)
    // An old client expects that named volumes are removed too. A new engine does that only with `all`.
    const query = filtersQuery({ ...filters.all, all: ['true'] })
    return forwardToEngine(engine, request, reply, `/volumes/prune?${query}`)
  })

  intercept(app, relayedRoutes.pruneImages, async (request, reply) => {
    const report = isInSwarm(swarm) ? await pruneAroundNeededImages(context, request.query) : undefined
    return report === undefined ? forwardToEngine(engine, request, reply) : sendUnchecked(reply, report)
  })

  intercept(app, relayedRoutes.pruneBuilds, async (request, reply) => {
    const isOld = compareVersions(request, reservedSpaceSince)
    const [path = '', search = ''] = request.url.split('?')
    const query = new URLSearchParams(search)
    const unknown = newSpaces.find((name) => !['', '0'].includes(query.get(name) ?? ''))
    if (isOld.engine && unknown !== undefined) {
      throw badRequest(
        `${unknown} needs an engine with API ${reservedSpaceSince}, and this one has ${engine.apiVersion}: use reserved-space`,
      )
    }
    if (isOld.client === isOld.engine) return forwardToEngine(engine, request, reply)
    const clientName = isOld.client ? 'keep-storage' : 'reserved-space'
    const engineName = isOld.engine ? 'keep-storage' : 'reserved-space'
    const space = query.get(clientName)
    if (space === null) return forwardToEngine(engine, request, reply)
    query.delete(clientName)
    query.set(engineName, space)
    return forwardToEngine(engine, request, reply, `${path}?${query.toString()}`)
  })
}
