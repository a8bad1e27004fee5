import type { Socket as UdpSocket } from 'node:dgram'
import type { Env } from '../../../../env/env.js'
import { takeDatagrams, type Datagrams } from './datagrams.js'
import { isResponseTo } from './messages.js'

/** `closed`: the socket has failed or was closed, so another socket may still get a response. */
type Outcome = Buffer | 'timeout' | 'closed'

interface PendingQuery {
  readonly query: Buffer
  readonly deadlineMs: number
  readonly settle: (outcome: Outcome) => void
}

/**
 * A connected socket to the engine's resolver that carries all queries of one container at once. Queries keep their IDs,
 * because the engine passes those on.
 */
export class SharedUpstream {
  readonly #env: Env
  readonly #socket: Datagrams
  readonly #timeoutMs: number
  /** By ID, oldest first. */
  readonly #pending = new Map<number, PendingQuery>()
  /** One timer serves all queries. */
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

  /** Whether the response to this query could be told from all others. */
  takes(query: Buffer): boolean {
    return this.#isOpen && !this.#pending.has(query.readUInt16BE(0))
  }

  /** Only for a query that it `takes`. Calls `settle` once. */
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
    // Conntrack may send this socket's packets to a resolver that is gone, so the other queries get a new socket.
    this.#pending.delete(oldest.query.readUInt16BE(0))
    oldest.settle('timeout')
    this.close()
  }
}
