import { sleep } from '../../../env/env.js'
import { errorText } from '../../../model/errors.js'
import type { VolumeMove } from '../../../model/objects.js'
import type { Loop, LoopFactory } from '../../loop/loop.js'
import type { Commit } from '../../../store/store.js'
import { MoveStep, type MoverContext } from './move-step.js'

const retryDelayMs = 2000

/** Control loop that moves volumes between nodes. A step of a move can take hours, so steps run in the background. */
class VolumeMover implements Loop {
  readonly name = 'volume mover'
  hasWork = false
  readonly #context: MoverContext
  /** The step that is currently running for each volume move, by move ID. */
  readonly #runs = new Map<string, { readonly basis: string; readonly abort: AbortController }>()

  constructor(context: MoverContext) {
    this.#context = context
  }

  start(): void {
    this.hasWork = true
  }

  onCommit({ changes }: Commit): void {
    this.hasWork ||= changes.some(
      ({ table }) => table === 'volumeMoves' || (table === 'nodes' && this.#runs.size > 0),
    )
  }

  tick(): Promise<void> {
    this.hasWork = false
    const { env, store } = this.#context
    for (const [id, { basis, abort }] of this.#runs) {
      const move = store.view.volumeMoves.get(id)
      if (move?.isCleanedUp === false && this.#basisOf(move) === basis) continue
      abort.abort()
      this.#runs.delete(id)
    }
    for (const move of store.view.volumeMoves.list()) {
      if (move.isCleanedUp || this.#runs.has(move.id)) continue
      const { id, volumes, state, error } = move
      env.log.info({ move: id, volumes, state, err: error }, 'volume move: next step')
      const abort = new AbortController()
      this.#runs.set(id, { basis: this.#basisOf(move), abort })
      void this.#runStep(move, abort.signal)
    }
    return Promise.resolve()
  }

  stop(): void {
    for (const { abort } of this.#runs.values()) abort.abort()
  }

  /**
   * Returns a fingerprint of the move's state and the states of its source and target nodes. When it changes, the
   * running step is restarted. Otherwise the step could hang on a connection to a frozen or unplugged node.
   */
  #basisOf({ state, from, to }: VolumeMove): string {
    const { nodes } = this.#context.store.view
    return [state, ...[from, to].map(({ nodeId }) => nodes.get(nodeId)?.status.state)].join()
  }

  /** Runs the current step of a volume move, retrying until it succeeds or `signal` aborts. */
  async #runStep({ id, state }: VolumeMove, signal: AbortSignal): Promise<void> {
    const { env, store } = this.#context
    while (!signal.aborted) {
      const move = store.view.volumeMoves.get(id)
      if (move?.state !== state) return
      try {
        await new MoveStep(this.#context, move, signal).run()
        return
      } catch (error) {
        env.log.debug({ move: id, err: errorText(error) }, 'volume move: step was interrupted')
        await Promise.allSettled([sleep(env, retryDelayMs, signal)])
      }
    }
  }
}

export function volumeMoverLoop(
  obstaclesOn: MoverContext['obstaclesOn'],
  calleeOf: MoverContext['calleeOf'],
): LoopFactory {
  return (env, store) => new VolumeMover({ env, store, obstaclesOn, calleeOf })
}
