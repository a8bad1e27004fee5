import type { Env } from '../../../env/env.js'
import { WorkQueue } from '../../../env/work-queue.js'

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
  readonly #waves = new Set<Wave>()
  readonly #held = new Set<string>()
  /** The tasks that may stop. Each drain delay starts once its container gets no new connections. */
  readonly #drained: WorkQueue

  constructor(env: Env, onDrained: (taskId: string) => void) {
    this.#env = env
    this.#drained = new WorkQueue(env, () => {
      for (const taskId of this.#drained.take()) {
        this.#held.delete(taskId)
        onDrained(taskId)
      }
    })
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
    this.#waves.clear()
    this.#drained.stop()
  }

  /**
   * Starts each task's drain delay, after which the task may stop. Called when all nodes have removed the tasks from
   * their load balancers, or when the wait for that times out.
   */
  #unbalanced(wave: Wave): void {
    wave.cancelTimer()
    this.#waves.delete(wave)
    for (const { id, delayMs } of wave.tasks) {
      if (delayMs === 0) this.#drained.add(id)
      else this.#drained.addAfter(id, delayMs)
    }
  }
}
