import { inTime } from '../../../env/deadline.js'
import type { Env } from '../../../env/env.js'
import { SerialQueue } from '../../../env/serial-queue.js'
import type { ChannelMessage } from '../channel.js'
import type { DialRequest, DialResponse, DnsTransport } from '../protocol.js'
import { codeOf, errorResponse, rcode, type DnsQuery } from './messages.js'
import { UpstreamSocket } from './upstream-socket.js'

/** @throws if there is no such upstream server. */
export type DialUpstream = (request: DialRequest) => Promise<ChannelMessage<DialResponse>>

/** As many as libnetwork's resolver allows for a container. The limit also ends forwarding loops. */
const maxPending = 1024
const nextServerAfterMs = 2000
/** The engine's resolver tries three servers for 4 s each. */
const lastServerTimeoutMs = 13_000
/** A new socket costs more than the query. But an old one would miss a change of the container's networks. */
const reuseMs = 1000

/** Passes the queries of one container to its upstream servers, unchanged. The client repeats a lost query itself. */
export class DnsForwarder {
  readonly #env: Env
  readonly #sandbox: string
  readonly #dial: DialUpstream
  /** One at a time, so that a flood from this container does not delay others at the monitor. */
  readonly #udpDials = new SerialQueue()
  /** UDP sockets that wait for another query. */
  readonly #idle = new Set<UpstreamSocket>()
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
    const response = await this.#askInTurn(transport, message).catch(() => undefined)
    this.#pending--
    return response ?? errorResponse(query, rcode.serverFailure)
  }

  async #askInTurn(transport: DnsTransport, message: Buffer): Promise<Buffer | undefined> {
    const request = { sandbox: this.#sandbox, transport }
    for (let index = 0; ; index++) {
      const open = () => this.#open({ ...request, index })
      const upstream = await (transport === 'udp'
        ? this.#udpDials.run(() => this.#takeIdle() ?? open())
        : open())
      const { isLast } = upstream
      const timeoutMs = isLast ? lastServerTimeoutMs : nextServerAfterMs
      const response = await inTime(this.#env, timeoutMs, upstream.exchange(message))
      if (response !== undefined && upstream.isReusable) this.#idle.add(upstream)
      else upstream.close()
      if (response !== undefined && isUseful(response)) return response
      if (isLast) return undefined
    }
  }

  #takeIdle(): UpstreamSocket | undefined {
    const [upstream] = this.#idle
    if (upstream !== undefined) this.#idle.delete(upstream)
    return upstream
  }

  async #open(request: DialRequest): Promise<UpstreamSocket> {
    const upstream = new UpstreamSocket(await this.#dial(request))
    this.#env.after(reuseMs, () => {
      upstream.isReusable = false
      if (this.#idle.delete(upstream)) upstream.close()
    })
    return upstream
  }
}

/** As in libnetwork's `forwardExtDNS`: another server may do better. NXDOMAIN is final. */
function isUseful(response: Buffer): boolean {
  const code = codeOf(response)
  return code !== rcode.serverFailure && code !== rcode.refused
}
