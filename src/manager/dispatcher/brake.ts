import type { Env } from '../../env/env.js'
import { brakeDelayMs } from '../../model/brake.js'
import type { Store } from '../../store/store.js'

/** Rescheduling is delayed only if at least this many nodes are lost at once, however small the cluster is. */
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

  /** @param onRelease called when the delay ends and the tasks may move. */
  constructor(env: Env, store: Pick<Store, 'view' | 'clock'>, onRelease: () => void) {
    this.#env = env
    this.#store = store
    this.#onRelease = onRelease
  }

  /**
   * Records a lost node, and engages the brake if many were lost at once.
   * @param suspects nodes that are silent but have not timed out yet.
   * @param present number of healthy nodes.
   * @param periodMs the window in which losses count as simultaneous.
   * @returns the cluster time until which the node's tasks stay in place; undefined if they may move now.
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

  /** Keeps tasks in place until `untilMs` (cluster time). Also resumes a delay that a previous leader started. */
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
