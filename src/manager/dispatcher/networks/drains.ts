import type { Env } from '../../../env/env.js'

/**
 * How long nodes get to remove a container from their load balancing. A busy node needs seconds, and connections are
 * lost if the container stops earlier.
 */
const acknowledgeMs = 5000

/** A batch of containers that one store commit told to stop. Their connections are drained together. */
interface Wave {
  readonly revision: number
  readonly tasks: readonly DrainingTask[]
  /** Nodes that may still open connections to these containers. */
  readonly waitsFor: Set<string>
  readonly cancelTimer: () => void
}

export interface DrainingTask {
  readonly id: string
  /** How long the container keeps running after all nodes have stopped sending it new connections. */
  readonly delayMs: number
}

/** Delays stopping containers, up to a timeout, while other nodes still open connections to them. */
export class Drains {
  readonly #env: Env
  readonly #onDrained: (taskId: string) => void
  readonly #waves = new Set<Wave>()
  readonly #held = new Set<string>()
  /** Cancel functions for the drain delay timers. Each timer starts once its container gets no new connections. */
  readonly #delays = new Set<() => void>()

  constructor(env: Env, onDrained: (taskId: string) => void) {
    this.#env = env
    this.#onDrained = onDrained
  }

  holds(taskId: string): boolean {
    return this.#held.has(taskId)
  }

  /**
   * Starts draining the connections of `tasks`.
   * @param waitsFor the nodes that must first acknowledge `revision` of the network state, which removes these tasks
   * from load balancing.
   */
  begin(revision: number, tasks: readonly DrainingTask[], waitsFor: ReadonlySet<string>): void {
    for (const { id } of tasks) this.#held.add(id)
    const wave: Wave = {
      revision,
      tasks,
      waitsFor: new Set(waitsFor),
      cancelTimer: this.#env.after(acknowledgeMs, () => {
        this.#env.log.warn(
          { nodes: [...wave.waitsFor], tasks: tasks.map(({ id }) => id) },
          'nodes may still send connections to stopping containers; stopping these containers anyway',
        )
        this.#unbalanced(wave)
      }),
    }
    this.#waves.add(wave)
    if (wave.waitsFor.size === 0) this.#unbalanced(wave)
  }

  acknowledged(nodeId: string, revision: number): void {
    for (const wave of this.#waves) {
      if (wave.revision > revision || !wave.waitsFor.delete(nodeId)) continue
      if (wave.waitsFor.size === 0) this.#unbalanced(wave)
    }
  }

  /** Stops waiting for a node that is down. */
  lost(nodeId: string): void {
    this.acknowledged(nodeId, Infinity)
  }

  stop(): void {
    for (const { cancelTimer } of this.#waves) cancelTimer()
    for (const cancel of this.#delays) cancel()
    this.#waves.clear()
    this.#delays.clear()
  }

  /**
   * Starts each task's drain delay, after which the task may stop. Called when all nodes have removed the tasks from
   * their load balancers, or when the wait for that times out.
   */
  #unbalanced(wave: Wave): void {
    wave.cancelTimer()
    this.#waves.delete(wave)
    for (const { id, delayMs } of wave.tasks) {
      if (delayMs === 0) this.#release(id)
      else this.#releaseLater(id, delayMs)
    }
  }

  #releaseLater(taskId: string, delayMs: number): void {
    const cancel = this.#env.after(delayMs, () => {
      this.#delays.delete(cancel)
      this.#release(taskId)
    })
    this.#delays.add(cancel)
  }

  #release(taskId: string): void {
    this.#held.delete(taskId)
    this.#onDrained(taskId)
  }
}
