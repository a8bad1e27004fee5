import type { IncomingMessage } from 'node:http'
import type { FastifyInstance, FastifyRequest } from 'fastify'
import { ownTurn } from '../env/turns.js'
import { isOlderThan } from '../model/api-version.js'
import { badRequest } from '../model/errors.js'
import type { RouteContext } from './context.js'
import { registerDiskUsageRoute } from './disk-usage.js'
import { registerDoctorRoutes } from './doctor.js'
import { registerDistributionRoute } from './distribution.js'
import { registerBuildRoute, registerEngineRoutes } from './engine.js'
import { registerContainerRoutes } from './containers/index.js'
import { registerImageRoutes } from './images/index.js'
import { registerEventRoutes } from './events/index.js'
import { readBody, maxValuesWithPorts } from './http/body.js'
import { checkVersionRange, maxApiVersion } from './http/versions.js'
import { registerKeyRoutes } from './keys/index.js'
import { registerNetworkRoutes } from './networks/index.js'
import { registerNodeRoutes } from './nodes.js'
import { registerLocalVolumeRoutes } from './local-volumes/index.js'
import { registerPathRoutes } from './path.js'
import { registerPlacementRoutes } from './placement.js'
import { registerPlanRoutes } from './plans.js'
import { registerPruneRoutes } from './prune.js'
import { registerRecoveryRoutes } from './recovery.js'
import { registerSecretRoutes } from './secrets.js'
import { registerCronRunRoute } from './services/cron.js'
import { registerHistoryRoutes } from './services/history.js'
import { registerImageChangeRoute } from './services/image.js'
import { registerServiceRoutes } from './services/index.js'
import { registerStackRoutes } from './stacks.js'
import { registerVariableRoute } from './variables.js'
import { registerCrashRoute } from './crashes.js'
import { registerStatusRoutes } from './status.js'
import { registerSwarmRoutes } from './swarm.js'
import { registerSystemRoutes } from './system.js'
import { registerTaskRoutes } from './tasks.js'
import { registerPruneNodesRoute } from './prune-nodes.js'
import { registerUserRoutes } from './users.js'
import { registerVolumeRoutes } from './volumes.js'
import { registerWatchRoute } from './watch/index.js'
import { archiveType, bytesType } from './schema/operation.js'
import { serve } from './serve.js'
import { registerProgressRoutes } from './progress/index.js'
import { registerStackRemovalRoute } from './stack-removal.js'
import { registerOperationRoutes } from './long-operations.js'

/** Bodies of this size or more take milliseconds to decode, so we yield to the event loop before handling them. */
const longBodyBytes = 64 * 1024

/**
 * Registers Docker's API: the hooks that all routes share, and the routes. Paths arrive here without their version
 * prefix, which is in `request.apiVersion`.
 */
export function registerDockerRoutes(app: FastifyInstance, context: RouteContext): void {
  const { daemon } = context.backend

  // Hooks can simply throw: Fastify turns the exception into an error response.
  app.addHook('onRequest', (request, reply, done) => {
    // Like moby's router, do not match an empty path parameter, as in `/services/`.
    if (Object.values(request.params as Record<string, string>).includes('')) {
      reply.callNotFound()
      return
    }
    context.events.attach()
    const { raw } = reply
    raw.setHeader('Api-Version', maxApiVersion)
    raw.setHeader('Ostype', 'linux')
    raw.setHeader('Server', `Docker/${daemon.version} (linux)`)
    checkVersionRange(request.apiVersion)
    checkSince(request)
    raw.setHeader('Docker-Experimental', 'false')
    done()
  })

  // Replace a container's Compose name (`db`) in the URL with its task's name, before any route or audit record sees
  // it.
  app.addHook('onRequest', (request, _reply, done) => {
    if (!/^\/(containers\/|commit\?|build\?)/.test(request.url)) done()
    else resolveContainerName(context, request).then(() => done(), done)
  })

  // Read every body as raw bytes, whatever its media type. The route's schema decodes it later.
  app.removeAllContentTypeParsers()
  app.addContentTypeParser(
    '*',
    ({ access, definition, headers, routeOptions }: FastifyRequest, payload: IncomingMessage) => {
      const isArchive = [archiveType, bytesType].some((type) => headers['content-type']?.startsWith(type))
      if (definition.takesArchive && isArchive) return Promise.resolve(payload)
      const bytes = access.bodyBound?.bytes ?? definition.maxBytes ?? routeOptions.bodyLimit
      const routeValues = definition.maxValues ?? (definition.takesPorts ? maxValuesWithPorts : undefined)
      const values = access.bodyBound?.values ?? routeValues
      return readBody(context.env, payload, bytes, values)
    },
  )
  app.addHook('preHandler', ({ rawBody }, _reply, done) => {
    // A large body is slow both to decode and to handle, so yield to the event loop between the two steps.
    if (rawBody === undefined || rawBody.length < longBodyBytes) done()
    else void ownTurn(context.env).then(() => done())
  })
  serve(app, { route: 'OPTIONS /*', role: 'admin' }, (_request, reply) => reply.send())

  registerSystemRoutes(app, context)
  registerSwarmRoutes(app, context)
  registerRecoveryRoutes(app, context)
  registerNodeRoutes(app)
  registerServiceRoutes(app, context)
  registerHistoryRoutes(app, context)
  registerImageChangeRoute(app, context)
  registerPlanRoutes(app, context)
  registerCronRunRoute(app)
  registerTaskRoutes(app, context)
  registerSecretRoutes(app)
  registerNetworkRoutes(app, context)
  registerVolumeRoutes(app, context)
  registerPlacementRoutes(app, context)
  registerLocalVolumeRoutes(app, context)
  registerOperationRoutes(app, context)
  registerStackRoutes(app, context)
  registerVariableRoute(app)
  registerStackRemovalRoute(app, context)
  registerProgressRoutes(app, context)
  registerStatusRoutes(app, context)
  registerCrashRoute(app)
  registerUserRoutes(app, context)
  registerKeyRoutes(app, context)
  registerWatchRoute(app, context)
  registerDoctorRoutes(app, context)
  registerPruneNodesRoute(app, context)
  registerPathRoutes(app, context)
  for (const routes of context.featureRoutes) routes(app, context)
  registerEventRoutes(app, context)
  registerContainerRoutes(app, context)
  registerBuildRoute(app, context)
  registerPruneRoutes(app, context)
  registerDiskUsageRoute(app, context)
  registerDistributionRoute(app, context)
  registerImageRoutes(app, context)
  registerEngineRoutes(app, context)
}

async function resolveContainerName({ names }: RouteContext, request: FastifyRequest): Promise<void> {
  const url = await names.resolveUrl(request.access, request.method, request.url)
  if (url === request.url) return
  request.raw.url = url
  const [, id] = /^\/containers\/([^/?]+)/.exec(url) ?? []
  if (id !== undefined) request.params = { id: decodeURIComponent(id) }
}

function checkSince({ method, url, apiVersion, definition: { since } }: FastifyRequest): void {
  if (since === undefined || !isOlderThan(apiVersion, since)) return
  const [path = ''] = url.split('?')
  throw badRequest(`${method} ${path} requires minimum API version ${since}`)
}
