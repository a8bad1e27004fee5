import { mkdtempSync, rmSync } from 'node:fs'
import {
  createServer,
  request as httpRequest,
  type IncomingMessage,
  type Server,
  type ServerResponse,
} from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { addTo } from '../../../src/env/maps.js'

interface Trap {
  readonly call: RegExp
  readonly moment: 'before' | 'after'
  /** The number of matching calls to let through before one is intercepted. */
  passing: number
  readonly caught: () => void
}

/**
 * A proxy between skepd and its engine. It can delay calls, and intercept one just before or after the engine runs it.
 */
export class EngineProxy {
  /** For `skepd --engine`. */
  readonly host: string
  /** The delay that is added to each call. */
  delayMs = 0
  /** Matches the calls that never get a response. */
  hanging: RegExp | undefined
  /** The calls so far, in order, such as `GET /containers/web.1.x/json`. */
  readonly calls: string[] = []
  /** The bytes of the responses' bodies so far, by call. */
  readonly responseBytes = new Map<string, number>()
  readonly #target: string
  readonly #dir: string
  readonly #server: Server
  #trap: Trap | undefined

  private constructor(target: string) {
    this.#target = target
    this.#dir = mkdtempSync(join(tmpdir(), 'skep-proxy-'))
    this.host = `unix://${join(this.#dir, 'engine.sock')}`
    this.#server = createServer((request, response) => {
      setTimeout(() => this.#take(request, response), this.delayMs)
    })
  }

  /** @param target the engine's socket. */
  static async start(target: string): Promise<EngineProxy> {
    const proxy = new EngineProxy(target)
    await new Promise<void>((resolve, reject) => {
      proxy.#server.once('error', reject)
      proxy.#server.listen(join(proxy.#dir, 'engine.sock'), resolve)
    })
    return proxy
  }

  /**
   * Resolves when the `nth` matching call arrives (`before`), or when the engine has run it (`after`). That call never
   * gets a response.
   * @param call matched against `METHOD /path`, without version and query.
   */
  catch(call: RegExp, moment: 'before' | 'after', nth = 1): Promise<void> {
    return new Promise((resolve) => {
      this.#trap = { call, moment, passing: nth - 1, caught: resolve }
    })
  }

  async stop(): Promise<void> {
    this.#server.closeAllConnections()
    await new Promise<void>((resolve) => {
      this.#server.close(() => resolve())
    })
    rmSync(this.#dir, { recursive: true, force: true })
  }

  #take(request: IncomingMessage, response: ServerResponse): void {
    const url = request.url ?? '/'
    const call = `${request.method} ${url.replace(/^\/v[\d.]+/, '').replace(/\?.*/, '')}`
    this.calls.push(call)
    if (this.hanging?.test(call) === true) return
    const trap = this.#isCaught(call)
    if (trap?.moment === 'before') {
      trap.caught()
      return
    }
    const outgoing = httpRequest({
      socketPath: this.#target,
      agent: false,
      method: request.method ?? 'GET',
      path: url,
      headers: request.headers,
    })
    outgoing.once('error', () => response.destroy())
    outgoing.once('response', (incoming) => {
      incoming.once('error', () => response.destroy())
      if (trap !== undefined) {
        incoming.resume().once('end', trap.caught)
        return
      }
      response.writeHead(incoming.statusCode ?? 502, incoming.headers)
      response.flushHeaders()
      incoming.on('data', (chunk: Buffer) => addTo(this.responseBytes, call, chunk.length))
      incoming.pipe(response)
    })
    response.once('close', () => outgoing.destroy())
    request.pipe(outgoing)
  }

  #isCaught(call: string): Trap | undefined {
    const trap = this.#trap
    if (trap === undefined || !trap.call.test(call)) return undefined
    if (trap.passing-- > 0) return undefined
    this.#trap = undefined
    return trap
  }
}
