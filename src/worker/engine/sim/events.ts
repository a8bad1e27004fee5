import type { Env } from '../../../env/env.js'
import type { EngineEvent } from '../types.js'

export type EngineEventListener = (event: EngineEvent) => void

/** The simulated engine's events. Delivers each to current listeners, and buffers the newest for `since` queries. */
export class SimEvents {
  readonly #env: Env
  readonly #limit: number
  readonly #listeners = new Set<EngineEventListener>()
  readonly #recent: EngineEvent[] = []

  /** @param limit how many events are kept; dockerd keeps 256. */
  constructor(env: Env, limit: number) {
    this.#env = env
    this.#limit = limit
  }

  /** False if an event would be neither buffered nor delivered to a listener, so that there is no need to create it. */
  get isHeard(): boolean {
    return this.#limit > 0 || this.#listeners.size > 0
  }

  emit(type: string, action: string, id: string, attributes: Readonly<Record<string, string>>): void {
    if (!this.isHeard) return
    const ms = this.#env.nowMs()
    const event: EngineEvent = {
      Type: type,
      Action: action,
      Actor: { ID: id, Attributes: attributes },
      scope: 'local',
      time: Math.floor(ms / 1000),
      timeNano: Math.floor(ms * 1e6),
    }
    this.#recent.push(event)
    if (this.#recent.length > this.#limit) this.#recent.shift()
    for (const listener of this.#listeners) listener(event)
  }

  recent(): readonly EngineEvent[] {
    return this.#recent
  }

  listen(listener: EngineEventListener): () => void {
    this.#listeners.add(listener)
    return () => this.#listeners.delete(listener)
  }
}
