import { Condition } from '../../../env/condition.js'
import type { ContainerInspect } from '../../../client/responses.js'
import type { Env } from '../../../env/env.js'
import { errorText } from '../../../model/errors.js'
import { TaskError } from '../interface.js'
import { exitError, DestroyedError } from '../task-errors.js'
import type { EngineApi } from '../../engine/api.js'
import type { ContainerEvents, ContainerListener } from './container-events.js'
import { hasEnded, isHealthUnknown, isTransitionalStatus } from './container-states.js'
import { isUnavailable } from './engine-errors.js'
import type { HealthRunner } from './health-runner.js'

/** How often to inspect the container without an event, in case an event was lost. */
const pollIntervalMs = 60_000
/** Up to this many consecutive polls of a container are skipped while dockerd cannot have dropped an event. */
const maxSkippedPolls = 9
/**
 * dockerd drops an event only if 1,024 others are queued for this client, and it still delivers the queued ones. So if
 * fewer than this many events have arrived, none was dropped. Behaviour: moby daemon/events/events.go, bufferSize.
 */
const losslessEvents = 512
const engineRetryMs = 500
/** The polling interval while the container is in a transitional state, whose end may cause no event. */
const transitionalPollMs = 1000

interface WatchHost {
  readonly env: Env
  readonly api: { readonly engine: Pick<EngineApi['engine'], 'kind'> }
  readonly events: Pick<ContainerEvents, 'listen' | 'received' | 'breaks'>
  readonly health: Pick<HealthRunner, 'watch'>
}

/** Watches one container until a condition holds. */
export class ContainerWatch {
  readonly #host: WatchHost
  readonly #inspect: (signal: AbortSignal) => Promise<ContainerInspect>
  /** The value of `ContainerEvents.breaks` when the container was last known to run. */
  #ranAtBreaks: number | undefined
  #sawEnd = false

  /** @param inspect returns the container's current state, and throws a `TaskError` if the container is gone. */
  constructor(host: WatchHost, inspect: (signal: AbortSignal) => Promise<ContainerInspect>) {
    this.#host = host
    this.#inspect = inspect
  }

  /**
   * True if the container was seen running and then exited, with no break in the event stream in between. That proves
   * that a shutdown of dockerd did not cause the exit, because dockerd closes its API before it stops containers. A
   * successful request would not prove it, because systemd holds requests until the next dockerd has started.
   */
  get sawEnd(): boolean {
    return this.#sawEnd
  }

  get ranAtBreaks(): number | undefined {
    return this.#ranAtBreaks
  }

  /** Call this after starting the container, which may exit before the first inspection. */
  noteStart(): void {
    this.#ranAtBreaks = this.#host.events.breaks
  }

  /**
   * Inspects the container after each event until `done` returns true. Keeps waiting while the engine is unreachable.
   * @param id the container's ID, if known. It saves one inspection.
   * @throws {TaskError} if the container is gone.
   */
  async until(
    signal: AbortSignal,
    done: (container: ContainerInspect) => boolean,
    id?: string,
  ): Promise<ContainerInspect> {
    let changed = true
    const change = new Condition()
    let diedWith: number | undefined
    const onChange: ContainerListener = (exitCode) => {
      diedWith = exitCode ?? diedWith
      changed = true
      change.notify()
    }
    // Subscribe before inspecting, so that no change in between is missed.
    let off = id === undefined ? undefined : this.#listen(id, onChange)
    try {
      for (;;) {
        signal.throwIfAborted()
        changed = false
        let waitMs = pollIntervalMs
        const { received, breaks } = this.#host.events
        try {
          const container = await this.#inspect(signal)
          if (!hasEnded(container)) this.#ranAtBreaks = breaks
          else this.#sawEnd ||= this.#ranAtBreaks === this.#host.events.breaks
          if (isTransitionalStatus(container.State.Status) || isHealthUnknown(container))
            waitMs = transitionalPollMs
          if (done(container)) return container
          if (off === undefined) {
            off = this.#listen(container.Id, onChange)
            continue
          }
        } catch (error) {
          // The container was removed before we could inspect it. Report the exit code from its `die` event.
          if (error instanceof DestroyedError && diedWith !== undefined) throw exitError(diedWith) ?? error
          if (signal.aborted || error instanceof TaskError) throw error
          if (!isUnavailable(error)) throw new TaskError(errorText(error), { cause: error })
          waitMs = engineRetryMs
        }
        if (changed && waitMs !== engineRetryMs) continue
        const maySkip = waitMs === pollIntervalMs && this.#host.api.engine.kind === 'docker'
        for (let skipped = 0; skipped <= (maySkip ? maxSkippedPolls : 0); skipped++) {
          await change.next(this.#host.env, waitMs, signal)
          if (changed || this.#host.events.received - received >= losslessEvents) break
        }
      }
    } finally {
      off?.()
    }
  }

  /** Calls `listener` whenever the container may have changed. On Podman, also ensures that its health check runs. */
  #listen(id: string, listener: ContainerListener): () => void {
    const { api, events, health } = this.#host
    const offs = [events.listen(id, listener)]
    if (api.engine.kind === 'podman') offs.push(health.watch(id, () => listener()))
    return () => {
      for (const off of offs) off()
    }
  }
}
