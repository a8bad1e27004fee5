import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Duplex } from 'node:stream'
import { anySignal } from '../../../env/any-signal.js'
import type { Env } from '../../../env/env.js'
import { errorText, SwarmError } from '../../../model/errors.js'
import type {
  EngineRequest,
  EngineResponse,
  EngineStreamResponse,
  HostEngine,
  LatestResponse,
} from '../interface.js'
import { failure, json, type SimResponse } from './api/response.js'
import { handleRequest } from './api/router.js'
import { simApiVersion, simMinApiVersion } from './api/system.js'
import type { SimJournal } from './journal.js'
import { simEngineVersion, type SimWorld } from './world.js'

/** Size limit for request bodies. Every request that the simulated engine supports fits within it. */
const maxBodyBytes = 4 << 20

/** Implements Docker's Engine API on top of `SimWorld`, a simulation that runs no real containers. */
export class SimulatedEngine implements HostEngine {
  readonly kind = 'simulated'
  readonly description = 'simulated engine (containers are not real)'
  readonly apiVersion = simApiVersion
  readonly minApiVersion = simMinApiVersion
  /**
   * Tells the Docker CLI to use the classic builder instead of BuildKit. The simulated engine cannot build images, and
   * a classic build is a plain HTTP request that it can reject with a clear error.
   */
  readonly builderVersion = '1'
  readonly world: SimWorld
  readonly #env: Env
  readonly #journal: SimJournal | undefined
  readonly #closed = new AbortController()

  /** @param journal persists the simulation's state. It is closed with the engine. */
  constructor(env: Env, world: SimWorld, journal?: SimJournal) {
    this.#env = env
    this.world = world
    this.#journal = journal
  }

  async call(request: EngineRequest): Promise<EngineResponse> {
    const result = await this.#ask(request, this.#closed.signal)
    const chunks = result.body === undefined ? [] : [result.body]
    for await (const chunk of result.stream ?? []) chunks.push(chunk)
    return { status: result.status, headers: headersOf(result), body: Buffer.concat(chunks) }
  }

  async ask(path: string): Promise<LatestResponse> {
    return { ...(await this.call({ method: 'GET', path })), isOld: false }
  }

  async stream(request: EngineRequest, signal: AbortSignal): Promise<EngineStreamResponse> {
    const until = anySignal([signal, this.#closed.signal])
    try {
      const result = await this.#ask(request, until.signal)
      return {
        status: result.status,
        body: thenCall(result.stream ?? wholeBody(result), until.release),
      }
    } catch (error) {
      until.release()
      throw error
    }
  }

  #ask(request: EngineRequest, signal: AbortSignal): Promise<SimResponse> {
    const url = new URL(request.path, 'http://engine')
    return handleRequest(this.world, request.method, url.pathname, {
      query: url.searchParams,
      body: request.body,
      signal,
    })
  }

  passThrough(request: IncomingMessage, response: ServerResponse, path: string, _apiVersion: string): void {
    this.#serve(request, response, path).catch((error: unknown) => {
      this.#env.log.warn({ path, err: errorText(error) }, 'an answer of the simulated engine ended early')
      response.destroy()
    })
  }

  async #serve(request: IncomingMessage, response: ServerResponse, path: string): Promise<void> {
    const url = new URL(path, 'http://engine')
    const gone = new AbortController()
    const onClose = () => gone.abort(new Error('the client has gone'))
    response.once('close', onClose)
    const { signal } = anySignal([gone.signal, this.#closed.signal])
    const result = await this.#handle(request, url, signal)
    response.writeHead(result.status, headersOf(result))
    if (request.method === 'HEAD' || result.stream === undefined) {
      response.end(request.method === 'HEAD' ? undefined : result.body)
      return
    }
    response.flushHeaders()
    for await (const chunk of result.stream) {
      if (response.destroyed) break
      if (!response.write(chunk)) await drained(response)
    }
    response.end()
  }

  async #handle(request: IncomingMessage, url: URL, signal: AbortSignal): Promise<SimResponse> {
    try {
      const body = await readJson(request)
      return await handleRequest(this.world, request.method ?? 'GET', url.pathname, {
        query: url.searchParams,
        body,
        signal,
      })
    } catch (error) {
      return failure(error)
    }
  }

  upgrade(request: IncomingMessage, socket: Duplex, _head: Buffer, path: string): void {
    const { pathname } = new URL(path, 'http://engine')
    const signal = this.#closed.signal
    handleRequest(this.world, request.method ?? 'POST', pathname, {
      query: new URLSearchParams(),
      body: undefined,
      signal,
    })
      .then(({ status, body = Buffer.alloc(0) }) => {
        // The simulated engine does not support HTTP upgrades. If the request failed, return its error; otherwise
        // return 501.
        const refusal =
          status < 400
            ? json({ message: 'the simulated engine has no streams to take over' }, 501)
            : undefined
        const content = refusal?.body ?? body
        socket.end(
          Buffer.concat([
            Buffer.from(
              `HTTP/1.1 ${refusal?.status ?? status} Not Implemented\r\nContent-Type: application/json\r\n` +
                `Content-Length: ${content.length}\r\nConnection: close\r\n\r\n`,
            ),
            content,
          ]),
        )
      })
      .catch((error: unknown) => {
        this.#env.log.warn({ path, err: errorText(error) }, 'an upgrade could not be refused')
        socket.destroy()
      })
  }

  async close(): Promise<void> {
    this.#closed.abort(new SwarmError('Unavailable', 'the simulated engine is closed'))
    await this.#journal?.close()
  }
}

function headersOf({ contentType, body }: SimResponse): Record<string, string> {
  return {
    'Api-Version': simApiVersion,
    'Docker-Experimental': 'false',
    Ostype: 'linux',
    Server: `Docker/${simEngineVersion} (linux)`,
    ...(contentType !== undefined && { 'Content-Type': contentType }),
    ...(body !== undefined && { 'Content-Length': String(body.length) }),
  }
}

async function* wholeBody({ body }: SimResponse): AsyncGenerator<Buffer> {
  if (body !== undefined) yield body
}

function drained(response: ServerResponse): Promise<void> {
  return new Promise((resolve) => {
    const done = () => {
      response.off('drain', done)
      response.off('close', done)
      resolve()
    }
    response.once('drain', done)
    response.once('close', done)
  })
}

async function readJson(request: IncomingMessage): Promise<unknown> {
  const chunks: Buffer[] = []
  let size = 0
  for await (const chunk of request as AsyncIterable<Buffer>) {
    size += chunk.length
    if (size > maxBodyBytes) {
      throw new SwarmError('Unimplemented', 'the simulated engine takes no bodies of this size')
    }
    chunks.push(chunk)
  }
  if (size === 0 || !(request.headers['content-type'] ?? '').startsWith('application/json')) return undefined
  try {
    return JSON.parse(Buffer.concat(chunks).toString('utf8')) as unknown
  } catch (error) {
    throw new SwarmError('InvalidArgument', `invalid JSON: ${errorText(error)}`, { cause: error })
  }
}

async function* thenCall<T>(chunks: AsyncIterable<T>, onEnd: () => void): AsyncGenerator<T> {
  try {
    yield* chunks
  } finally {
    onEnd()
  }
}
