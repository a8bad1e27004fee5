// Maps Docker API requests to the handlers of the simulated engine. That engine keeps containers, images, volumes and
// networks as objects in memory (`SimWorld`), and runs nothing.
import { SwarmError } from '../../../../model/errors.js'
import type { SimWorld } from '../world.js'
import { failure, json, type SimResponse, type SimRequest } from './response.js'
import * as containers from './containers.js'
import * as endpoints from './endpoints.js'
import * as images from './images.js'
import * as networks from './networks.js'
import * as system from './system.js'
import * as volumes from './volumes.js'

type Handler = (world: SimWorld, request: SimRequest) => SimResponse | Promise<SimResponse>

interface Route {
  /** Matches `METHOD PATH`. */
  readonly pattern: RegExp
  readonly handle: Handler
}

/** Defines a route. In `path`, `{id}` matches one segment, and `{name...}` may contain slashes. */
function route(method: string, path: string, handle: Handler): Route {
  const pattern = path.replace('{id}', '([^/]+)').replace('{name...}', '(.+)')
  return { pattern: new RegExp(`^${method} ${pattern}$`), handle }
}

const notSimulated =
  (what: string): Handler =>
  () => {
    throw new SwarmError('Unimplemented', `the simulated engine has no ${what}: ${remedy}`)
  }

const remedy =
  'its containers are not real; for real ones start skepd with --engine unix:///path of Docker or Podman'

const routes: readonly Route[] = [
  route('GET', '/_ping', system.ping),
  route('HEAD', '/_ping', system.ping),
  route('GET', '/version', system.version),
  route('GET', '/info', system.info),
  route('GET', '/events', system.events),
  route('GET', '/system/df', system.diskUsage),
  route('POST', '/auth', notSimulated('registry login')),

  route('GET', '/containers/json', containers.list),
  route('POST', '/containers/create', containers.create),
  route('POST', '/containers/prune', containers.prune),
  route('GET', '/containers/{id}/json', containers.inspect),
  route('GET', '/containers/{id}/logs', containers.logs),
  route('POST', '/containers/{id}/start', containers.start),
  route('POST', '/containers/{id}/stop', containers.stop),
  route('POST', '/containers/{id}/restart', containers.restart),
  route('POST', '/containers/{id}/kill', containers.kill),
  route('POST', '/containers/{id}/wait', containers.wait),
  route('DELETE', '/containers/{id}', containers.remove),

  route('GET', '/images/json', images.list),
  route('POST', '/images/create', images.pull),
  route('POST', '/images/prune', images.prune),
  route('GET', '/images/{name...}/json', images.inspect),
  route('POST', '/images/{name...}/tag', images.tag),
  route('DELETE', '/images/{name...}', images.remove),
  route('GET', '/distribution/{name...}/json', images.distribution),

  route('GET', '/volumes', volumes.list),
  route('POST', '/volumes/create', volumes.create),
  route('POST', '/volumes/prune', volumes.prune),
  route('GET', '/volumes/{name...}', volumes.inspect),
  route('DELETE', '/volumes/{name...}', volumes.remove),

  route('GET', '/networks', networks.list),
  route('GET', '/networks/', networks.list),
  route('POST', '/networks/create', networks.create),
  route('POST', '/networks/prune', networks.prune),
  route('POST', '/networks/{id}/connect', endpoints.connect),
  route('POST', '/networks/{id}/disconnect', endpoints.disconnect),
  route('GET', '/networks/{id}', networks.inspect),
  route('DELETE', '/networks/{id}', networks.remove),

  // Report that there are no plugins, because `docker inspect` also looks up unknown names as plugins.
  route('GET', '/plugins', () => json([])),
  route('GET', '/plugins/{name...}/json', (_world, { ref }) => {
    throw new SwarmError('NotFound', `plugin "${ref}" not found`)
  }),
  route('POST', '/build/prune', () => json({ CachesDeleted: null, SpaceReclaimed: 0 })),

  route('POST', '/containers/{id}/exec', notSimulated('exec')),
  route('(?:GET|POST)', '/exec/.+', notSimulated('exec')),
  route('(?:GET|POST)', '/containers/{id}/attach(?:/ws)?', notSimulated('attach')),
  route('POST', '/containers/{id}/(?:pause|unpause)', notSimulated('pause')),
  route('POST', '/containers/{id}/rename', notSimulated('rename of containers')),
  route('POST', '/containers/{id}/update', notSimulated('update of containers')),
  route('POST', '/containers/{id}/resize', notSimulated('terminals')),
  route('GET', '/containers/{id}/(?:top|stats)', notSimulated('processes to look at')),
  route('GET', '/containers/{id}/(?:changes|export)', notSimulated('files of containers')),
  route('(?:GET|HEAD|PUT)', '/containers/{id}/archive', notSimulated('files of containers')),
  route('POST', '/commit', notSimulated('files of containers')),
  route('POST', '/build', notSimulated('build')),
  route('POST', '/(?:session|grpc)', notSimulated('build session')),
  route('GET', '/images/search', notSimulated('registry search')),
  route('GET', '/images/(?:{name...}/)?get', notSimulated('content of images')),
  route('POST', '/images/load', notSimulated('content of images')),
  route('GET', '/images/{name...}/(?:history|attestations)', notSimulated('content of images')),
  route('POST', '/images/{name...}/push', notSimulated('registry')),
  route('PUT', '/volumes/{name...}', notSimulated('cluster volumes')),
  route('(?:GET|POST|DELETE)', '/plugins/.+', notSimulated('plugins')),
]

/** Handles one request of Docker's API. `path` has a query, but no version prefix. Never rejects. */
export async function handleRequest(
  world: SimWorld,
  { path, ...request }: Omit<SimRequest, 'ref' | 'query'> & { readonly path: string },
): Promise<SimResponse> {
  const [pathname, query] = path.split(/\?(.*)/s)
  for (const { pattern, handle } of routes) {
    const match = pattern.exec(`${request.method} ${pathname}`)
    if (match === null) continue
    try {
      const ref = decodeURIComponent(match[1] ?? '')
      return await handle(world, { ...request, query: new URLSearchParams(query), ref })
    } catch (error) {
      return failure(error)
    }
  }
  return json({ message: 'page not found' }, 404)
}
