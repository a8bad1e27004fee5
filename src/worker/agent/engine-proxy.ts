// Lets commands such as `docker exec`, `logs` and `cp` on a manager reach a task's container on this node. The manager
// relays the client's HTTP request as an RPC, and this file checks the request and passes it to the local engine.
import { once } from 'node:events'
import { createServer, request as httpRequest, type IncomingMessage } from 'node:http'
import type { Duplex } from 'node:stream'
import { connectionPair } from '../../env/connection-pair.js'
import type { Env } from '../../env/env.js'
import { SwarmError } from '../../model/errors.js'
import {
  engineCalls,
  pathStatHeader,
  relayedMediaTypes,
  type RelayedRequest,
} from '../../wire/calls/engine-call.js'
import { handleStream, type CallContext, type Handler } from '../../wire/rpc/index.js'
import type { HostEngine } from '../engine/interface.js'

/** The local task that a container belongs to. */
interface ContainerOwner {
  readonly task: { readonly id: string }
  readonly hooks: { readonly attachment: { noteClient(): void } }
}

/**
 * The container requests that managers may send, including those that hijack the connection (Docker's term for turning
 * it into a raw two-way stream).
 */
const containerCalls: readonly (readonly [method: string, verb: RegExp])[] = [
  ['GET', /^(json|logs|top|stats|changes|archive)$/],
  ['HEAD', /^archive$/],
  ['PUT', /^archive$/],
  ['POST', /^(exec|attach|resize|wait|kill)$/],
]
const execCalls: readonly (readonly [method: string, verb: RegExp])[] = [
  ['GET', /^json$/],
  ['POST', /^(start|resize)$/],
]

/**
 * Gives managers restricted access to this node's engine. They may only inspect the containers of this node's tasks and
 * reach their processes and files, so a compromised manager gains nothing beyond what assigning tasks already allows.
 */
export class EngineProxy {
  readonly handlers: readonly Handler[] = Object.values(engineCalls).map((call) =>
    handleStream(call, async (request, context) => {
      const { owner, verb } = await this.#admit(request)
      const { response, output } = await this.#send(request, context)
      if (verb === 'attach' && (response.statusCode === 101 || hijacksWithOk(response)))
        owner.hooks.attachment.noteClient()
      const mediaType = relayedMediaTypes.find((type) => response.headers['content-type']?.startsWith(type))
      const pathStat = response.headers[pathStatHeader]?.toString()
      return {
        reply: {
          status: response.statusCode ?? 502,
          ...(mediaType && { mediaType }),
          ...(pathStat && { pathStat }),
        },
        output,
      }
    }),
  )

  readonly #env: Env
  readonly #engine: HostEngine
  readonly #findTask: (containerId: string) => ContainerOwner | undefined

  /** @param findTask returns the local task that owns the container with this full ID. */
  constructor(env: Env, engine: HostEngine, findTask: (containerId: string) => ContainerOwner | undefined) {
    this.#env = env
    this.#engine = engine
    this.#findTask = findTask
  }

  /** @throws {SwarmError} PermissionDenied if the request is not allowed. */
  async #admit({ method, path }: RelayedRequest) {
    const [, kind, id = '', verb = ''] =
      /^\/(containers|exec)\/([0-9a-f]+)\/([a-z]+)(?:\?.*)?$/.exec(path) ?? []
    const calls = kind === 'exec' ? execCalls : containerCalls
    if (!calls.some(([name, verbs]) => name === method && verbs.test(verb)))
      throw refusal(`other nodes may not request ${method} ${path}`)
    const containerId = kind === 'exec' ? await this.#containerOfExec(id) : id
    const owner = this.#findTask(containerId)
    if (owner === undefined) throw refusal(`container ${containerId} does not belong to a task of this node`)
    this.#env.log.info({ task: owner.task.id, method, path }, 'a manager sends a request to the engine')
    return { owner, verb }
  }

  async #containerOfExec(execId: string): Promise<string> {
    const { status, body } = await this.#engine.call({ method: 'GET', path: `/exec/${execId}/json` })
    const exec: unknown = status === 200 ? JSON.parse(body.toString()) : undefined
    if (typeof exec === 'object' && exec !== null && 'ContainerID' in exec) return String(exec.ContainerID)
    throw refusal(`No such exec instance: ${execId}`)
  }

  /** Makes the request as a client of this host would, so that each kind of engine treats it in its usual way. */
  async #send(
    { method, path, apiVersion, body, isUpgrade }: RelayedRequest,
    { input, signal }: CallContext,
  ): Promise<{ readonly response: IncomingMessage; readonly output: AsyncIterable<Buffer> }> {
    const connection = this.#connect(path, apiVersion, signal)
    const outgoing = httpRequest({
      createConnection: () => connection,
      method,
      path,
      headers: {
        Host: 'docker',
        ...(isUpgrade ? { Connection: 'Upgrade', Upgrade: 'tcp' } : { Connection: 'keep-alive' }),
        ...(body !== '' && { 'Content-Type': 'application/json' }),
        ...(method === 'POST' && { 'Content-Length': Buffer.byteLength(body) }),
      },
    })
    if (method === 'PUT') input.pipe(outgoing.setHeader('Content-Type', 'application/x-tar'))
    else outgoing.end(body)
    const [response, , head] = (await Promise.race([
      once(outgoing, 'response'),
      once(outgoing, 'upgrade'),
    ])) as [IncomingMessage, Duplex?, Buffer?]
    // Forward the client's input only after a hijack. Otherwise the engine would parse the input as further HTTP
    // requests, which `#admit` has not checked.
    if (isUpgrade && (head !== undefined || hijacksWithOk(response))) input.pipe(connection)
    if (head === undefined) return { response, output: response }
    connection.unshift(head)
    return { response, output: connection }
  }

  /**
   * Returns an in-memory connection to an HTTP server that forwards to the engine. `HostEngine` can only proxy requests
   * that come from such a server. The connection closes when `signal` aborts.
   */
  #connect(path: string, apiVersion: string, signal: AbortSignal): Duplex {
    signal.throwIfAborted()
    const [near, far] = connectionPair(
      () => new SwarmError('Unavailable', 'the engine did not finish its response'),
    )
    signal.addEventListener('abort', () => far.destroy())
    createServer()
      .on('request', (request, response) => this.#engine.passThrough(request, response, path, apiVersion))
      .on('upgrade', (request, socket, head) => this.#engine.upgrade(request, socket, head, path, apiVersion))
      .emit('connection', far)
    return near
  }
}

/** Whether a 200 response hijacks the connection, as with some engines. It then has neither a length nor chunks. */
function hijacksWithOk({ statusCode, headers }: IncomingMessage): boolean {
  return statusCode === 200 && (headers['content-length'] ?? headers['transfer-encoding']) === undefined
}

const refusal = (message: string) => new SwarmError('PermissionDenied', message)
