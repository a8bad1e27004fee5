import { Socket as UdpSocket } from 'node:dgram'
import { Socket } from 'node:net'
import { inTime } from '../../../../env/deadline.js'
import type { Env } from '../../../../env/env.js'
import { SerialQueue } from '../../../../env/serial-queue.js'
import type { ChannelMessage } from '../channel.js'
import type { DialRequest, DialResponse, DnsTransport } from '../protocol.js'
import { takeDatagrams, type Datagrams } from './datagrams.js'
import {
  getResponseCode,
  errorResponse,
  isResponseTo,
  maxTcpLength,
  rcode,
  type DnsQuery,
} from './messages.js'
import { readFrames, writeFrame } from './tcp-frames.js'

/**
 * Asks the DNS server's privileged helper process for a socket to an upstream DNS server.
 * @throws if there is no such upstream server.
 */
export type DialUpstream = (request: DialRequest) => Promise<ChannelMessage<DialResponse>>

/** Maximum pending queries per container, as in libnetwork's resolver. The limit also breaks forwarding loops. */
const maxPending = 1024
const nextServerAfterMs = 2000
/**
 * How long to wait for the last upstream server in the list. That may be the engine's own resolver, which needs time to
 * try three servers for 4 s each.
 */
const lastServerTimeoutMs = 13_000

/** The result of a query. `closed` means that the socket failed or was closed, so a retry on another may succeed. */
type Outcome = Buffer | 'timeout' | 'closed'

interface PendingQuery {
  readonly query: Buffer
  readonly deadlineMs: number
  readonly settle: (outcome: Outcome) => void
}

/** Forwards one container's queries to its upstream servers, unchanged. Retrying a lost query is left to the client. */
export class DnsForwarder {
  readonly #env: Env
  readonly #sandbox: string
  readonly #dial: DialUpstream
  /**
   * Queues this container's requests for UDP sockets. One privileged helper process opens the sockets for all
   * containers, so sending it one request at a time keeps this container from starving the others.
   */
  readonly #udpDials = new SerialQueue()
  /** An upstream socket that is kept open between queries, because opening one takes much longer than a query. */
  #shared: UdpUpstream | undefined
  /** Incremented when the upstream may have changed, so that older sockets are not reused. Undefined after `close`. */
  #generation: number | undefined = 0
  #pending = 0

  constructor(env: Env, sandbox: string, dial: DialUpstream) {
    this.#env = env
    this.#sandbox = sandbox
    this.#dial = dial
  }

  /** Forwards a query. Calls `reply` once, with the first usable response or with an error response. */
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
    // Reply with SERVFAIL if we cannot get a socket: the container may have no upstream server, or may have exited.
    const askInTurn = () => void this.#askInTurn(transport, message).then(finish, () => finish())
    if (this.#shared?.accepts(message) !== true) {
      askInTurn()
      return
    }
    this.#shared.exchange(message, (outcome) => {
      if (outcome === 'closed') askInTurn()
      else finish(isUseful(outcome) ? outcome : undefined)
    })
  }

  /** Drops the shared socket, so that the upstream is chosen again. Call it when the container's networks change. */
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
      const { body: server, socket } = await (transport === 'udp' ? this.#udpDials.run(dial) : dial())
      const timeoutMs = server.isLast ? lastServerTimeoutMs : nextServerAfterMs
      let outcome: Outcome = 'closed'
      if (socket instanceof Socket) outcome = await askOverTcp(this.#env, socket, message, timeoutMs)
      else if (socket instanceof UdpSocket && (await connectUdp(socket, server))) {
        const upstream = new UdpUpstream(this.#env, socket, timeoutMs)
        outcome = await new Promise((settle) => upstream.exchange(message, settle))
        const isCurrent = generation !== undefined && generation === this.#generation
        if (server.isReusable && isCurrent && !this.#shared?.isOpen) this.#shared = upstream
        else upstream.close()
      }
      if (isUseful(outcome)) return outcome
      if (server.isLast) return undefined
    }
  }
}

/** False for SERVFAIL and REFUSED, after which another server is worth trying. NXDOMAIN is final, as in libnetwork. */
function isUseful(outcome: Outcome): outcome is Buffer {
  const code = Buffer.isBuffer(outcome) ? getResponseCode(outcome) : rcode.serverFailure
  return code !== rcode.serverFailure && code !== rcode.refused
}

/** Sends one query over a connection, and then closes it. */
async function askOverTcp(env: Env, socket: Socket, query: Buffer, timeoutMs: number): Promise<Outcome> {
  socket.on('error', () => socket.destroy())
  void writeFrame(socket, query)
  const first = await inTime(env, timeoutMs, readFrames(socket, maxTcpLength).next()).catch(() => undefined)
  socket.destroy()
  return first?.value && isResponseTo(query, first.value) ? first.value : 'closed'
}

/**
 * Connects a socket, so that the kernel drops datagrams from other senders and reports a closed port at once.
 * @returns false if the server is unreachable. The socket is then closed.
 */
async function connectUdp(socket: UdpSocket, { port, address }: DialResponse): Promise<boolean> {
  const error = await new Promise<Error | void>((resolve) => socket.connect(port, address, resolve))
  if (error) socket.close()
  return !error
}

/**
 * A socket to an upstream server. If that is the engine's resolver, all queries of one container share it. They keep
 * their original IDs, because the engine forwards those IDs upstream.
 */
class UdpUpstream {
  readonly #env: Env
  readonly #socket: Datagrams
  readonly #timeoutMs: number
  /** Pending queries by DNS message ID, oldest first. */
  readonly #pending = new Map<number, PendingQuery>()
  /** Cancels the single timer that handles the timeouts of all queries. */
  #cancelTimer: (() => void) | undefined
  #isOpen = true

  constructor(env: Env, socket: UdpSocket, timeoutMs: number) {
    this.#env = env
    this.#timeoutMs = timeoutMs
    this.#socket = takeDatagrams(socket, {
      message: (message) => this.#receive(message),
      error: () => this.close(),
    })
  }

  get isOpen(): boolean {
    return this.#isOpen
  }

  /** Whether the socket can send this query: it is open, and no pending query has the same ID. */
  accepts(query: Buffer): boolean {
    return this.#isOpen && !this.#pending.has(query.readUInt16BE(0))
  }

  /** Sends a query and calls `settle` once with the outcome. The caller must check `accepts` first. */
  exchange(query: Buffer, settle: (outcome: Outcome) => void): void {
    const deadlineMs = this.#env.monotonicMs() + this.#timeoutMs
    this.#cancelTimer ??= this.#env.after(this.#timeoutMs, () => this.#expire())
    this.#pending.set(query.readUInt16BE(0), { query, deadlineMs, settle })
    this.#socket.send(query)
  }

  close(): void {
    if (!this.#isOpen) return
    this.#isOpen = false
    this.#cancelTimer?.()
    this.#socket.close()
    for (const { settle } of this.#pending.values()) settle('closed')
    this.#pending.clear()
  }

  #receive(message: Buffer): void {
    const id = message.length < 2 ? -1 : message.readUInt16BE(0)
    const pending = this.#pending.get(id)
    if (pending === undefined || !isResponseTo(pending.query, message)) return
    this.#pending.delete(id)
    pending.settle(message)
  }

  #expire(): void {
    this.#cancelTimer = undefined
    const [oldest] = this.#pending.values()
    if (oldest === undefined) return
    const leftMs = oldest.deadlineMs - this.#env.monotonicMs()
    if (leftMs > 0) {
      this.#cancelTimer = this.#env.after(leftMs, () => this.#expire())
      return
    }
    // A query timed out, so close the socket: a stale conntrack entry may be steering its packets to a resolver that no
    // longer exists. The other pending queries retry on a new socket.
    this.#pending.delete(oldest.query.readUInt16BE(0))
    oldest.settle('timeout')
    this.close()
  }
}
