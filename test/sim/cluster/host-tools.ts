import type { Env } from '../../../src/env/env.js'
import { Alarms, type NamedAlarms } from '../../../src/features/backups/worker/alarms.js'
import type { Freezer } from '../../../src/features/backups/worker/freezer.js'
import type { SimWorld } from '../../../src/worker/engine/sim/world.js'

/** A machine's freezer and its watchdog. Both outlive skepd. */
export class SimulatedHostTools implements Freezer {
  /** The IDs of the paused containers. */
  readonly paused = new Set<string>()
  readonly #engine: SimWorld
  readonly #alarms: Alarms

  constructor(env: Env, engine: SimWorld) {
    this.#engine = engine
    this.#alarms = new Alarms(env, {
      kill: (id) => Promise.resolve(engine.find(id)?.signal('SIGKILL')),
      unpause: async (id) => void (await this.unpause(id)),
    })
  }

  isActive(id: string): Promise<boolean> {
    return Promise.resolve(this.#engine.find(id)?.state === 'running' && !this.paused.has(id))
  }

  pause(id: string): Promise<void> {
    return Promise.resolve(void this.paused.add(id))
  }

  unpause(id: string): Promise<boolean> {
    return Promise.resolve(this.paused.delete(id))
  }

  watchdog(changes: NamedAlarms): Promise<NamedAlarms> {
    return Promise.resolve(this.#alarms.change(changes))
  }

  killWatchdog(): void {
    for (const name of Object.keys(this.#alarms.change({}))) this.#alarms.change({ [name]: null })
  }
}
