import type { Env } from '../../env/env.js'

const windowMs = 8000
const registrationsPerWindow = 8

/** Limits registrations per node: two hosts sharing a certificate would otherwise keep replacing each other's session. */
export class RateLimit {
  readonly #env: Env
  readonly #counts = new Map<string, { startMs: number; count: number }>()

  constructor(env: Env) {
    this.#env = env
  }

  /** Counts a registration. Returns false if the node has exceeded the limit. */
  take(nodeId: string): boolean {
    const nowMs = this.#env.monotonicMs()
    const window = this.#counts.get(nodeId)
    if (window === undefined || nowMs - window.startMs >= windowMs) {
      this.#counts.set(nodeId, { startMs: nowMs, count: 1 })
      return true
    }
    window.count++
    return window.count <= registrationsPerWindow
  }

  forget(nodeId: string): void {
    this.#counts.delete(nodeId)
  }
}
