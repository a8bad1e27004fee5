import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { Duplex } from 'node:stream'
import { refusedUpgrade } from '../engine/docker/upgrade-request.js'
import type { Finding } from '../doctor/index.js'
import type { HostEngine } from '../engine/interface.js'
import type { Env } from '../../env/env.js'
import { errorText } from '../../model/errors.js'
import { serveCall, transferPrefix, type Handler } from '../../wire/transfer/calls.js'
import { NodeVolumes } from '../transfer/index.js'

/** The container requests that managers may send, including those that hijack the connection. */
const containerCalls: readonly (readonly [method: string, verb: RegExp])[] = [
  ['GET', /^(json|logs|top|stats|changes)$/],
  ['POST', /^(exec|attach|resize)$/],
]
const execCalls: readonly (readonly [method: string, verb: RegExp])[] = [
  ['GET', /^json$/],
  ['POST', /^(start|resize)$/],
]

interface AllowedRequest {
  readonly kind: 'containers' | 'exec'
  readonly id: string
  /** The request path, including the query but without the API version. */
  readonly path: string
  readonly apiVersion: string
}

/** `skep doctor --all` requests this path from every node. */
export const doctorPath = '/skep/v1/doctor'

/**
 * Gives managers restricted access to this node's engine, one request per stream. Managers may only inspect the
 * containers of this node's tasks and interact with their processes, so a compromised manager gains nothing beyond what
 * assigning tasks already allows. They may also read the doctor's findings and the node's usage, list and move volumes,
 * copy images that have Skep's tag, and call CSI plugins.
 */
export class EngineProxy {
  readonly #env: Env
  readonly #engine: HostEngine
  readonly #taskOf: (containerId: string) => string | undefined
  readonly #server = createServer({ keepAlive: false })

  /**
   * @param taskOf returns the ID of the local task that owns the container with this full ID.
   * @param examine handles `GET /skep/v1/doctor`.
   * @param calls handlers for the managers' other calls, except those about volumes.
   */
  constructor(
    env: Env,
    engine: HostEngine,
    taskOf: (containerId: string) => string | undefined,
    examine: () => Promise<readonly Finding[]>,
    calls: { readonly handlers: readonly Handler[] },
  ) {
    this.#env = env
    this.#engine = engine
    this.#taskOf = taskOf
    this.#server.on('request', (request, response) => {
      if (request.method === 'GET' && request.url === doctorPath) {
        void examine().then((findings) => sendJson(response, 200, findings))
        return
      }
      this.#admit(request).then(
        ({ path, apiVersion }) => engine.passThrough(request, response, path, apiVersion),
        (error: unknown) => refuse(response, errorText(error)),
      )
    })
    const handlers = [...new NodeVolumes(env, engine).handlers, ...calls.handlers]
    this.#server.on('upgrade', (request: IncomingMessage, socket: Duplex, head: Buffer) => {
      const onError = (error: unknown) => env.log.debug({ err: errorText(error) }, 'a tunnel was interrupted')
      socket.on('error', onError)
      const handler = handlers.find(({ name }) => request.url === `${transferPrefix}${name}`)
      if (handler !== undefined) {
        serveCall(handler, socket).catch(onError)
        return
      }
      this.#admit(request).then(
        ({ path, apiVersion }) => engine.upgrade(request, socket, head, path, apiVersion),
        (error: unknown) => socket.end(refusedUpgrade('403 Forbidden', errorText(error))),
      )
    })
  }

  /** Handles the single HTTP request that arrives on `stream`. */
  serve(stream: Duplex): void {
    stream.on('error', (error) => this.#env.log.debug({ err: errorText(error) }, 'a tunnel was interrupted'))
    this.#server.emit('connection', stream)
  }

  /**
   * Parses and authorizes a request.
   * @throws {Error} with the reason if the request is not allowed.
   */
  async #admit(request: IncomingMessage): Promise<AllowedRequest> {
    const allowed = parse(request)
    if (allowed === undefined) {
      throw new Error(`other nodes may not request ${request.method ?? ''} ${request.url ?? ''}`)
    }
    const containerId = allowed.kind === 'exec' ? await this.#containerOfExec(allowed.id) : allowed.id
    const taskId = this.#taskOf(containerId)
    if (taskId === undefined)
      throw new Error(`container ${containerId} does not belong to a task of this node`)
    this.#env.log.info(
      { task: taskId, method: request.method, path: allowed.path },
      'a manager sends a request to the engine',
    )
    return allowed
  }

  async #containerOfExec(execId: string): Promise<string> {
    const { status, body } = await this.#engine.call({ method: 'GET', path: `/exec/${execId}/json` })
    const exec: unknown = status === 200 ? JSON.parse(body.toString()) : undefined
    if (typeof exec === 'object' && exec !== null && 'ContainerID' in exec) return String(exec.ContainerID)
    throw new Error(`No such exec instance: ${execId}`)
  }
}

function parse({ method = '', url = '' }: IncomingMessage): AllowedRequest | undefined {
  const match = /^\/v([0-9.]+)(\/(containers|exec)\/([0-9a-f]+)\/([a-z]+)(?:\?.*)?)$/.exec(url)
  if (match === null) return undefined
  const [, apiVersion = '', path = '', kind, id = '', verb = ''] = match
  const calls = kind === 'exec' ? execCalls : containerCalls
  if (!calls.some(([name, verbs]) => name === method && verbs.test(verb))) return undefined
  return { kind: kind === 'exec' ? 'exec' : 'containers', id, path, apiVersion }
}

function refuse(response: ServerResponse, message: string): void {
  sendJson(response, 403, { message })
}

function sendJson(response: ServerResponse, status: number, body: unknown): void {
  response.writeHead(status, { 'Content-Type': 'application/json' }).end(`${JSON.stringify(body)}\n`)
}
