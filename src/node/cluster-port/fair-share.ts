import type { WebSocket } from 'ws'
import { Budget } from '../../env/budget.js'
import type { Env } from '../../env/env.js'

/** In milliseconds of a manager's time, as `costs.ts` estimates them: a twentieth, and half a second at once. */
const limits = { perSecond: 50, burst: 500 }
const sweepEveryMs = 60_000

/** Returns the cost of a message, in milliseconds. */
export type MessageCost = (data: Buffer, isBinary: boolean) => number

/** Options of `ws` against frames that cost time, but are not messages. No node splits a message. */
export const limitedSocketOptions = { autoPong: false, maxFragments: 4 } as const

/** No node sends WebSocket pings or pongs. */
export function refusePings(socket: WebSocket): void {
  for (const event of ['ping', 'pong']) socket.once(event, () => socket.terminate())
}

/** The part of a manager's time that one node may use. A node that talks without end waits, and nobody else does. */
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

  /** Charges for each message of the socket. While the share is overdrawn, none of its sockets is read. */
  limit(socket: WebSocket, costOf: MessageCost): void {
    this.#sockets.add(socket)
    socket.once('close', () => {
      this.#sockets.delete(socket)
      if (this.#sockets.size > 0) return
      this.#cancelTimer?.()
      this.#cancelTimer = undefined
    })
    socket.on('message', (data: Buffer, isBinary) => {
      this.spend(costOf(data, isBinary))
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
      // Messages that were already read may have cost more.
      if (this.waitMs > 0) this.#pauseIfOverdrawn()
      else for (const socket of this.#sockets) socket.resume()
    })
  }
}

/** The shares of all nodes. They outlive connections, so a node gains nothing from a new one. */
export class FairShares {
  readonly #env: Env
  readonly #shares = new Map<string, FairShare>()
  #sweptMs: number

  constructor(env: Env) {
    this.#env = env
    this.#sweptMs = env.monotonicMs()
  }

  /** @param purpose a node has one share for each, so that its calls cannot delay its heartbeats. */
  of(nodeId: string, purpose: string): FairShare {
    this.#sweep()
    const key = `${nodeId} ${purpose}`
    const share = this.#shares.get(key) ?? new FairShare(this.#env)
    this.#shares.set(key, share)
    return share
  }

  #sweep(): void {
    const nowMs = this.#env.monotonicMs()
    if (nowMs - this.#sweptMs < sweepEveryMs) return
    this.#sweptMs = nowMs
    for (const [key, share] of this.#shares) if (share.isUnused) this.#shares.delete(key)
  }
}
