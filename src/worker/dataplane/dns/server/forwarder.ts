import { inTime } from '../../../../env/deadline.js'
import type { Env } from '../../../../env/env.js'
import { SerialQueue } from '../../../../env/serial-queue.js'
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

  /** Calls `reply` once, with the first useful response, or else with an error response. */
  forward(
    transport: DnsTransport,
    query: DnsQuery,
    message: Buffer,
    reply: (response: Buffer) => void,
  ): void {
    if (this.#pending >= maxPending) {
      reply(errorResponse(query, rcode.refused))
      return
    }
    this.#pending++
    const finish = (response?: Buffer) => {
      this.#pending--
      reply(response ?? errorResponse(query, rcode.serverFailure))
    }
    // A container can have no upstream server, or end meanwhile. SERVFAIL is the report.
    const askInTurn = () => void this.#askInTurn(transport, message).then(finish, () => finish())
    if (this.#shared?.takes(message) !== true) {
      askInTurn()
      return
    }
    this.#shared.exchange(message, (outcome) => {
      if (outcome === 'closed') askInTurn()
      else finish(outcome !== 'timeout' && isUseful(outcome) ? outcome : undefined)
    })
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
