import { inTime } from '../../../env/deadline.js'
import type { Env } from '../../../env/env.js'
import { SerialQueue } from '../../../env/serial-queue.js'
import type { ChannelMessage } from '../channel.js'
import type { DialRequest, DialResponse, DnsTransport } from '../protocol.js'
import { codeOf, errorResponse, rcode, type DnsQuery } from './messages.js'
import { SharedUpstream } from './shared-upstream.js'
import { UpstreamSocket } from './upstream-socket.js'

/** @throws if there is no such upstream server. */
export type DialUpstream = (request: DialRequest) => Promise<ChannelMessage<DialResponse>>

/** As many as libnetwork's resolver allows for a container. The limit also ends forwarding loops. */
const maxPending = 1024
const nextServerAfterMs = 2000
/** The engine's resolver tries three servers for 4 s each. */
const lastServerTimeoutMs = 13_000

/** Passes the queries of one container to its upstream servers, unchanged. The client repeats a lost query itself. */
export class DnsForwarder {
  readonly #env: Env
  readonly #sandbox: string
  readonly #dial: DialUpstream
  /** One at a time, so that a flood from this container does not delay others at the monitor. */
  readonly #udpDials = new SerialQueue()
  /** A new socket costs much more than a query. */
  #shared: SharedUpstream | undefined
  /** Changes when sockets that were asked for earlier must not be shared. Undefined after `close`. */
  #generation: number | undefined = 0
  #pending = 0

  constructor(env: Env, sandbox: string, dial: DialUpstream) {
    this.#env = env
    this.#sandbox = sandbox
    this.#dial = dial
  }

  /** @returns the first useful response, or else an error response. */
  async forward(transport: DnsTransport, query: DnsQuery, message: Buffer): Promise<Buffer> {
    if (this.#pending >= maxPending) return errorResponse(query, rcode.refused)
    this.#pending++
    // A container can have no upstream server, or end meanwhile. SERVFAIL is the report.
    const response = await this.#ask(transport, message).catch(() => undefined)
    this.#pending--
    return response ?? errorResponse(query, rcode.serverFailure)
  }

  /** Lets the monitor choose the upstream server again, because the container's networks have changed. */
  forgetUpstream(): void {
    if (this.#generation !== undefined) this.#generation++
    this.#shared?.close()
  }

  close(): void {
    this.#generation = undefined
    this.#shared?.close()
  }

  async #ask(transport: DnsTransport, message: Buffer): Promise<Buffer | undefined> {
    const shared = this.#shared
    if (shared?.takes(message) === true) {
      const response = await shared.exchange(message)
      if (response === 'timeout') return undefined
      if (response !== 'closed') return isUseful(response) ? response : undefined
    }
    return this.#askInTurn(transport, message)
  }

  async #askInTurn(transport: DnsTransport, message: Buffer): Promise<Buffer | undefined> {
    const generation = this.#generation
    for (let index = 0; ; index++) {
      const dial = () => this.#dial({ sandbox: this.#sandbox, transport, index })
      const upstream = new UpstreamSocket(await (transport === 'udp' ? this.#udpDials.run(dial) : dial()))
      const { isLast } = upstream
      const timeoutMs = isLast ? lastServerTimeoutMs : nextServerAfterMs
      const response = await inTime(this.#env, timeoutMs, upstream.exchange(message))
      const isCurrent = generation !== undefined && generation === this.#generation
      const socket = response && isCurrent && !this.#shared?.isOpen ? upstream.takeReusable() : undefined
      if (socket === undefined) upstream.close()
      else this.#shared = new SharedUpstream(this.#env, socket, lastServerTimeoutMs)
      if (response !== undefined && isUseful(response)) return response
      if (isLast) return undefined
    }
  }
}

/** As in libnetwork's `forwardExtDNS`: another server may do better. NXDOMAIN is final. */
function isUseful(response: Buffer): boolean {
  const code = codeOf(response)
  return code !== rcode.serverFailure && code !== rcode.refused
}
