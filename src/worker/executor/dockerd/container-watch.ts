import type { ContainerInspect } from '../../engine/responses.js'
import type { Env } from '../../../env/env.js'
import { errorText } from '../../../model/errors.js'
import { TaskError } from '../interface.js'
import { exitError } from '../task-errors.js'
import type { EngineApi } from './api.js'
import type { ContainerEvents, ContainerListener } from './container-events.js'
import { hasEnded, isInBetween } from './container-states.js'
import { isDestroyed, isUnavailable } from './engine-errors.js'
import type { HealthRunner } from './health-runner.js'

/** Events should report every change. This covers the ones that were lost. */
const lookAgainMs = 60_000
/** dockerd drops events only if many come at once. While it sends none, so many looks in a row are left out. */
const maxSkippedLooks = 9
const engineRetryMs = 500
const inBetweenMs = 1000

interface WatchHost {
  readonly env: Env
  readonly api: { readonly engine: Pick<EngineApi['engine'], 'kind'> }
  readonly events: Pick<ContainerEvents, 'listen' | 'received'>
  readonly health: Pick<HealthRunner, 'watch'>
}

/** Watches one container until a condition holds. */
export class ContainerWatch {
  readonly #host: WatchHost
  readonly #inspect: (signal: AbortSignal) => Promise<ContainerInspect>
  /** The container had not ended at the last look, and the engine has answered ever since. */
  #isInSight = false

  /** @param inspect the container as it is now. Throws a `TaskError` when it is gone. */
  constructor(host: WatchHost, inspect: (signal: AbortSignal) => Promise<ContainerInspect>) {
    this.#host = host
    this.#inspect = inspect
  }

  /** True if the container ended while the engine or this daemon was away. */
  get hasMissedEnd(): boolean {
    return !this.#isInSight
  }

  /** Call this after starting the container, which may end before the first look. */
  noteStart(): void {
    this.#isInSight = true
  }

  /**
   * Looks at the container until `done` holds, sitting out an engine that cannot be reached.
   * @param id of the container. If it is known, the first look can count, too.
   * @throws {TaskError} when it is gone.
   */
  async until(
    signal: AbortSignal,
    done: (container: ContainerInspect) => boolean,
    id?: string,
  ): Promise<ContainerInspect> {
    let changed = true
    let wake = (): void => undefined
    let diedWith: number | undefined
    const onChange: ContainerListener = (exitCode) => {
      diedWith = exitCode ?? diedWith
      changed = true
      wake()
    }
    // Listen first, then look: what happens in between is seen.
    let off = id === undefined ? undefined : this.#listen(id, onChange)
    try {
      for (;;) {
        signal.throwIfAborted()
        changed = false
        let waitMs = lookAgainMs
        const { received } = this.#host.events
        try {
          const container = await this.#inspect(signal)
          if (!hasEnded(container)) this.#isInSight = true
          if (isInBetween(container.State.Status)) waitMs = inBetweenMs
          if (done(container)) return container
          if (off === undefined) {
            off = this.#listen(container.Id, onChange)
            continue
          }
        } catch (error) {
          // Removed faster than one can look: its end was seen all the same.
          if (isDestroyed(error) && diedWith !== undefined) throw exitError(diedWith) ?? error
          if (signal.aborted || error instanceof TaskError) throw error
          if (!isUnavailable(error)) throw new TaskError(errorText(error), { cause: error })
          this.#isInSight = false
          waitMs = engineRetryMs
        }
        if (changed && waitMs !== engineRetryMs) continue
        const maySkip = waitMs === lookAgainMs && this.#host.api.engine.kind === 'docker'
        for (let skipped = 0; skipped <= (maySkip ? maxSkippedLooks : 0); skipped++) {
          await this.#pause(waitMs, signal, (resolve) => {
            wake = resolve
          })
          if (changed || this.#host.events.received !== received) break
        }
      }
    } finally {
      off?.()
    }
  }

  /** Tells `listener` that the container may have changed; sees to its health check where the engine does not. */
  #listen(id: string, listener: ContainerListener): () => void {
    const { api, events, health } = this.#host
    const offs = [events.listen(id, listener)]
    if (api.engine.kind === 'podman') offs.push(health.watch(id, () => listener()))
    return () => {
      for (const off of offs) off()
    }
  }

  /** Resolves after `ms`, or when the function that `onWake` gets is called. Rejects on abort. */
  #pause(ms: number, signal: AbortSignal, onWake: (wake: () => void) => void): Promise<void> {
    return new Promise((resolve, reject) => {
      const finish = (settle: () => void) => {
        cancel()
        signal.removeEventListener('abort', onAbort)
        settle()
      }
      const onAbort = () => finish(() => reject(signal.reason as Error))
      const cancel = this.#host.env.after(ms, () => finish(resolve))
      signal.addEventListener('abort', onAbort, { once: true })
      onWake(() => finish(resolve))
    })
  }
}
