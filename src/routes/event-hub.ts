import type { Env } from '../env/env.js'
import type { EventListener, EventQuery } from '../manager/events/event-log.js'
import type { SwarmEvent } from '../manager/events/event.js'
import type { EventSource, SwarmBackend } from './backend.js'

/** How often to check whether this node has become a manager, while there are listeners. */
const attachPeriodMs = 500

/** Delivers cluster events to listeners. Listeners stay subscribed when this node is promoted or demoted. */
export class EventHub {
  readonly #env: Env
  readonly #swarm: SwarmBackend
  readonly #listeners = new Set<EventListener>()
  #source: EventSource | undefined
  #unlisten: (() => void) | undefined
  #cancelTimer: (() => void) | undefined

  constructor(env: Env, swarm: SwarmBackend) {
    this.#env = env
    this.#swarm = swarm
  }

  /** See `EventLog.range`. Returns undefined if this node is not a manager. */
  past(query: EventQuery): AsyncIterable<readonly SwarmEvent[]> | undefined {
    this.attach()
    return this.#source?.range(query)
  }

  /** Calls `listener` for every future event. Returns a function that unsubscribes. */
  listen(listener: EventListener): () => void {
    this.#listeners.add(listener)
    this.#poll()
    return () => {
      this.#listeners.delete(listener)
      if (this.#listeners.size === 0) this.close()
    }
  }

  close(): void {
    this.#cancelTimer?.()
    this.#cancelTimer = undefined
    this.#unlisten?.()
    this.#unlisten = undefined
    this.#source = undefined
    this.#listeners.clear()
  }

  /** Subscribes to the current local manager, if any. Call it whenever the node's role may have changed. */
  attach(): void {
    const source = this.#swarm.localManager()?.events
    if (source === this.#source) return
    this.#unlisten?.()
    this.#source = source
    this.#unlisten = source?.listen((event) => {
      for (const listener of this.#listeners) listener(event)
    })
  }

  #poll(): void {
    this.attach()
    this.#cancelTimer ??= this.#env.after(attachPeriodMs, () => {
      this.#cancelTimer = undefined
      if (this.#listeners.size > 0) this.#poll()
    })
  }
}
