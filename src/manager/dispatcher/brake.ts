import type { Env } from '../../env/env.js'
import { brakeDelayMs } from '../../model/brake.js'
import type { Store } from '../../store/store.js'

/** The minimum number of nodes that must fail together for rescheduling to be delayed, even in a small cluster. */
const leastNodes = 3

/**
 * Delays rescheduling when many nodes vanish at once. The cause is then probably a network switch, a power outage or
 * the managers themselves, and moving all those tasks would do more harm than waiting.
 */
export class Brake {
  readonly #env: Env
  readonly #store: Pick<Store, 'view' | 'clock'>
  readonly #onRelease: () => void
  /** When each recently lost node vanished, in monotonic time. */
  readonly #vanished = new Map<string, number>()
  #untilMs: number | undefined
  #cancelTimer: () => void = () => undefined

  /** @param onRelease called when rescheduling may resume, so that the lost nodes' tasks can be moved. */
  constructor(env: Env, store: Pick<Store, 'view' | 'clock'>, onRelease: () => void) {
    this.#env = env
    this.#store = store
    this.#onRelease = onRelease
  }

  /**
   * Records a lost node, and starts delaying rescheduling if many nodes were lost at once.
   * @param suspects nodes that are silent but have not timed out yet.
   * @param present number of healthy nodes.
   * @param periodMs the window in which losses count as simultaneous.
   * @returns the cluster time until which the node's tasks are not rescheduled; undefined if there is no delay.
   */
  vanished(
    nodeId: string,
    suspects: readonly string[],
    present: number,
    periodMs: number,
  ): number | undefined {
    const nowMs = this.#env.monotonicMs()
    for (const [id, atMs] of this.#vanished) if (nowMs - atMs > periodMs) this.#vanished.delete(id)
    this.#vanished.set(nodeId, nowMs)
    const gone = new Set([...this.#vanished.keys(), ...suspects]).size
    const delayMs = brakeDelayMs(this.#store.view)
    const isMany = gone >= leastNodes && 3 * gone > gone + present
    if (isMany && this.#untilMs === undefined && delayMs > 0) {
      this.#env.log.error(
        { nodes: gone, of: gone + present, delayMs },
        'many nodes vanished at once; their tasks stay where they are for now',
      )
      this.hold(this.#store.clock.nowMs() + delayMs)
    }
    return this.#untilMs
  }

  /** Records that a lost node has reconnected. */
  returned(nodeId: string): void {
    this.#vanished.delete(nodeId)
  }

  /** Delays rescheduling until `untilMs` (cluster time). Also used to resume a delay that a previous leader started. */
  hold(untilMs: number): void {
    this.#untilMs = Math.max(untilMs, this.#untilMs ?? 0)
    this.#cancelTimer()
    this.#cancelTimer = this.#env.after(this.#untilMs - this.#store.clock.nowMs(), () => {
      this.#untilMs = undefined
      this.#vanished.clear()
      this.#onRelease()
    })
  }

  stop(): void {
    this.#cancelTimer()
  }
}
