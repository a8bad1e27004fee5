import type { IncomingMessage, Server } from 'node:http'
import type { Duplex } from 'node:stream'
import type { Env } from '../env/env.js'
import { errorText } from '../model/errors.js'
import { ordinaryRequest, refusedUpgrade } from '../client/upgrade-request.js'
import type { HostEngine } from '../worker/engine/interface.js'
import type { AccessCheck } from './access/access-check.js'
import type { BrowserPolicy } from './http/browsers.js'
import { checkVersionRange, splitVersion } from './http/versions.js'
import type { LocalExecs } from './local-execs.js'
import type { RemoteContainers } from './remote/remote-containers.js'
import { findWebSocketRoute, type WebSockets } from './web-sockets.js'
import { pathPattern, splitRoute } from './schema/route-name.js'
import { undefinedRoute } from './access/roles.js'
import { relayedRoutes } from './schema/engine/routes.js'
import type { ContainerNames } from './container-names.js'

/** The engine's routes on which a client may hijack the connection. */
const upgradable = [
  { route: 'GET /containers/{id}/attach/ws', role: 'admin' } as const,
  relayedRoutes.attach,
  relayedRoutes.startExec,
  relayedRoutes.session,
  relayedRoutes.grpc,
].map((definition) => ({ definition, pattern: pathPattern(definition.route) }))

interface UpgradeContext {
  readonly engine: HostEngine
  readonly accessCheck: AccessCheck
  readonly remote: RemoteContainers
  readonly names: ContainerNames
  readonly execs: LocalExecs
  readonly webSockets: WebSockets
  readonly browserPolicy: BrowserPolicy | undefined
}

/**
 * Handles requests with an `Upgrade` header, which bypass Fastify's hooks. WebSocket routes, and engine routes that hijack
 * the connection, take over the socket. Other routes ignore the header, because some clients (Java's, for example) send
 * it with every request.
 */
export function acceptUpgrades(env: Env, server: Server, context: UpgradeContext): void {
  const onError = (error: unknown) => env.log.debug({ err: error }, 'a connection was interrupted')
  server.on('upgrade', (request: IncomingMessage, socket: Duplex, head: Buffer) => {
    // Without an error listener, an early disconnect would crash the process. `off` avoids adding the listener twice,
    // because one connection can request many upgrades.
    socket.off('error', onError).on('error', onError)
    try {
      context.browserPolicy?.check(request, true)
      context.accessCheck.mustAllowUpgrades(request)
    } catch (error) {
      socket.end(refusedUpgrade('403 Forbidden', errorText(error)))
      return
    }
    prepare(context, request, socket, head)
      // If a check fails, the ordinary route checks again, and sends the error response.
      .catch(() => undefined)
      .then((start) => (start === undefined ? serveWithoutUpgrade(server, request, socket, head) : start()))
      .catch((error: unknown) => {
        onError(error)
        socket.destroy()
      })
  })
}

/** Checks an upgrade. Returns the function that starts it, or undefined if the route does not support upgrades. */
async function prepare(
  { engine, accessCheck, remote, names, execs, webSockets }: UpgradeContext,
  request: IncomingMessage,
  socket: Duplex,
  head: Buffer,
): Promise<(() => void | Promise<void>) | undefined> {
  const { version, path } = splitVersion(request.url ?? '/')
  const [pathname = ''] = path.split('?')
  const webSocketRoute = findWebSocketRoute(request, pathname)
  if (webSocketRoute !== undefined) {
    const access = await accessCheck.enter(request, webSocketRoute)
    return () => webSockets.accept(access, request, socket, head, path)
  }
  const { definition } = upgradable.find(({ pattern }) => pattern.test(pathname)) ?? {}
  if (definition === undefined) return undefined
  const [method] = splitRoute(definition.route)
  checkVersionRange(version)
  const access = await accessCheck.enter(request, request.method === method ? definition : undefinedRoute)
  const resolved = await names.resolveUrl(access, method, path)
  const call = remote.find(access, request.method ?? '', resolved)
  if (call !== undefined) await remote.mustBeAllowed(call)
  // An exec got its audit record when it was created.
  if (definition !== relayedRoutes.startExec) accessCheck.note(access, request, { result: 'ok' })
  if (call !== undefined) return () => remote.upgrade(call, request, socket, head, version)
  await execs.admit(resolved, socket)
  return () => engine.upgrade(request, socket, head, resolved, version)
}

/** Feeds the request back into the server without its upgrade headers. */
async function serveWithoutUpgrade(
  server: Server,
  request: IncomingMessage,
  socket: Duplex,
  head: Buffer,
): Promise<void> {
  socket.unshift(await ordinaryRequest(request, head))
  server.emit('connection', socket)
}
