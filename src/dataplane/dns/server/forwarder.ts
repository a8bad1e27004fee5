import { Socket as UdpSocket } from 'node:dgram'
import { Socket } from 'node:net'
import { inTime } from '../../../env/deadline.js'
import type { Env } from '../../../env/env.js'
import { SerialQueue } from '../../../env/serial-queue.js'
import { closeSocket, type ChannelMessage } from '../channel.js'
import type { DialRequest, DialResponse, DnsTransport } from '../protocol.js'
import { codeOf, errorResponse, isResponseTo, maxTcpLength, rcode, type DnsQuery } from './messages.js'
import { readFrames, writeFrame } from './tcp-frames.js'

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
    const response = await this.#askInTurn(transport, query, message).catch(() => undefined)
    this.#pending--
    return response ?? errorResponse(query, rcode.serverFailure)
  }

  async #askInTurn(
    transport: DnsTransport,
    { name }: DnsQuery,
    message: Buffer,
  ): Promise<Buffer | undefined> {
    const request = { sandbox: this.#sandbox, transport, isSingleLabel: !name.includes('.') }
    for (let index = 0; ; index++) {
      const dial = () => this.#dial({ ...request, index })
      const upstream = await (transport === 'udp' ? this.#udpDials.run(dial) : dial())
      const { isLast } = upstream.body
      const timeoutMs = isLast ? lastServerTimeoutMs : nextServerAfterMs
      const response = await inTime(this.#env, timeoutMs, exchange(upstream, message))
      closeSocket(upstream.socket)
      if (response !== undefined && isUseful(response)) return response
      if (isLast) return undefined
    }
  }
}

/** @returns undefined if the server is unreachable. */
function exchange(
  { body, socket }: ChannelMessage<DialResponse>,
  query: Buffer,
): Promise<Buffer | undefined> {
  return new Promise((resolve) => {
    const fail = () => resolve(undefined)
    const take = (message: Buffer) => {
      if (isResponseTo(query, message)) resolve(message)
    }
    if (socket instanceof UdpSocket) {
      // Connected, so that the kernel drops datagrams of other senders and reports a closed port at once.
      socket.on('connect', () => socket.send(query))
      socket.on('message', take).on('error', fail).connect(body.port, body.address)
    } else if (socket instanceof Socket) {
      socket.on('error', fail)
      void writeFrame(socket, query)
      readFrames(socket, maxTcpLength)
        .next()
        .then(({ value }) => (value ? take(value) : fail()), fail)
    } else fail()
  })
}

/** As in libnetwork's `forwardExtDNS`: another server may do better. NXDOMAIN is final. */
function isUseful(response: Buffer): boolean {
  const code = codeOf(response)
  return code !== rcode.serverFailure && code !== rcode.refused
}
