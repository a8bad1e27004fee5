import type { IncomingMessage } from 'node:http'
import type { Duplex } from 'node:stream'
import { TLSSocket } from 'node:tls'
import type { FastifyReply, FastifyRequest } from 'fastify'
import { readAll, sendThrough } from '../../worker/engine/docker/connection.js'
import type { EngineDialer } from '../../worker/engine/docker/dialer.js'
import { passThrough, upgrade } from '../../worker/engine/docker/proxy.js'
import type { EngineResponse } from '../../worker/engine/interface.js'
import type { Env } from '../../env/env.js'
import { SwarmError, errorText } from '../../model/errors.js'
import { mustAllowRemoteAccess } from '../../model/remote-access.js'
import type { SwarmBackend } from '../backend.js'
import { readBody } from '../http/body.js'
import { takeOver } from '../http/take-over.js'
import { locate, type TaskContainer } from './locate.js'

/** A request for a container on another node. */
export interface RemoteCall {
  readonly container: TaskContainer
  readonly verb: string
  /** The request path for that node's engine, without the version prefix. */
  readonly path: string
}

const containerPath = /^\/containers\/([^/?]+)\/([a-z]+)(\?.*)?$/
const execPath = /^\/exec\/([0-9a-f]+)\/([a-z]+)(\?.*)?$/
const containerVerbs: Readonly<Record<string, readonly string[]>> = {
  GET: ['json', 'logs', 'top', 'stats', 'changes'],
  POST: ['exec', 'attach', 'resize'],
}
/** The number of exec IDs to remember. The oldest are dropped, because they have almost certainly finished. */
const maxExecs = 10_000
const maxExecBytes = 1024 * 1024
/** Limits a worker's response, so that a worker cannot fill a manager's memory. */
const maxResponseBytes = 8 * 1024 * 1024
const longestPurpose = 500

/** Gives a manager's API access to task containers on other nodes. Each request is tunnelled to that node's engine. */
export class RemoteContainers {
  readonly #env: Env
  readonly #swarm: SwarmBackend
  /** Maps the ID of each remote exec that this node created to its container. */
  readonly #execs = new Map<string, TaskContainer>()

  constructor(env: Env, swarm: SwarmBackend) {
    this.#env = env
    this.#swarm = swarm
  }

  /**
   * Works out whether a request targets a container on another node, and returns undefined if it does not.
   * @param path the request path without the API version prefix.
   */
  find(method: string, path: string): RemoteCall | undefined {
    const exec = execPath.exec(path)
    if (exec !== null) {
      const container = this.#execs.get(exec[1] ?? '')
      return container && { container, verb: exec[2] ?? '', path }
    }
    const [, reference = '', verb = '', query = ''] = containerPath.exec(path) ?? []
    const view = this.#swarm.localManager()?.view
    if (view === undefined || containerVerbs[method]?.includes(verb) !== true) return undefined
    const container = locate(view, decode(reference))
    if (container === undefined || container.nodeId === this.#swarm.status().nodeId) return undefined
    return { container, verb, path: `/containers/${container.containerId}/${verb}${query}` }
  }

  /** @throws {SwarmError} PermissionDenied if the swarm has disabled access to remote containers. */
  mustBeAllowed(): void {
    const view = this.#swarm.localManager()?.view
    if (view !== undefined) mustAllowRemoteAccess(view)
  }

  /**
   * Forwards a request, whose body must still be unread, to the container's node and relays the response.
   * @throws {SwarmError} only before the response has started.
   */
  async forward(call: RemoteCall, request: FastifyRequest, reply: FastifyReply): Promise<void> {
    this.mustBeAllowed()
    const path = `/v${request.apiVersion}${call.path}`
    if (call.verb === 'exec') {
      await this.#createExec(call, request.raw, reply, path)
      return
    }
    takeOver(reply)
    passThrough(this.#env, this.#dialer(call, request.raw, ''), request.raw, reply.raw, path, () => undefined)
  }

  /** Forwards a request that hijacks the connection. The caller must call `mustBeAllowed` first. */
  upgrade(
    call: RemoteCall,
    request: IncomingMessage,
    socket: Duplex,
    head: Buffer,
    apiVersion: string,
  ): void {
    upgrade(this.#env, this.#dialer(call, request, ''), request, socket, head, `/v${apiVersion}${call.path}`)
  }

  /** Forwards a GET request and returns the complete response. @throws {SwarmError} PermissionDenied; Unavailable. */
  async get(call: RemoteCall, { request, raw }: FastifyReply): Promise<EngineResponse> {
    this.mustBeAllowed()
    const dialer = this.#dialer(call, request.raw, '')
    const closed = new AbortController()
    raw.once('close', () => closed.abort(new SwarmError('Aborted', 'the client hung up')))
    const path = `/v${request.apiVersion}${call.path}`
    const response = await sendThrough(dialer, { method: 'GET', path }, closed.signal)
    try {
      return { ...response, body: await readBody(this.#env, response.body, maxResponseBytes, Infinity) }
    } catch (error) {
      throw dialer.unreachable(new Error('its response is incomplete or too large', { cause: error }))
    }
  }

  /** Creates an exec and remembers its ID, so that later requests for that exec go to the same node. */
  async #createExec(
    call: RemoteCall,
    request: IncomingMessage,
    reply: FastifyReply,
    path: string,
  ): Promise<void> {
    const body = await readJson(request)
    const dialer = this.#dialer(call, request, commandOf(body))
    const response = await sendThrough(dialer, { method: 'POST', path, body })
    const content = await readAll(response.body)
    if (response.status === 201) this.#remember(content, call.container)
    reply.raw.setHeader('Content-Type', response.headers['content-type'] ?? 'application/json')
    await reply.code(response.status).send(content)
  }

  #remember(response: Buffer, container: TaskContainer): void {
    const { Id } = JSON.parse(response.toString()) as { Id?: unknown }
    if (typeof Id !== 'string') return
    this.#execs.set(Id, container)
    const [oldest] = this.#execs.keys()
    if (this.#execs.size > maxExecs && oldest !== undefined) this.#execs.delete(oldest)
  }

  /** Returns a dialer for the container's node. Each exec and attach is logged for audit, here and on that node. */
  #dialer({ container, verb }: RemoteCall, request: IncomingMessage, command: string): EngineDialer {
    const { nodeId, taskId, containerId } = container
    const isAudited = verb === 'exec' || verb === 'attach'
    const client = clientOf(request)
    const purpose = isAudited ? `${verb} by ${client}: ${command}`.slice(0, longestPurpose) : ''
    return {
      connect: () => {
        if (isAudited) {
          this.#env.log.info({ client, node: nodeId, task: taskId, command }, `${verb} on another node`)
        }
        return this.#swarm.connectToEngine(nodeId, purpose)
      },
      unreachable: (error) =>
        new SwarmError(
          'Unavailable',
          `container ${containerId.slice(0, 12)} is on node ${nodeId}, whose engine cannot be reached: ${errorText(error)}`,
          { cause: error },
        ),
    }
  }
}

/** Decodes a URL-encoded container reference. A malformed one matches nothing, so the local engine reports the error. */
function decode(reference: string): string {
  try {
    return decodeURIComponent(reference)
  } catch {
    return ''
  }
}

async function readJson(request: IncomingMessage): Promise<unknown> {
  const chunks: Buffer[] = []
  let size = 0
  for await (const chunk of request as AsyncIterable<Buffer>) {
    size += chunk.length
    if (size > maxExecBytes) throw new SwarmError('InvalidArgument', 'the request is too large')
    chunks.push(chunk)
  }
  try {
    return JSON.parse(Buffer.concat(chunks).toString()) as unknown
  } catch (error) {
    throw new SwarmError('InvalidArgument', `invalid JSON: ${errorText(error)}`, { cause: error })
  }
}

function commandOf(body: unknown): string {
  const command: unknown = typeof body === 'object' && body !== null && 'Cmd' in body ? body.Cmd : undefined
  return Array.isArray(command) ? command.join(' ') : ''
}

/** Identifies a client for the log: by the common name in its certificate, or else by its address. */
function clientOf({ socket }: IncomingMessage): string {
  const name = socket instanceof TLSSocket ? socket.getPeerCertificate().subject?.CN : undefined
  return name?.toString() ?? socket.remoteAddress ?? 'a local user'
}
