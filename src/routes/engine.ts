import type { IncomingMessage, Server } from 'node:http'
import type { Duplex } from 'node:stream'
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify'
import { ordinaryRequest, refusedUpgrade } from '../worker/engine/docker/upgrade-request.js'
import type { HostEngine } from '../worker/engine/interface.js'
import type { Env } from '../env/env.js'
import { errorText } from '../model/errors.js'
import type { RouteContext } from './context.js'
import { withBody } from './http/body.js'
import type { BrowserGuard } from './http/browsers.js'
import { takeOver } from './http/take-over.js'
import { checkVersionRange, splitVersion } from './http/versions.js'
import type { RemoteContainers } from './remote/remote-containers.js'
import type { WebSockets } from './web-sockets.js'

type Method = 'GET' | 'HEAD' | 'POST' | 'PUT' | 'DELETE'

/** The routes that Skep passes through to the engine. `*` matches the rest of the path. */
const passThroughRoutes: readonly (readonly [
  methods: readonly Method[],
  paths: readonly string[],
  since?: string,
])[] = [
  [['GET', 'POST', 'DELETE', 'HEAD', 'PUT'], ['/containers/*']],
  [['GET', 'POST'], ['/exec/*']],
  [['GET', 'POST', 'DELETE'], ['/images/*']],
  [['POST'], ['/build/*', '/commit', '/auth', '/session', '/grpc']],
  [['GET', 'POST', 'DELETE', 'PUT'], ['/plugins/*']],
  [['POST'], ['/volumes/*']],
  [['GET'], ['/plugins']],
  [['GET'], ['/distribution/*'], '1.30'],
]

/** Paths on which a client may hijack the connection with an HTTP upgrade. */
const upgradable = [
  /^\/containers\/[^/]+\/attach(\/ws)?$/,
  /^\/exec\/[^/]+\/start$/,
  /^\/session$/,
  /^\/grpc$/,
]

/** Registers the routes that Skep passes through to the engine unchanged. */
export function engineRoutes(app: FastifyInstance, { backend: { engine }, remote }: RouteContext): void {
  for (const [methods, paths, since] of passThroughRoutes) {
    for (const url of paths) {
      app.route({
        method: [...methods],
        url,
        schema: { hide: true },
        ...(since !== undefined && { config: { since } }),
        // Use `onRequest`, because it runs before Fastify reads the body.
        onRequest: async (request, reply) => {
          const call = remote.find(request.method, request.url)
          if (call === undefined) handOver(engine, request, reply)
          else await remote.forward(call, reply)
        },
        handler: (_request, reply) => reply,
      })
    }
  }
}

/** Streams the request to the engine, and the engine's response back to the client. */
export function handOver(
  engine: HostEngine,
  request: FastifyRequest,
  reply: FastifyReply,
  path = request.url,
): void {
  takeOver(reply)
  engine.passThrough(request.raw, reply.raw, path, request.apiVersion)
}

/** Like `handOver`, for a request whose body has already been read. */
export function handOverWithBody(
  engine: HostEngine,
  request: FastifyRequest,
  reply: FastifyReply,
  body: Buffer,
): void {
  takeOver(reply)
  engine.passThrough(withBody(request.raw, body), reply.raw, request.url, request.apiVersion)
}

/**
 * Handles requests with an `Upgrade` header. WebSocket routes, and engine routes that hijack the connection, take over
 * the socket. Other routes ignore the header, because some clients (Java's, for example) send it with every request.
 */
export function acceptUpgrades(
  env: Env,
  server: Server,
  engine: HostEngine,
  remote: RemoteContainers,
  webSockets: WebSockets,
  guard: BrowserGuard | undefined,
): void {
  const onError = (error: Error) => env.log.debug({ err: errorText(error) }, 'a connection was interrupted')
  server.on('upgrade', (request: IncomingMessage, socket: Duplex, head: Buffer) => {
    // Without an error listener, an early disconnect would crash the process. `off` avoids adding the listener twice,
    // because one connection can request many upgrades.
    socket.off('error', onError).on('error', onError)
    try {
      guard?.check(request, true)
    } catch (error) {
      socket.end(refusedUpgrade('403 Forbidden', errorText(error)))
      return
    }
    const { version, path } = splitVersion(request.url ?? '/')
    if (webSockets.accept(request, socket, head, path)) return
    const [pathname = ''] = path.split('?')
    if (
      !upgradable.some((pattern) => pattern.test(pathname)) ||
      !isAcceptable(() => checkVersionRange(version))
    ) {
      readAgain(env, server, request, socket, head)
      return
    }
    const call = remote.find(request.method ?? '', path)
    if (call === undefined) engine.upgrade(request, socket, head, path, version)
    else if (isAcceptable(() => remote.mustBeAllowed()))
      void remote.upgrade(call, request, socket, head, version)
    else readAgain(env, server, request, socket, head)
  })
}

function isAcceptable(check: () => void): boolean {
  try {
    check()
    return true
  } catch {
    // If the check fails, serve this as an ordinary request. The route will check again and send the error response.
    return false
  }
}

/** Feeds the request back into the server without its upgrade headers. */
function readAgain(env: Env, server: Server, request: IncomingMessage, socket: Duplex, head: Buffer): void {
  ordinaryRequest(request, head).then(
    (bytes) => {
      socket.unshift(bytes)
      server.emit('connection', socket)
    },
    (error: unknown) => {
      env.log.debug({ err: errorText(error) }, 'a connection was interrupted')
      socket.destroy()
    },
  )
}
