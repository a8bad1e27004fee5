import { request as httpRequest, STATUS_CODES, type IncomingMessage } from 'node:http'
import type { Duplex } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import { createWebSocketStream, WebSocketServer, type WebSocket } from 'ws'
import { refusedUpgrade } from '../client/upgrade-request.js'
import type { Env } from '../env/env.js'
import { errorText } from '../model/errors.js'
import type { RequestAccess } from './access/request-access.js'
import { httpStatus } from './http/errors.js'
import { prepareWatch } from './watch/index.js'
import { pathPattern } from './schema/route-name.js'
import { execSocket, watchOperation } from './schema/watch.js'
import { decodeQuery } from './decode/strict.js'
import type { RouteDefinition } from './schema/operation.js'
import type { RouteContext } from './context.js'

const execPath = pathPattern(execSocket.route, '[0-9a-f]+')
const watchPath = pathPattern(watchOperation.route)
/** Limits for incoming WebSocket messages, which carry typed or pasted terminal input. */
const messageLimits = { maxPayload: 1024 * 1024, maxFragments: 256 }

/** Returns the route of a request for one of Skep's WebSockets, or undefined for any other request. */
export function findWebSocketRoute(
  { headers }: IncomingMessage,
  pathname: string,
): RouteDefinition | undefined {
  if (headers.upgrade?.toLowerCase() !== 'websocket') return undefined
  if (execPath.test(pathname)) return execSocket
  return watchPath.test(pathname) ? watchOperation : undefined
}

/** Serves watch and exec streams over WebSockets, because browsers cannot hijack an HTTP connection. */
export class WebSockets {
  readonly #env: Env
  readonly #connectAs: RouteContext['connectAs']
  readonly #sockets = new WebSocketServer({ noServer: true, autoPong: false, ...messageLimits })

  constructor(env: Env, connectAs: RouteContext['connectAs']) {
    this.#env = env
    this.#connectAs = connectAs
  }

  /** Serves a request that has a `findWebSocketRoute`. `path` has no version prefix. */
  accept(access: RequestAccess, request: IncomingMessage, socket: Duplex, head: Buffer, path: string): void {
    const [pathname = ''] = path.split('?')
    const [, execId] = execPath.exec(pathname) ?? []
    const serving =
      execId === undefined
        ? this.#watch(access, path)
        : Promise.resolve((opened: WebSocket) => this.#attachToExec(access, execId, opened))
    serving.then(
      (serve) => {
        this.#sockets.handleUpgrade(request, socket, head, (opened) => {
          opened.on('error', (error) => this.#note(error))
          replyToPings(opened)
          serve(opened).catch((error: unknown) => this.#note(error))
        })
      },
      (error: unknown) => {
        const status = httpStatus(error)
        socket.end(refusedUpgrade(`${status} ${STATUS_CODES[status] ?? ''}`, errorText(error)))
      },
    )
  }

  close(): void {
    for (const socket of this.#sockets.clients) socket.terminate()
  }

  async #watch(access: RequestAccess, path: string) {
    return sendLines(await prepareWatch(this.#env, access, decodeQuery(watchOperation, path).since))
  }

  /**
   * Starts an exec with a terminal, and sends its output as binary messages. The start request goes through our own
   * HTTP server, because the container may be on another node.
   */
  async #attachToExec(access: RequestAccess, id: string, socket: WebSocket): Promise<void> {
    // Create the stream first, so that it buffers input that arrives before the process starts.
    const terminal = createWebSocketStream(socket).on('error', (error) => this.#note(error))
    const near = this.#connectAs(access)
    socket.once('close', () => near.destroy(new Error('the WebSocket has closed')))
    const body = JSON.stringify({ Detach: false, Tty: true })
    const request = httpRequest({
      createConnection: () => near,
      method: 'POST',
      path: `/exec/${id}/start`,
      headers: {
        Connection: 'Upgrade',
        Upgrade: 'tcp',
        'Content-Type': 'application/json',
        'Content-Length': Buffer.byteLength(body),
      },
    })
    const started = new Promise<{ response: IncomingMessage; process?: Duplex; head?: Buffer }>(
      (resolve, reject) => {
        request.once('upgrade', (response, process, head) => resolve({ response, process, head }))
        request.once('response', (response) => resolve({ response }))
        request.once('error', reject)
      },
    )
    request.end(body)
    const { response, process, head } = await started
    if (process === undefined) return pipeline(response, terminal)
    if (head !== undefined && head.length > 0) terminal.write(head)
    await Promise.all([pipeline(process, terminal), pipeline(terminal, process)])
  }

  #note(error: unknown): void {
    this.#env.log.debug({ err: error }, 'a WebSocket was interrupted')
  }
}

/** Sends one pong at a time. Otherwise, they would pile up for a client that pings and never reads. */
function replyToPings(socket: WebSocket): void {
  socket.once('ping', (data) => socket.pong(data, false, () => replyToPings(socket)))
}

/** Sends each line as one WebSocket message, and waits for a slow client. */
function sendLines(linesUntil: (end: AbortSignal) => AsyncGenerator<string>) {
  return async (socket: WebSocket): Promise<void> => {
    const gone = new AbortController()
    socket.once('close', () => gone.abort())
    for await (const line of linesUntil(gone.signal))
      await new Promise((resolve) => socket.send(line, resolve))
    socket.close()
  }
}
