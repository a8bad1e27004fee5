import { Condition } from '../../../env/condition.js'
import type { Env } from '../../../env/env.js'
import { asError } from '../../../env/as-error.js'
import { errorText, SwarmError } from '../../../model/errors.js'
import type { SimBehaviour } from '../sim-labels.js'
import type { ContainerCreateBody, EndpointSettings, HealthStatus } from '../types.js'
import type { SimEvents } from './events.js'
import type { SimPorts } from './ports.js'

export type SimContainerState = 'created' | 'running' | 'exited' | 'removed'

/** The parts of the simulated engine that a container uses. */
export interface ContainerHost {
  readonly env: Env
  readonly events: SimEvents
  readonly ports: SimPorts
  nextPid(): number
  started(container: SimContainer): void
  stopped(container: SimContainer): void
}

/** Settings of a container. Kept small, because a process may hold a hundred thousand containers. */
export interface SimContainerSpec {
  readonly id: string
  /** The container's name, without Docker's leading slash. */
  readonly name: string
  /** The image as the client wrote it, such as `nginx:latest`. */
  readonly image: string
  readonly imageId: string
  readonly labels: Readonly<Record<string, string>>
  readonly behaviour: SimBehaviour
  readonly hasHealthcheck: boolean
  readonly stopSignal: string
  /** Seconds between the stop signal and SIGKILL. Defaults to `defaultStopTimeoutSeconds`. */
  readonly stopTimeout: number | undefined
  readonly autoRemove: boolean
  /** The ports to publish. A `port` of 0 means any free host port. */
  readonly ports: readonly { readonly target: number; readonly protocol: string; readonly port: number }[]
  /** Names of the volumes that the container mounts. */
  readonly volumes: readonly string[]
  /** Names of the networks that the container is connected to. */
  readonly networks: readonly string[]
  /** Returns the full create request, which is built on demand to save memory. */
  readonly body: () => ContainerCreateBody
}

export interface SimulatedPort {
  readonly target: number
  readonly protocol: string
  readonly published: number
}

/** State of a container that must survive a restart of the daemon. */
export interface SavedContainer {
  readonly id: string
  readonly name: string
  readonly volumes: readonly string[]
  readonly createdAtMs: number
  readonly state: SimContainerState
  readonly runs: readonly { readonly startMs: number; readonly endMs?: number }[]
  readonly pid: number
  readonly exitCode: number
  readonly error: string
  readonly ports: readonly SimulatedPort[]
}

const defaultStopTimeoutSeconds = 10
/** How many of a container's most recent runs (start to exit) are saved. The logs of older runs are lost. */
const savedRuns = 10

/** A simulated container. It goes through the same states as a Docker container, driven by timers. */
export class SimContainer {
  spec: SimContainerSpec
  readonly createdAtMs: number
  /** The start and end time of each run, oldest first. The current run has no end time. */
  readonly runs: { startMs: number; endMs?: number }[] = []
  state: SimContainerState = 'created'
  pid = 0
  exitCode = 0
  /** The error message of the last start, if it failed. */
  error = ''
  health: HealthStatus = 'none'
  publishedPorts: readonly SimulatedPort[] = []
  /** Notified after each change of state or health. */
  readonly change = new Condition()
  readonly #host: ContainerHost
  #timers: (() => void)[] = []
  #starting: { promise: Promise<void>; cancel: () => void } | undefined

  /**
   * @param saved the state from before a daemon restart. If the container was running, it acts as if it never stopped.
   */
  constructor(host: ContainerHost, spec: SimContainerSpec, saved?: SavedContainer) {
    this.#host = host
    this.spec = spec
    this.createdAtMs = saved?.createdAtMs ?? host.env.nowMs()
    if (saved !== undefined) this.#restore(saved)
  }

  /** Emits the `create` event. */
  announce(): void {
    this.#emit('create')
  }

  /** Replaces the container's endpoints, which are keyed by network name. */
  setEndpoints(EndpointsConfig: Readonly<Record<string, EndpointSettings>>): void {
    const body = { ...this.spec.body(), NetworkingConfig: { EndpointsConfig } }
    this.spec = { ...this.spec, networks: Object.keys(EndpointsConfig), body: () => body }
    this.#emit('update')
  }

  save(): SavedContainer {
    const { id, name, volumes } = this.spec
    const { createdAtMs, state, pid, exitCode, error, publishedPorts: ports } = this
    const runs = this.runs.slice(-savedRuns).map((run) => ({ ...run }))
    return { id, name, volumes, createdAtMs, state, runs, pid, exitCode, error, ports }
  }

  #restore(saved: SavedContainer): void {
    this.state = saved.state
    this.runs.push(...saved.runs.map((run) => ({ ...run })))
    this.pid = saved.pid
    this.exitCode = saved.exitCode
    this.error = saved.error
    if (saved.state !== 'running') {
      this.health = this.spec.hasHealthcheck && saved.runs.length > 0 ? 'unhealthy' : 'none'
      return
    }
    for (const { protocol, published } of saved.ports) this.#host.ports.take(protocol, published)
    this.publishedPorts = saved.ports
    this.health = this.spec.hasHealthcheck ? 'starting' : 'none'
    this.#schedule(Math.max(0, this.#host.env.nowMs() - (this.startedAtMs ?? 0)))
  }

  /** Schedules the exit and the health changes of a container that has already run for `elapsedMs`. */
  #schedule(elapsedMs: number): void {
    const { exit, health } = this.spec.behaviour
    if (exit !== undefined) this.#after(Math.max(0, exit.afterMs - elapsedMs), () => this.#exited(exit.code))
    if (!this.spec.hasHealthcheck) return
    for (const { status, afterMs } of health) {
      if (afterMs < elapsedMs) this.health = status
      else this.#after(afterMs - elapsedMs, () => this.#becomes(status))
    }
  }

  #becomes(status: HealthStatus): void {
    this.health = status
    this.#emit(`health_status: ${status}`)
    this.change.notify()
  }

  get id(): string {
    return this.spec.id
  }

  get startedAtMs(): number | undefined {
    return this.runs.at(-1)?.startMs
  }

  get finishedAtMs(): number | undefined {
    return this.runs.at(-1)?.endMs
  }

  /**
   * Starts the container, unless it is running. If a start is already in progress, waits for that one.
   * @throws {SwarmError} Unknown if the `skep.sim.start` label asks for a failure; Internal if a port is taken.
   */
  start(): Promise<void> {
    if (this.state === 'running') return Promise.resolve()
    this.#starting ??= this.#beginStart()
    return this.#starting.promise
  }

  #beginStart(): { promise: Promise<void>; cancel: () => void } {
    const { start } = this.spec.behaviour
    let cancel = (): void => undefined
    const promise = new Promise<void>((resolve, reject) => {
      const stopTimer = this.#host.env.after(start === 'fail' ? 0 : start.delayMs, () => {
        this.#starting = undefined
        try {
          if (start === 'fail') {
            throw new SwarmError(
              'Unknown',
              'the label skep.sim.start says that this container fails to start',
            )
          }
          this.#run()
          resolve()
        } catch (error) {
          this.error = errorText(error)
          this.exitCode = 128
          this.change.notify()
          reject(asError(error))
        }
      })
      cancel = () => {
        stopTimer()
        this.#starting = undefined
        reject(new SwarmError('Unknown', `container ${this.id} was stopped while it started`))
      }
    })
    // Avoid an unhandled rejection. Callers still see the failure, and `error` records it.
    promise.catch(() => undefined)
    return { promise, cancel }
  }

  #run(): void {
    const { env, ports } = this.#host
    const published: SimulatedPort[] = []
    try {
      for (const { target, protocol, port } of this.spec.ports) {
        published.push({ target, protocol, published: ports.take(protocol, port) })
      }
    } catch (error) {
      for (const port of published) ports.release(port.protocol, port.published)
      throw error
    }
    this.publishedPorts = published
    this.state = 'running'
    this.pid = this.#host.nextPid()
    this.exitCode = 0
    this.error = ''
    this.health = this.spec.hasHealthcheck ? 'starting' : 'none'
    this.runs.push({ startMs: env.nowMs() })
    this.#schedule(0)
    this.#emit('start')
    this.#host.started(this)
    this.change.notify()
  }

  /** Sends the stop signal, then SIGKILL after `timeoutSeconds` (-1: never). Resolves when the container has exited. */
  async stop(timeoutSeconds = this.spec.stopTimeout ?? defaultStopTimeoutSeconds): Promise<void> {
    if (this.#starting !== undefined) {
      this.#starting.cancel()
      this.state = 'exited'
      this.exitCode = 137
      this.#stopped()
      return
    }
    if (this.state !== 'running') return
    const ended = this.change.until(() => this.state !== 'running')
    // Set the timer first, so that it is cancelled if the signal ends the container at once.
    if (timeoutSeconds >= 0) this.#after(timeoutSeconds * 1000, () => this.signal('SIGKILL'))
    this.signal(this.spec.stopSignal)
    await ended
    this.#emit('stop')
  }

  /**
   * SIGKILL ends the container at once. A stop signal ends it after the delay in its `skep.sim.stop` label. Other
   * signals are ignored.
   */
  signal(signal: string): void {
    if (this.state !== 'running') return
    this.#emit('kill', { signal })
    if (signal === 'SIGKILL') this.#exited(137)
    else if (
      signal === this.spec.stopSignal ||
      signal === 'SIGTERM' ||
      signal === 'SIGINT' ||
      signal === 'SIGQUIT'
    ) {
      const { stopMs } = this.spec.behaviour
      if (stopMs === 0) this.#exited(0)
      else this.#after(stopMs, () => this.#exited(0))
    }
  }

  /** Marks the container as removed: kills it if it is running, and notifies listeners. */
  removed(): void {
    this.#starting?.cancel()
    if (this.state === 'running') this.#exited(137)
    this.state = 'removed'
    this.#emit('destroy')
    this.change.notify()
  }

  #exited(code: number): void {
    if (this.state !== 'running') return
    for (const cancel of this.#timers) cancel()
    this.#timers = []
    for (const port of this.publishedPorts) this.#host.ports.release(port.protocol, port.published)
    this.publishedPorts = []
    const run = this.runs.at(-1)
    if (run !== undefined) run.endMs = this.#host.env.nowMs()
    this.state = 'exited'
    this.pid = 0
    this.exitCode = code
    if (this.health === 'starting') this.health = 'unhealthy'
    this.#emit('die', { exitCode: String(code) })
    this.#stopped()
  }

  #stopped(): void {
    this.change.notify()
    this.#host.stopped(this)
  }

  #after(delayMs: number, fn: () => void): void {
    this.#timers.push(this.#host.env.after(delayMs, fn))
  }

  #emit(action: string, details: Readonly<Record<string, string>> = {}): void {
    const { events } = this.#host
    const { labels, image, name } = this.spec
    if (events.isHeard) events.emit('container', action, this.id, { ...labels, image, name, ...details })
  }
}
