import type { WebSocket } from 'ws'
import { Budget } from '../../env/budget.js'
import type { Env } from '../../env/env.js'
import { getOrInsert } from '../../env/maps.js'

/**
 * Each node may use 5% of a manager's processing time (50 ms per second), in bursts of up to 500 ms. The time is not
 * measured but estimated per message, in `costs.ts`.
 */
const limits = { perSecond: 50, burst: 500 }
const sweepEveryMs = 60_000

/** Estimates how many milliseconds a manager needs to process a message, for charging to the sender's rate limit. */
export type MessageCost = (data: Buffer, isBinary: boolean) => number

/** WebSocket options that limit floods of pings and fragments, which use CPU time but bypass the message rate limit. */
export const limitedSocketOptions = { autoPong: false, maxFragments: 4 } as const

/** Terminates the socket on a ping or pong frame, because real nodes never send them. */
export function refusePings(socket: WebSocket): void {
  for (const event of ['ping', 'pong']) socket.once(event, () => socket.terminate())
}

/**
 * Rate-limits one node's use of a manager's time with a token bucket, so that a flood from it does not delay other
 * nodes.
 */
export class FairShare extends Budget {
  readonly #env: Env
  readonly #sockets = new Set<WebSocket>()
  #cancelTimer: (() => void) | undefined

  constructor(env: Env) {
    super(env, limits)
    this.#env = env
  }

  get isUnused(): boolean {
    return this.#sockets.size === 0 && this.isFull
  }

  /** Charges each message on `socket` to the node's budget. Pauses all sockets of this budget while it is exceeded. */
  limit(socket: WebSocket, estimateCost: MessageCost): void {
    this.#sockets.add(socket)
    socket.once('close', () => {
      this.#sockets.delete(socket)
      if (this.#sockets.size > 0) return
      this.#cancelTimer?.()
      this.#cancelTimer = undefined
    })
    socket.on('message', (data: Buffer, isBinary) => {
      this.spend(estimateCost(data, isBinary))
      this.#pauseIfOverdrawn()
    })
    if (this.#cancelTimer === undefined) this.#pauseIfOverdrawn()
    else socket.pause()
  }

  #pauseIfOverdrawn(): void {
    const { waitMs } = this
    if (waitMs === 0 || this.#cancelTimer !== undefined) return
    for (const socket of this.#sockets) socket.pause()
    this.#cancelTimer = this.#env.after(waitMs, () => {
      this.#cancelTimer = undefined
      // Already buffered messages still arrive during the pause, so the node may be over its rate limit again.
      if (this.waitMs > 0) this.#pauseIfOverdrawn()
      else for (const socket of this.#sockets) socket.resume()
    })
  }
}

/** The rate limits of all nodes. They outlive connections, so a node cannot reset its limit by reconnecting. */
export class FairShares {
  readonly #env: Env
  readonly #shares = new Map<string, FairShare>()
  #sweptMs: number

  constructor(env: Env) {
    this.#env = env
    this.#sweptMs = env.monotonicMs()
  }

  /** Returns a node's rate limiter for one kind of traffic. They are separate so that RPCs cannot delay heartbeats. */
  of(nodeId: string, purpose: string): FairShare {
    this.#sweep()
    return getOrInsert(this.#shares, `${nodeId} ${purpose}`, () => new FairShare(this.#env))
  }

  #sweep(): void {
    const nowMs = this.#env.monotonicMs()
    if (nowMs - this.#sweptMs < sweepEveryMs) return
    this.#sweptMs = nowMs
    for (const [key, share] of this.#shares) if (share.isUnused) this.#shares.delete(key)
  }
}
