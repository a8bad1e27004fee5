import { backoffMs } from '../../../env/backoff.js'
import type { ReceivedEvent } from '../../../client/responses.js'
import { sleep, type Env } from '../../../env/env.js'
import { deleteFrom, getOrInsert } from '../../../env/maps.js'
import type { ListFilters } from '../../../model/filters.js'
import { taskIdLabel } from '../container-config.js'
import type { EngineApi } from '../../engine/api.js'

const reconnectBackoff = { firstMs: 100, maxMs: 5000 }

/**
 * The dockerd events that can change a container's state. Skep subscribes only to these, because each health check
 * causes three other events, which would keep skepd busy on a host with many containers.
 */
const stateChanges = [
  'start',
  'restart',
  'kill',
  'oom',
  'die',
  'stop',
  'pause',
  'unpause',
  'health_status',
  'rename',
  'destroy',
]

/** @param diedWith the exit code, if the event reports that the container exited. */
export type ContainerListener = (diedWith?: number) => void

/**
 * Shares one stream of engine events among all tasks of the node. An event only prompts a listener to inspect its
 * container, so lost, duplicate or stale events do no harm.
 */
export class ContainerEvents {
  readonly #env: Env
  readonly #api: EngineApi
  readonly #listeners = new Map<string, Set<ContainerListener>>()
  readonly #onRunning = new Set<(taskId: string) => void>()
  /** For each container, whether it has got a signal since its start, or has exited without one. */
  readonly #ends = new Map<string, 'signal' | 'exit'>()
  readonly #closed = new AbortController()
  #running = false
  #received = 0
  #breaks = 0

  constructor(env: Env, api: EngineApi) {
    this.#env = env
    this.#api = api
  }

  /** The number of events received so far, for all containers. */
  get received(): number {
    return this.#received
  }

  /**
   * How often the event stream has ended, or failed to open. If the count is unchanged, the engine has not restarted.
   */
  get breaks(): number {
    return this.#breaks
  }

  /** Whether the engine has sent a signal to the container since its start, as it does for `docker stop`. */
  wasSignalled(containerId: string): boolean {
    return this.#ends.get(containerId) === 'signal'
  }

  /**
   * Whether dockerd has reported the container's exit without a signal before it. Always false on Podman, whose events
   * are not in a reliable order.
   */
  endedByItself(containerId: string): boolean {
    return this.#api.engine.kind === 'docker' && this.#ends.get(containerId) === 'exit'
  }

  /** Calls `listener` after each event of the container, and whenever events may have been missed. */
  listen(containerId: string, listener: ContainerListener): () => void {
    getOrInsert(this.#listeners, containerId, () => new Set()).add(listener)
    this.#start()
    return () => deleteFrom(this.#listeners, containerId, listener)
  }

  /** Calls the container's listeners, as if an event had arrived. */
  notify(containerId: string, diedWith?: number): void {
    for (const listener of this.#listeners.get(containerId) ?? []) listener(diedWith)
  }

  /** See `Executor.onRunning`. */
  onRunning(listener: (taskId: string) => void): () => void {
    this.#onRunning.add(listener)
    this.#start()
    return () => this.#onRunning.delete(listener)
  }

  close(): void {
    this.#closed.abort(new Error('the executor is closed'))
  }

  #start(): void {
    if (this.#running || this.#closed.signal.aborted) return
    this.#running = true
    this.#run().catch((error: unknown) => {
      this.#running = false
      if (!this.#closed.signal.aborted) {
        this.#env.log.error({ err: error }, 'stopped following the events of the engine')
      }
    })
  }

  async #run(): Promise<void> {
    const { signal } = this.#closed
    let failures = 0
    for (;;) {
      try {
        // Ping first, because the filters depend on the kind of engine, which is unknown until it has responded.
        await this.#api.ping(signal)
        const events = await this.#api.events(this.#filters(), signal)
        failures = 0
        // The stream is now open. Catch up on the changes that happened while it was not.
        this.#notifyAll()
        for (const { State, Labels } of await this.#api.listContainers({ label: [taskIdLabel] }))
          if (State === 'running') this.#notifyRunning(Labels)
        for await (const event of events) this.#onEvent(event)
      } catch (error) {
        if (signal.aborted) throw error
        this.#env.log.debug({ err: error }, 'lost the event stream of the engine; reconnecting')
      }
      this.#breaks++
      this.#notifyAll()
      await sleep(this.#env, backoffMs(reconnectBackoff, ++failures), signal)
    }
  }

  /**
   * Returns the filters for `GET /events`. Podman has other names for the actions, so there all actions are requested.
   */
  #filters(): ListFilters {
    if (this.#api.engine.kind === 'docker') return { type: ['container'], event: stateChanges }
    return { type: ['container'] }
  }

  #onEvent({ id, Action, Actor }: ReceivedEvent): void {
    this.#received++
    const containerId = Actor?.ID ?? id ?? ''
    if (Action === 'kill' || Action === 'stop') this.#ends.set(containerId, 'signal')
    if (Action === 'die' && !this.#ends.has(containerId)) this.#ends.set(containerId, 'exit')
    if (Action === 'start' || Action === 'destroy' || Action === 'remove') this.#ends.delete(containerId)
    const exitCode = Number(Actor?.Attributes?.['exitCode'])
    if (Action === 'start') this.#notifyRunning(Actor?.Attributes)
    const diedWith = Action === 'die' && Number.isInteger(exitCode) ? exitCode : undefined
    this.notify(containerId, diedWith)
  }

  #notifyRunning(labels: Readonly<Record<string, string>> | null | undefined): void {
    const taskId = labels?.[taskIdLabel]
    if (taskId !== undefined) for (const listener of this.#onRunning) listener(taskId)
  }

  #notifyAll(): void {
    for (const listeners of this.#listeners.values()) for (const listener of listeners) listener()
  }
}
