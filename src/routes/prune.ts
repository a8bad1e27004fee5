import type { FastifyInstance, FastifyRequest } from 'fastify'
import { clampApiVersion, isOlderThan } from '../model/api-version.js'
import { DockerClient, tolerating } from '../client/client.js'
import type { HostEngine } from '../worker/engine/interface.js'
import { badRequest } from '../model/errors.js'
import { diskUsageShape, volumesShape } from '../client/responses.js'
import type { RouteContext } from './context.js'
import { forwardToEngine } from './engine.js'
import { sendUnchecked } from './http/response.js'
import { Filters, filtersQuery } from '../model/filters.js'
import { intercept } from './serve.js'
import { relayedRoutes } from './schema/engine/routes.js'

/** From this API version on, a prune removes only anonymous volumes, unless the `all` filter is set. */
const anonymousOnlySince = '1.42'
/** From this API version on, `keep-storage` is named `reserved-space`, and the parameters in `newSpaces` exist. */
const reservedSpaceSince = '1.48'
const newSpaces = ['max-used-space', 'min-free-space']

/**
 * Translates prune requests whose meaning differs between the client's and the engine's API version. Passing them
 * through unchanged could delete too much.
 */
export function registerPruneRoutes(app: FastifyInstance, { backend: { engine } }: RouteContext): void {
  /** Says whether the client's API version, and the one in which skepd calls the engine, are older than `since`. */
  const compareVersions = ({ apiVersion }: FastifyRequest, since: string) => {
    const engineVersion = clampApiVersion(apiVersion, engine.minApiVersion, engine.apiVersion)
    return { client: isOlderThan(apiVersion, since), engine: isOlderThan(engineVersion, since) }
  }

  intercept(app, relayedRoutes.pruneVolumes, async (request, reply) => {
    const isOld = compareVersions(request, anonymousOnlySince)
    if (isOld.client === isOld.engine) return forwardToEngine(engine, request, reply)
    const filters = Filters.parse(request.query, ['all', 'label', 'label!'])
    if (isOld.engine) return sendUnchecked(reply, await pruneVolumes(engine, filters))
    // An old client expects that named volumes are removed too. A new engine does that only with `all`.
    const query = filtersQuery({ ...filters.all, all: ['true'] })
    return forwardToEngine(engine, request, reply, `/volumes/prune?${query}`)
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

/**
 * Removes unused anonymous volumes, as engines do since API 1.42. An older engine would also remove named volumes.
 * Behaviour: moby daemon/volume/service, Prune.
 */
async function pruneVolumes(engine: HostEngine, filters: Filters): Promise<object> {
  const isAll = filters.get('all').some((value) => ['1', 'true'].includes(value.toLowerCase()))
  const client = new DockerClient(engine)
  const { Volumes } = await client.read(
    volumesShape,
    'GET',
    `/volumes?${filtersQuery({ dangling: ['true'] })}`,
  )
  const chosen = (Volumes ?? []).filter(({ Name, Driver, Labels, Options }) => {
    const isPlain = Driver === 'local' && Object.keys(Options ?? {}).length === 0
    const isAnonymous = /^[0-9a-f]{64}$/.test(Name)
    return isPlain && (isAll || isAnonymous) && filters.selectsLabels(Labels)
  })
  if (chosen.length === 0) return { VolumesDeleted: null, SpaceReclaimed: 0 }
  const usage = await client.read(diskUsageShape, 'GET', '/system/df')
  const sizes = new Map((usage.Volumes ?? []).map(({ Name, UsageData }) => [Name, UsageData?.Size ?? 0]))
  const deleted: string[] = []
  for (const { Name } of chosen) {
    const removal = client.send('DELETE', `/volumes/${encodeURIComponent(Name)}`)
    // Ignore a volume that a container has started to use (409) or that is already gone (404).
    const response = await tolerating([404, 409], removal)
    if (response !== undefined) deleted.push(Name)
  }
  const SpaceReclaimed = deleted.reduce((sum, name) => sum + Math.max(0, sizes.get(name) ?? 0), 0)
  return { VolumesDeleted: deleted, SpaceReclaimed }
}
