// The watchdog is a small process beside skepd that enforces deadlines even if skepd dies. Each deadline is an "alarm":
// it unpauses the containers that a backup has paused, or kills those whose failover lease has expired.

import Type from 'typebox'
import type { Env } from '../../../env/env.js'
import { Shape } from '../../../model/validation/shape.js'
import type { Spec } from '../../../model/spec/index.js'

const AlarmSchema = Type.Object({
  action: Type.Enum(['kill', 'unpause']),
  containerIds: Type.Array(Type.String({ pattern: '^[0-9a-f]{64}$' })),
  /** Monotonic time. */
  atMs: Type.Number(),
})
export type Alarm = Spec<typeof AlarmSchema>

/** Alarms by name. In a change request, null removes the alarm with that name. */
export const alarmsShape = new Shape(Type.Record(Type.String(), Type.Union([AlarmSchema, Type.Null()])))
export type NamedAlarms = Readonly<Record<string, Alarm | null>>

/**
 * Changes the alarms of this node's watchdog.
 * @returns all alarms that the watchdog has now. It has none after a reboot.
 */
export type Watchdog = (changes: NamedAlarms) => Promise<NamedAlarms>

export const watchdogSocket = 'watchdog.sock'
const repeatMs = 1000

type Actions = Readonly<Record<Alarm['action'], (containerId: string) => Promise<void>>>

/** The watchdog's timers. */
export class Alarms {
  readonly #env: Pick<Env, 'after' | 'monotonicMs'>
  readonly #actions: Actions
  readonly #alarms = new Map<string, { readonly alarm: Alarm; readonly cancel: () => void }>()

  constructor(env: Pick<Env, 'after' | 'monotonicMs'>, actions: Actions) {
    this.#env = env
    this.#actions = actions
  }

  get size(): number {
    return this.#alarms.size
  }

  /** See `Watchdog`. */
  change(changes: NamedAlarms): NamedAlarms {
    for (const [name, alarm] of Object.entries(changes)) {
      this.#alarms.get(name)?.cancel()
      if (alarm === null) this.#alarms.delete(name)
      else this.#schedule(name, alarm, Math.max(0, alarm.atMs - this.#env.monotonicMs()))
    }
    return Object.fromEntries(Array.from(this.#alarms, ([name, { alarm }]) => [name, alarm]))
  }

  #schedule(name: string, alarm: Alarm, delayMs: number): void {
    this.#alarms.set(name, { alarm, cancel: this.#env.after(delayMs, () => void this.#ring(name, alarm)) })
  }

  async #ring(name: string, alarm: Alarm): Promise<void> {
    const results = await Promise.allSettled(alarm.containerIds.map((id) => this.#actions[alarm.action](id)))
    if (this.#alarms.get(name)?.alarm !== alarm) return
    // The kill is repeated, because the engine may just be starting the container.
    if (alarm.action === 'kill' || results.some(({ status }) => status === 'rejected'))
      this.#schedule(name, alarm, repeatMs)
    else this.#alarms.delete(name)
  }
}
