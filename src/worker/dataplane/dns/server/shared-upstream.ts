import type { Socket as UdpSocket } from 'node:dgram'
import type { Env } from '../../../../env/env.js'
import { takeDatagrams, type Datagrams } from './datagrams.js'
import { isResponseTo } from './messages.js'

/** The result of a query. `closed` means that the socket failed or was closed, so a retry on another may succeed. */
type Outcome = Buffer | 'timeout' | 'closed'

interface PendingQuery {
  readonly query: Buffer
  readonly deadlineMs: number
  readonly settle: (outcome: Outcome) => void
}

/**
 * A socket to the engine's resolver that all concurrent queries of one container share. Queries keep their original
 * IDs, because the engine forwards those IDs upstream.
 */
export class SharedUpstream {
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
