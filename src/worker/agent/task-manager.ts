import { isDeepStrictEqual } from 'node:util'
import { backoffMs } from '../../env/backoff.js'
import { Condition } from '../../env/condition.js'
import { type Env, sleep } from '../../env/env.js'
import type { ErrorBoundary } from '../../env/error-boundary.js'
import { fieldGroup } from '../../model/field-group.js'
import { TaskError, type AssignedTask, type Controller } from '../executor/interface.js'
import { errorText } from '../../model/errors.js'
import { anonymousName } from '../../model/volumes/local-volumes.js'
import type { ContainerStatus, TaskReport } from '../../model/objects.js'
import { isInteractive } from '../../model/services/one-off.js'
import { receivesTraffic, hasKeptVolume, isDesired } from '../../model/tasks/task-predicates.js'
import type { TaskFailure } from '../../model/tasks/task-failure.js'
import { TaskState } from '../../model/tasks/task-state.js'
import { cutText, maxStatusTextLength } from '../../wire/index.js'
import { failedState, isTransientState, isSameStep, planNextStep, type Step } from './next-step.js'
import type { HookContext, TaskHook } from './task-hooks/hook.js'
import { createTaskHooks, type HookHost, type TaskHooks } from './task-hooks/index.js'

type Act = Extract<Step, { readonly kind: 'act' }>

/** The fields of a task's status that no hook owns. */
type OwnStatus = Pick<TaskReport, 'state' | 'message' | 'err' | 'failure' | 'container' | 'ports'>

/** The functions that a task manager needs from the worker. */
export interface TaskManagerHost extends HookHost {
  /** Handles the unexpected errors of steps, by task ID. It retries a step by calling `TaskManager.resume`. */
  readonly errors?: ErrorBoundary
  /**
   * Creates the task's controller.
   * @throws any error of the executor. The task is then rejected.
   */
  controller(task: AssignedTask): Controller
  /** Stores and reports the task's status. `isTransient` means that another status normally follows shortly. */
  onStatus(taskId: string, status: TaskReport, isTransient: boolean): void
  /**
   * Resolves when the task's dependencies are available to `prepare` and `start`. Rejects if the signal aborts.
   * @throws {TaskError} a temporary one if a cluster volume cannot be mounted, or the task runs an HTTP proxy that has
   * no routes yet.
   */
  whenReady(task: AssignedTask, signal: AbortSignal): Promise<void>
}

/** Delay before a step is retried after a temporary failure. It doubles each time, up to the limit. */
const stepBackoff = { firstMs: 1000, maxMs: 30_000 }

/**
 * Drives one task through its states, one step at a time. It runs until it is closed, because the desired state can
 * change at any time. `planNextStep` chooses each step, and the executor's `Controller` carries it out on the
 * container. All other concerns are `hooks`. In comments, "the managers" are the swarm's manager nodes, not instances of this class.
 */
export class TaskManager {
  readonly hooks: TaskHooks
  readonly #allHooks: readonly TaskHook[]
  readonly #env: Env
  readonly #host: TaskManagerHost
  #task: AssignedTask
  #ownStatus: OwnStatus
  /** The last reported status: the own fields, merged with those of the hooks. */
  #status: TaskReport
  #controller: Controller | undefined
  #isUpdated = false
  /** Set if the node has stopped the task by itself. */
  #stopError: TaskError | undefined
  /** How often the container was started from outside, as by `docker restart`, and has not been stopped since. */
  #revivals = 0
  /** False until the secrets and configs of the ended task are deleted. */
  #areFilesRemoved = false
  #step: Step = { kind: 'idle' }
  #abort = new AbortController()
  /** Wakes the `#run` loop when it is waiting for something to do. */
  #wake: () => void = () => undefined
  #retries = 0
  #closed = false
  readonly #statusChange = new Condition()
  #running: Promise<void> | undefined

  constructor(env: Env, host: TaskManagerHost, task: AssignedTask, status: TaskReport) {
    this.#env = env
    this.#host = host
    this.#task = task
    this.#status = status
    const { state, message, err, failure, container, ports } = status
    this.#ownStatus = { state, message, ...fieldGroup({ err, failure, container, ports }) }
    this.hooks = createTaskHooks(this.#createHookContext(), host, status)
    this.#allHooks = Object.values<TaskHook>({ ...this.hooks })
  }

  #createHookContext(): HookContext {
    return {
      env: this.#env,
      task: () => this.#task,
      status: () => this.#status,
      controller: () => this.resolve(),
      existingController: () => this.#controller,
      inspectContainer: () => this.#inspectContainer(),
      isClosed: () => this.#closed,
      refresh: () => this.#record(this.#ownStatus, this.#status.timestampMs),
      setError: (err) => {
        const { err: _known, ...status } = this.#ownStatus
        this.#record({ ...status, ...fieldGroup({ err }) }, this.#status.timestampMs)
      },
      proceed: () => {
        const { err: _err, failure: _failure, ...status } = this.#ownStatus
        this.#record(status)
      },
      interruptWatch: () => {
        if (watchesContainer(this.#step))
          this.#abort.abort(new Error('a client stops or starts the container'))
      },
    }
  }

  get task(): AssignedTask {
    return this.#task
  }

  get status(): TaskReport {
    return this.#status
  }

  /** Resolves when the task is in `state` or past it; rejects with the signal's reason. */
  async reached(state: TaskState, signal: AbortSignal): Promise<void> {
    await this.#statusChange.until(() => this.#status.state >= state, signal)
    signal.throwIfAborted()
  }

  start(): void {
    this.#running ??= this.#run()
  }

  /** Repeats a step that has failed unexpectedly. */
  resume(): void {
    this.#wake()
  }

  /** Accepts a newer version of the task. The desired state never moves backwards. */
  update(task: AssignedTask): void {
    const known = this.#task
    const desiredState =
      task.desiredState < this.#task.desiredState ? this.#task.desiredState : task.desiredState
    this.#task = { ...task, desiredState }
    if (isSameTask(known, this.#task)) return
    this.#isUpdated = true
    // Always abort a `wait` step, because it can safely restart. Abort other steps only if the update affects them.
    const isWaiting = this.#step.kind === 'act' && this.#step.action === 'wait'
    const waitedForVolumes =
      this.#status.state < TaskState.Running && !isDeepStrictEqual(known.clusterVolumes, task.clusterVolumes)
    if (isWaiting || waitedForVolumes || !isSameStep(this.#step, this.#nextStep()))
      this.#abort.abort(new Error('the task is to do something else'))
    this.#wake()
    for (const hook of this.#allHooks) hook.onUpdate?.()
  }

  /** Stops the task without an order from the managers. It ends as failed, so that they replace it. */
  stop(reason: string, failure?: TaskFailure): void {
    if (isDesired(this.#task)) this.#stopError = new TaskError(reason, { failure })
    this.update({ ...this.#task, desiredState: TaskState.Shutdown })
  }

  /**
   * Call this when the engine reports the task's container as running. A user may have restarted it, so it is stopped
   * again once the task has ended and its desired state is SHUTDOWN. The start is also noted while the task is still
   * RUNNING, because `docker restart` can start the container before the agent has recorded the task's end.
   */
  containerRuns(): void {
    if (this.#status.state < TaskState.Running) return
    if (this.#status.state > TaskState.Running)
      this.#env.log.info({ task: this.#task.id }, 'someone started the container of a task that has ended')
    this.#revivals++
    // After `docker restart`, the container has a new network namespace. It lacks the port redirects that the check of
    // listening ports has installed, so run that check again.
    if (this.#controller !== undefined && receivesTraffic(this.#task)) {
      this.hooks.listening.suspend()
      this.hooks.listening.recheck()
    }
    this.#wake()
  }

  /** Stops managing the task and leaves its container as it is. */
  async close(): Promise<void> {
    await this.#halt('the agent gives the task up')
    await this.#controller?.close()
  }

  /**
   * Stops managing the task and removes its container and other resources from the node.
   * @param keepsVolumes spares its anonymous volumes, even if the managers have not asked for that.
   */
  async remove(signal: AbortSignal, keepsVolumes = false): Promise<void> {
    await this.#halt('the task is to be removed')
    // Podman deletes an anonymous volume even with a container that has mounted it by name.
    const hasAdopted = this.#task.spec.ContainerSpec?.Mounts?.some(({ Source = '' }) =>
      anonymousName.test(Source),
    )
    await this.resolve()?.remove(signal, keepsVolumes || hasKeptVolume(this.#task) || hasAdopted)
    await this.#controller?.close()
  }

  async #halt(reason: string): Promise<void> {
    this.#closed = true
    for (const hook of this.#allHooks) hook.close?.()
    this.#abort.abort(new Error(reason))
    this.#wake()
    await this.#running
  }

  #nextStep(): Step {
    return planNextStep(this.#status.state, this.#task.desiredState)
  }

  async #run(): Promise<void> {
    while (!this.#closed) {
      try {
        await this.#runStep()
      } catch (error) {
        // An error must not end the loop, or the task would be stuck.
        const { errors } = this.#host
        if (errors === undefined || isOrdinaryFailure(error) || this.#abort.signal.aborted) {
          this.#env.log.error({ task: this.#task.id, err: error }, 'a step of the task failed unexpectedly')
          await this.#backOff()
        } else {
          errors.fail(this.#task.id, error)
          await this.#waitForWake()
        }
      }
    }
  }

  #waitForWake(): Promise<void> {
    return new Promise((resolve) => (this.#wake = resolve))
  }

  async #runStep(): Promise<void> {
    // Reuses the `AbortController` until it is aborted, because creating one costs more than many of the steps do.
    if (this.#abort.signal.aborted) this.#abort = new AbortController()
    this.#step = this.#nextStep()
    const hasEnded = this.#status.state > TaskState.Running
    if (this.#isUpdated) {
      this.#isUpdated = false
      await this.#controller?.update(this.#task)
    } else if (hasEnded && this.#revivals > 0 && this.#task.desiredState >= TaskState.Shutdown) {
      const revivals = this.#revivals
      await this.resolve()?.shutdown(this.#abort.signal)
      this.#revivals -= revivals
    } else if (hasEnded && !this.#areFilesRemoved) {
      await this.resolve()?.removeFiles?.()
      this.#areFilesRemoved = true
    } else if (this.#step.kind === 'idle') {
      await this.#waitForWake()
    } else if (this.resolve() === undefined) {
      // The executor rejected the task, and `resolve` has already recorded that.
    } else if (this.#step.kind === 'enter') {
      await this.#reach(this.#step)
    } else {
      await this.#act(this.#step)
    }
  }

  /** Returns the task's controller. If the executor rejects the task, records the failure and returns undefined. */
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
      const { clientStop } = this.hooks
      if (clientStop.isStopped && watchesContainer(step)) return await clientStop.untilStarted(signal)
      if (step.action === 'prepare' || step.action === 'start') await this.#host.whenReady(this.#task, signal)
      for (const hook of this.#allHooks) await hook.beforeStep?.(step.action, signal)
      const controller = this.resolve()
      // If the previous task still held the cluster volumes during `prepare`, that step created no container. Repeat
      // it.
      if (step.action === 'start' && this.#task.assignment?.volumes !== undefined)
        await controller?.prepare(signal)
      try {
        await this.#callController(controller, step, signal)
      } finally {
        for (const hook of this.#allHooks) hook.afterStep?.()
      }
    } catch (error) {
      // The step was aborted in favour of another one, which will set the status.
      if (signal.aborted) return
      if (error instanceof TaskError && error.temporary) await this.#retryLater(error)
      else await this.#fail(error)
      return
    }
    this.#retries = 0
    if (step.action === 'shutdown' && this.#stopError !== undefined) await this.#fail(this.#stopError)
    else await this.#reach(step)
  }

  #callController(
    controller: Controller | undefined,
    { action }: Act,
    signal: AbortSignal,
  ): Promise<void> | undefined {
    if (action === 'wait')
      return controller?.wait(signal, (isPaused) => {
        for (const hook of this.#allHooks) hook.onContainer?.(isPaused)
      })
    if (action === 'shutdown') return controller?.shutdown(signal)
    if (action === 'prepare')
      return controller?.prepare(signal, (message) => this.#record({ state: this.#status.state, message }))
    return controller?.start(
      signal,
      (container) => this.#amend({ container }),
      (message) => this.#amend({ message }),
    )
  }

  /** Records the new state. From STARTING on, that includes the container's status and ports. */
  async #reach({ state, message }: Pick<Act, 'state' | 'message'>): Promise<void> {
    if (state < TaskState.Starting) return this.#enter({ state, message })
    const container = await this.#inspectContainer()
    const ports = state === TaskState.Running ? await this.#inspectPorts() : undefined
    const hookError = state === TaskState.Shutdown ? this.#controller?.preStopError : undefined
    await this.#enter({
      state,
      message,
      ...(hookError && { err: hookError.message, failure: 'hook' }),
      ...fieldGroup({ container, ports }),
    })
  }

  async #fail(error: unknown): Promise<void> {
    const known = this.#status.state < TaskState.Starting ? undefined : await this.#inspectContainer()
    const { exitCode, failure } = error instanceof TaskError ? error : {}
    const container = known === undefined || exitCode === undefined ? known : { ...known, exitCode }
    const { state, message } = this.#status
    const status = {
      state: failedState(state),
      message,
      err: errorText(error),
      ...fieldGroup({ failure, container }),
    }
    await this.#enter(status, true)
  }

  /** Reports a new state, once the hooks have prepared their fields for it. */
  async #enter(status: OwnStatus, hasFailed = false): Promise<void> {
    for (const hook of this.#allHooks) await hook.beforeState?.(status.state, hasFailed)
    this.#record(status)
  }

  async #retryLater(error: TaskError): Promise<void> {
    const text = errorText(error)
    this.#env.log.debug({ task: this.#task.id, err: text }, 'a step of the task failed; retrying later')
    if (this.#status.err !== text) {
      this.hooks.data.noteError(error)
      this.#amend({ err: text, ...(error.failure && { failure: error.failure }) })
    }
    await this.#backOff()
  }

  async #backOff(): Promise<void> {
    const delayMs = backoffMs(stepBackoff, ++this.#retries)
    const jitterMs = this.#env.randomInt(Math.ceil(delayMs / 4))
    await sleep(this.#env, delayMs + jitterMs, this.#abort.signal).catch(() => undefined)
  }

  async #inspectContainer(): Promise<ContainerStatus | undefined> {
    try {
      return (await this.#controller?.containerStatus()) ?? this.#status.container
    } catch (error) {
      this.#env.log.warn({ task: this.#task.id, err: error }, 'cannot inspect the container')
      return this.#status.container
    }
  }

  async #inspectPorts(): Promise<TaskReport['ports']> {
    try {
      const ports = await this.#controller?.portStatus()
      return ports?.length === 0 ? undefined : ports
    } catch (error) {
      this.#env.log.warn({ task: this.#task.id, err: error }, 'cannot inspect the ports')
      return undefined
    }
  }

  #amend(changes: Partial<OwnStatus>): void {
    this.#record({ ...this.#ownStatus, ...changes })
  }

  /** Replaces the own fields of the task's status, and reports them together with those of the hooks. */
  #record(own: OwnStatus, timestampMs = this.#env.nowMs()): void {
    const { state, message, err } = own
    this.#ownStatus = own
    let status: TaskReport = {
      timestampMs,
      ...own,
      message: cutText(message, maxStatusTextLength),
      ...(err !== undefined && { err: cutText(err, maxStatusTextLength) }),
    }
    for (const hook of this.#allHooks) status = { ...status, ...hook.report?.(state) }
    this.#status = status
    // A status with data markers (see `DataChecker`) is never transient, because transient ones are not stored. A
    // restarted agent would otherwise check the data again, which the task has changed by then.
    const isTransient =
      status.err === undefined &&
      status.data?.markers === undefined &&
      !isAwaited(this.#task, status) &&
      isTransientState(state, this.#task.desiredState)
    this.#host.onStatus(this.#task.id, status, isTransient)
    this.#statusChange.notify()
    for (const hook of this.#allHooks) hook.onStatus?.()
  }
}

/** Whether the task ends if its container exits during this step. */
function watchesContainer(step: Step): boolean {
  return step.kind === 'act' && (step.action === 'start' || step.action === 'wait')
}

/**
 * Whether a status before RUNNING must be reported at once. `skep run` waits for the container in order to attach, and
 * a Compose service with `depends_on` may wait for the container's start.
 */
function isAwaited(task: AssignedTask, { container }: Pick<TaskReport, 'container'>): boolean {
  if (container === undefined) return false
  return isInteractive(task) || (task.origin?.fromCompose === true && container.startedAtMs !== undefined)
}

/** Whether an error comes from the engine, the host or the task, not a bug. Engine and system errors have a `code`. */
export function isOrdinaryFailure(error: unknown): boolean {
  return error instanceof TaskError || (error instanceof Error && 'code' in error)
}

/** Whether two tasks are equal in every field that matters to a controller. */
function isSameTask(a: AssignedTask, b: AssignedTask): boolean {
  const { status: _statusA, version: _versionA, ...partsA } = a
  const { status: _statusB, version: _versionB, ...partsB } = b
  return isDeepStrictEqual(partsA, partsB)
}
