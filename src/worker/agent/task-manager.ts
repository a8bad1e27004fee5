import { isDeepStrictEqual } from 'node:util'
import { backoffMs } from '../../env/backoff.js'
import type { Env } from '../../env/env.js'
import { sleep } from '../../env/env.js'
import { TaskError, type AssignedTask, type Controller } from '../executor/interface.js'
import { errorText } from '../../model/errors.js'
import { declaredDataMounts, hasDataMounts } from '../../model/local-volumes.js'
import type { ContainerStatus, TaskStatus } from '../../model/objects.js'
import { TaskState } from '../../model/task-state.js'
import { cutText, maxStatusTextLength } from '../../wire/index.js'
import { ListeningWatch, type ListeningResult } from './listening.js'
import { failedState, isPassing, isSameStep, nextStep, type Step } from './next-step.js'

type Act = Extract<Step, { readonly kind: 'act' }>

/** The worker, as its task managers use it. */
export interface TaskManagerHost {
  /** @throws whatever the executor throws: the task is then refused. */
  controller(task: AssignedTask): Controller
  /** Keeps the status and reports it. `isOnTheWay`: if all goes well, the next one follows soon. */
  onStatus(taskId: string, status: TaskStatus, isOnTheWay: boolean): void
  /** Resolves when all is known that `prepare` and `start` read; rejects with the signal's reason. */
  whenReady(task: AssignedTask, signal: AbortSignal): Promise<void>
}

/** A step that failed for a passing reason is tried again after so long, doubled each time up to the limit. */
const stepBackoff = { firstMs: 1000, maxMs: 30_000 }

/**
 * Steps one task through its life, one step at a time, until it is closed. It never ends by itself: what
 * is desired may change at any time.
 */
export class TaskManager {
  readonly #env: Env
  readonly #host: TaskManagerHost
  #task: AssignedTask
  #status: TaskStatus
  #controller: Controller | undefined
  #isUpdated = false
  /** Its container was started again, beside its successor's. */
  #isRevived = false
  #step: Step = { kind: 'idle' }
  #abort = new AbortController()
  /** Ends the wait for something to do. */
  #wake: () => void = () => undefined
  #retries = 0
  #closed = false
  #watchers: readonly (() => void)[] = []
  readonly #listening: ListeningWatch
  /** An earlier process of skepd made the container, and nobody has looked at its networks since. */
  #isAdopted: boolean
  #running: Promise<void> | undefined

  constructor(env: Env, host: TaskManagerHost, task: AssignedTask, status: TaskStatus) {
    this.#env = env
    this.#host = host
    this.#task = task
    this.#status = status
    this.#isAdopted = status.state >= TaskState.Preparing
    this.#listening = new ListeningWatch(env, (result) => this.#serves(result))
  }

  get task(): AssignedTask {
    return this.#task
  }

  get status(): TaskStatus {
    return this.#status
  }

  /** Resolves when the task is in `state` or past it; rejects with the signal's reason. */
  reached(state: TaskState, signal: AbortSignal): Promise<void> {
    return new Promise((resolve, reject) => {
      const look = () => {
        if (!signal.aborted && this.#status.state < state) return
        this.#watchers = this.#watchers.filter((other) => other !== look)
        signal.removeEventListener('abort', look)
        if (signal.aborted) reject(signal.reason as Error)
        else resolve()
      }
      this.#watchers = [...this.#watchers, look]
      signal.addEventListener('abort', look)
      look()
    })
  }

  start(): void {
    this.#running ??= this.#run()
  }

  /** A newer version of the task. What is desired never goes back. */
  update(task: AssignedTask): void {
    const known = this.#task
    const desiredState =
      task.desiredState < this.#task.desiredState ? this.#task.desiredState : task.desiredState
    this.#task = { ...task, desiredState }
    if (isSameTask(known, this.#task)) return
    this.#isUpdated = true
    // Waiting can be taken up again at any time; all else goes on while it is still what is wanted.
    const isWaiting = this.#step.kind === 'act' && this.#step.action === 'wait'
    if (isWaiting || !isSameStep(this.#step, this.#nextStep()))
      this.#abort.abort(new Error('the task is to do something else'))
    this.#wake()
  }

  /** The container runs, whoever started it. That of a task which ended and must not run is stopped again. */
  containerRuns(): void {
    if (this.#status.state <= TaskState.Running || this.#task.desiredState < TaskState.Shutdown) return
    this.#isRevived = true
    this.#wake()
  }

  /** Stops stepping. The container stays as it is. */
  async close(): Promise<void> {
    this.#closed = true
    this.#listening.stop()
    this.#abort.abort(new Error('the agent gives the task up'))
    this.#wake()
    await this.#running
    await this.#controller?.close()
  }

  /** Stops stepping and removes all that the task left on the node. */
  async remove(signal: AbortSignal): Promise<void> {
    this.#closed = true
    this.#listening.stop()
    this.#abort.abort(new Error('the task is to be removed'))
    this.#wake()
    await this.#running
    await this.resolve()?.remove(signal)
    await this.#controller?.close()
  }

  #nextStep(): Step {
    return nextStep(this.#status.state, this.#task.desiredState)
  }

  async #run(): Promise<void> {
    while (!this.#closed) {
      try {
        await this.#once()
      } catch (error) {
        // Nothing of a task may end its stepping for good.
        this.#env.log.error(
          { task: this.#task.id, err: errorText(error) },
          'a step of the task failed unexpectedly',
        )
        await this.#backOff()
      }
    }
  }

  async #once(): Promise<void> {
    // To make one takes longer than many a step.
    if (this.#abort.signal.aborted) this.#abort = new AbortController()
    this.#step = this.#nextStep()
    if (this.#isUpdated) {
      this.#isUpdated = false
      await this.#controller?.update(this.#task)
    } else if (this.#isRevived) {
      this.#env.log.info({ task: this.#task.id }, 'someone started the container of an old task; stopping it')
      await this.resolve()?.shutdown(this.#abort.signal)
      this.#isRevived = false
    } else if (this.#step.kind === 'idle') {
      await new Promise<void>((resolve) => {
        this.#wake = resolve
      })
    } else if (this.resolve() === undefined) {
      // Refused, which was noted: there is nothing to do.
    } else if (this.#step.kind === 'enter') {
      await this.#reach(this.#step)
    } else {
      await this.#act(this.#step)
    }
  }

  /** The task's controller, or undefined when the executor refuses the task, which is then noted. */
  resolve(): Controller | undefined {
    if (this.#controller !== undefined) return this.#controller
    try {
      this.#controller = this.#host.controller(this.#task)
    } catch (error) {
      if (this.#status.state <= TaskState.Running) {
        const state = failedState(this.#status.state)
        this.#amend({ state, message: 'resolving controller failed', err: errorText(error) })
      }
    }
    return this.#controller
  }

  async #act(step: Act): Promise<void> {
    const { signal } = this.#abort
    try {
      // After a restart of the agent nobody watches yet.
      const mayListenLater = this.#status.serving === false || this.#status.portless === true
      if (step.action === 'wait' && mayListenLater) this.#awaitListening()
      if (step.action === 'wait' && this.#isAdopted) this.#noteIsolation()
      if (step.action === 'prepare' || step.action === 'start') await this.#host.whenReady(this.#task, signal)
      if (this.#lacksLocalMounts(step)) await this.#noteLocalMounts(signal)
      await this.resolve()?.[step.action](signal)
    } catch (error) {
      // Given up for another step, which comes to its own end.
      if (signal.aborted) return
      if (error instanceof TaskError && error.temporary) await this.#retryLater(error)
      else await this.#fail(error)
      return
    }
    this.#retries = 0
    await this.#reach(step)
  }

  /** Without a promise while there is no container: by far the most steps of a new task. */
  #reach({ state, message }: Pick<Act, 'state' | 'message'>): Promise<void> | undefined {
    if (state >= TaskState.Starting) return this.#enter(state, message)
    this.#note({ state, message })
    return undefined
  }

  /** Notes the new state, with what is known of the container. */
  async #enter(state: TaskState, message: string): Promise<void> {
    const isRunning = state === TaskState.Running
    if (isRunning) this.#awaitListening()
    const container = await this.#container()
    const ports = isRunning ? await this.#ports() : undefined
    this.#note({
      state,
      message,
      ...(container === undefined ? {} : { container }),
      ...(ports === undefined ? {} : { ports }),
      ...(isRunning && this.#listening.isWaiting ? { serving: false } : {}),
    })
  }

  /** A task that already runs lacks them if an earlier build started it. */
  #lacksLocalMounts({ action }: Act): boolean {
    const mayWrite = action === 'start' || action === 'wait'
    return mayWrite && this.#status.localMounts === undefined && hasDataMounts(this.#task)
  }

  /** Tells the managers which mounts tie the task's slot to this node. */
  async #noteLocalMounts(signal: AbortSignal): Promise<void> {
    const found = await this.#controller?.localMounts?.(signal).catch((error: unknown) => {
      signal.throwIfAborted()
      this.#env.log.warn(
        { task: this.#task.id, err: errorText(error) },
        'cannot inspect the mounts; counting them as local',
      )
    })
    const localMounts = found ?? declaredDataMounts(this.#task.spec).map(({ index }) => index)
    this.#amend({ localMounts }, this.#status.timestampMs)
  }

  /** Only containers in networks get connections from other nodes. */
  #awaitListening(): void {
    const isInNetwork = this.#task.networks.some(({ addresses }) => addresses.length > 0)
    if (isInNetwork && this.#controller !== undefined) this.#listening.start(this.#controller)
    else this.#serves('listening')
  }

  /** Tells managers of a container that started before this node had a data path. */
  #noteIsolation(): void {
    this.#isAdopted = false
    if (this.#status.isolated === true || this.resolve()?.isIsolated?.() !== true) return
    this.#amend({ isolated: true }, this.#status.timestampMs)
  }

  /** Reports that the container can get connections. The status keeps its time, from which updates count. */
  #serves(result: ListeningResult): void {
    const { serving, portless = false, timestampMs, ...status } = this.#status
    const isPortless = result === 'portless'
    if (status.state !== TaskState.Running || (serving === undefined && portless === isPortless)) return
    this.#note({ ...status, ...(isPortless && { portless: true }) }, timestampMs)
  }

  async #fail(error: unknown): Promise<void> {
    const known = this.#status.state < TaskState.Starting ? undefined : await this.#container()
    const exitCode = error instanceof TaskError ? error.exitCode : undefined
    const container = known === undefined || exitCode === undefined ? known : { ...known, exitCode }
    this.#note({
      state: failedState(this.#status.state),
      message: this.#status.message,
      err: errorText(error),
      ...(container === undefined ? {} : { container }),
    })
  }

  async #retryLater(error: TaskError): Promise<void> {
    const text = errorText(error)
    this.#env.log.debug({ task: this.#task.id, err: text }, 'a step of the task failed; retrying later')
    if (this.#status.err !== text) this.#amend({ err: text })
    await this.#backOff()
  }

  async #backOff(): Promise<void> {
    const delayMs = backoffMs(stepBackoff, ++this.#retries)
    const jitterMs = this.#env.randomInt(Math.ceil(delayMs / 4))
    await sleep(this.#env, delayMs + jitterMs, this.#abort.signal).catch(() => undefined)
  }

  async #container(): Promise<ContainerStatus | undefined> {
    try {
      return (await this.#controller?.containerStatus()) ?? this.#status.container
    } catch (error) {
      this.#env.log.warn({ task: this.#task.id, err: errorText(error) }, 'cannot inspect the container')
      return this.#status.container
    }
  }

  async #ports(): Promise<TaskStatus['ports']> {
    try {
      const ports = await this.#controller?.portStatus()
      return ports?.length === 0 ? undefined : ports
    } catch (error) {
      this.#env.log.warn({ task: this.#task.id, err: errorText(error) }, 'cannot inspect the ports')
      return undefined
    }
  }

  /** The present status with some changes. */
  #amend(changes: Partial<TaskStatus>, timestampMs?: number): void {
    const { timestampMs: _known, ...status } = this.#status
    this.#note({ ...status, ...changes }, timestampMs)
  }

  #note(status: Omit<TaskStatus, 'timestampMs'>, timestampMs = this.#env.nowMs()): void {
    if (status.state > TaskState.Running) this.#listening.stop()
    this.#status = {
      timestampMs,
      ...(this.#status.isolated === true && { isolated: true }),
      ...(this.#status.localMounts !== undefined && { localMounts: this.#status.localMounts }),
      ...status,
      message: cutText(status.message, maxStatusTextLength),
      ...(status.err === undefined ? {} : { err: cutText(status.err, maxStatusTextLength) }),
    }
    const isOnTheWay = status.err === undefined && isPassing(status.state, this.#task.desiredState)
    this.#host.onStatus(this.#task.id, this.#status, isOnTheWay)
    for (const look of this.#watchers) look()
  }
}

/** Whether nothing changed that a controller could want to know. */
function isSameTask(a: AssignedTask, b: AssignedTask): boolean {
  const { status: _statusA, version: _versionA, ...partsA } = a
  const { status: _statusB, version: _versionB, ...partsB } = b
  return isDeepStrictEqual(partsA, partsB)
}
