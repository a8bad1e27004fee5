import { isDeepStrictEqual } from 'node:util'
import { abortable } from '../../env/abortable.js'
import { backoffMs } from '../../env/backoff.js'
import { Condition } from '../../env/condition.js'
import { type Env, sleep } from '../../env/env.js'
import type { ErrorBoundary } from '../../env/error-boundary.js'
import { fieldGroup } from '../../model/field-group.js'
import { TaskError, type AssignedTask, type Controller } from '../executor/interface.js'
import { measurable, type Counters, type Meter } from '../executor/meter.js'
import { errorText } from '../../model/errors.js'
import { anonymousName } from '../../model/volumes/local-volumes.js'
import type { ContainerStatus, PortWait, TaskReport } from '../../model/objects.js'
import { isInteractive } from '../../model/services/one-off.js'
import {
  receivesTraffic,
  hasKeptVolume,
  isDesired,
  isServing,
  getPortFault,
} from '../../model/tasks/task-predicates.js'
import type { TaskFailure } from '../../model/tasks/task-failure.js'
import { TaskState } from '../../model/tasks/task-state.js'
import { cutText, maxStatusTextLength } from '../../wire/index.js'
import { DataError, type DataChecker } from '../data/checker.js'
import { HealthTimer } from './task-hooks/health-timer.js'
import { ListeningWatch } from './task-hooks/listening-watch.js'
import { failedState, isTransientState, isSameStep, planNextStep, type Step } from './next-step.js'

type Act = Extract<Step, { readonly kind: 'act' }>

/** Lets a feature delay the start or shutdown of tasks with volumes or bind mounts, for example during a backup. */
export interface TaskGate {
  /** Resolves when the task may take this step. Rejects if the signal aborts. */
  pass(task: AssignedTask, step: 'start' | 'shutdown', signal: AbortSignal): Promise<void>
  /** Whether the feature has paused the task's container. Such a pause is not reported as a problem. */
  hasPaused(task: AssignedTask): boolean
}

/** The functions that a task manager needs from the worker. */
export interface TaskManagerHost {
  /** Handles the unexpected errors of steps, by task ID. It retries a step by calling `TaskManager.resume`. */
  readonly errors?: ErrorBoundary
  readonly gate?: TaskGate | undefined
  readonly meter?: Meter
  /**
   * Creates the task's controller.
   * @throws any error of the executor. The task is then rejected.
   */
  controller(task: AssignedTask): Controller
  /** Returns a checker for the task's local data, if it has any. */
  createDataChecker?(task: AssignedTask): DataChecker | undefined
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

/** How long a task of an interactive `skep run` waits for that client to attach, before it fails. */
const attachTimeoutMs = 60_000

const pausedText = "the container is paused: run 'docker unpause' on its node"
const stoppedText = "the container was stopped through the API, and waits for 'docker start'"

/**
 * Drives one task through its states, one step at a time. It runs until it is closed, because the desired state can
 * change at any time. `planNextStep` chooses each step, and the executor's `Controller` carries it out on the
 * container. In comments, "the managers" are the swarm's manager nodes, not instances of this class.
 */
export class TaskManager {
  readonly #env: Env
  readonly #host: TaskManagerHost
  #task: AssignedTask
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
  #lastMemoryBytes: number | undefined
  #isPaused = false
  /** True once the current `wait` step has seen the container run. The engine's events end that step. */
  #isSeenRunning = false
  /** True while a client keeps the container stopped, without ending the task. See `keepStopped`. */
  #isStopped: boolean
  /** Settles when the engine has responded to all calls of `keepStopped`. */
  #stopRequests: Promise<unknown> = Promise.resolve()
  #closed = false
  readonly #statusChange = new Condition()
  #isAttached = false
  readonly #attachment = new Condition()
  readonly #listening: ListeningWatch
  readonly #health: HealthTimer
  #data: DataChecker | undefined
  /** True if the container predates this skepd process, and `#reportIsolation` has not yet checked its networking. */
  #isAdopted: boolean
  #running: Promise<void> | undefined

  constructor(env: Env, host: TaskManagerHost, task: AssignedTask, status: TaskReport) {
    this.#env = env
    this.#host = host
    this.#task = task
    this.#status = status
    this.#isAdopted = status.state >= TaskState.Preparing
    this.#isStopped = status.isStopped === true
    this.#listening = new ListeningWatch(env, (portWait) => this.#reportServing(portWait))
    this.#health = new HealthTimer(env, {
      isRunning: async () => {
        const container = await this.#controller?.containerStatus().catch(() => undefined)
        return hasProcess(container)
      },
      onHealthy: () => this.#amend({ isHealthy: true }, this.#status.timestampMs),
    })
  }

  get task(): AssignedTask {
    return this.#task
  }

  get status(): TaskReport {
    return this.#status
  }

  get isPaused(): boolean {
    return this.#isPaused
  }

  /**
   * The memory that the container used just before its shutdown. The task's replacement will probably need as much.
   * Measured only for tasks that `skep deploy` created from a Compose file.
   */
  get lastMemoryBytes(): number | undefined {
    return this.#lastMemoryBytes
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

  /** Reports a running container as isolated if it has lost an interface, so that the managers replace it. */
  checkInterfaces(): void {
    if (this.#status.state !== TaskState.Running || this.#status.isolated === true) return
    if (this.#controller?.hasLostInterface?.() !== true) return
    this.#env.log.warn({ task: this.#task.id }, 'the container has lost a network interface; reporting it')
    this.#amend({ isolated: true }, this.#status.timestampMs)
  }

  /**
   * Checks again whether a running container accepts connections. If that check times out, the status gets a
   * `portWait`.
   */
  recheckListening(): void {
    if (this.#status.state === TaskState.Running && !this.#closed) this.#awaitListening()
  }

  /**
   * For a task that runs an HTTP proxy: makes the proxy load its newest routes. Then reports which access rules
   * (passwords and allow lists, called protections) the proxy has loaded.
   */
  async reloadProxy(signal: AbortSignal): Promise<void> {
    const proxy = this.resolve()?.proxy
    await proxy?.reload(signal)
    const { state, timestampMs } = this.#status
    const protections = this.#status.proxy?.protections
    const isKnown = isDeepStrictEqual(proxy?.protections ?? protections, protections)
    if (state === TaskState.Running && !this.#closed && !isKnown) this.#amend({}, timestampMs)
  }

  /**
   * Reports whether a running HTTP proxy is frozen, which means that it neither responds nor uses CPU time. A frozen
   * proxy gets connections only if no other proxy can take them.
   */
  reportFrozen(isFrozen: boolean): void {
    const { state, timestampMs, proxy: { frozen = false } = {} } = this.#status
    if (state === TaskState.Running && !this.#closed && frozen !== isFrozen)
      this.#amend({ proxy: isFrozen ? { frozen: true } : {} }, timestampMs)
  }

  /** Returns the resources that the container uses, or undefined if they cannot be measured. */
  async measure(): Promise<Counters | undefined> {
    try {
      const reading = await this.#host.meter?.measure(measurable([this]))
      return reading?.tasks.get(this.#task.id)
    } catch (error) {
      this.#env.log.debug({ task: this.#task.id, err: error }, 'cannot measure the task')
      return undefined
    }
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
    this.#data?.update(this.#task)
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
      this.#listening.stop()
      this.recheckListening()
    }
    this.#wake()
  }

  /**
   * Whether `docker stop` and `docker start` may stop and restart this container without ending its task. Services from
   * a Compose file allow that, as Compose does. For other services the task is replaced, as in Docker's swarm.
   */
  get canStayStopped(): boolean {
    const { state } = this.#status
    const hasStarted = state === TaskState.Starting || state === TaskState.Running
    const { origin, jobIteration } = this.#task
    return hasStarted && isDesired(this.#task) && origin?.fromCompose === true && jobIteration === undefined
  }

  /**
   * Runs a client's `docker stop`, and keeps the task alive. A backup tool may stop a container to copy its data, and
   * no replacement task must write to the data meanwhile. This lasts until `endStop`, or until
   * `Controller.waitWhileStopped` resolves.
   */
  keepStopped<T>(stop: () => Promise<T>): Promise<T> {
    this.#isStopped = true
    this.#listening.stop()
    this.#amend({}, this.#status.timestampMs)
    const stopped = stop()
    this.#stopRequests = Promise.allSettled([this.#stopRequests, stopped]).then(() => undefined)
    this.#interruptWatch()
    return stopped
  }

  /** Watches the container again after `keepStopped`. If it does not run, the task ends. */
  endStop(): void {
    if (!this.#isStopped) return
    this.#isStopped = false
    if (this.#status.state > TaskState.Running) return
    const { isStopped: _isStopped, err: _err, timestampMs, ...status } = this.#status
    this.#record(status, timestampMs)
    this.recheckListening()
    this.#interruptWatch()
  }

  #interruptWatch(): void {
    if (watchesContainer(this.#step)) this.#abort.abort(new Error('a client stops or starts the container'))
  }

  /** Call this when a client has attached to the task's container. */
  clientAttached(): void {
    this.#isAttached = true
    this.#attachment.notify()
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
    this.#listening.stop()
    this.#health.stop()
    this.#data?.stop()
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
    this.#data ??= this.#host.createDataChecker?.(this.#task)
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
      if (this.#isStopped && watchesContainer(step)) return await this.#awaitStart(signal)
      if (step.action === 'wait') this.#resumeWatches()
      if (step.action === 'prepare' || step.action === 'start') await this.#host.whenReady(this.#task, signal)
      if (step.action === 'start' && isInteractive(this.#task)) await this.#awaitClient(signal)
      if (this.#data !== undefined) {
        if (step.action === 'start' || step.action === 'shutdown')
          await this.#host.gate?.pass(this.#task, step.action, signal)
        await this.#checkData(this.#data, step, signal)
      }
      if (step.action === 'shutdown' && this.#task.origin?.fromCompose)
        this.#lastMemoryBytes ??= (await this.measure())?.memoryBytes
      const controller = this.resolve()
      // If the previous task still held the cluster volumes during `prepare`, that step created no container. Repeat
      // it.
      if (step.action === 'start' && this.#task.assignment?.volumes !== undefined)
        await controller?.prepare(signal)
      await this.#callController(controller, step, signal)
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

  /** Starts the checks that run beside a `wait` step. A restart of the agent may have interrupted them. */
  #resumeWatches(): void {
    const mayListenLater =
      this.#status.portWait !== undefined || (this.#isAdopted && receivesTraffic(this.#task))
    if (mayListenLater) this.#awaitListening()
    if (this.#isAdopted) this.#reportIsolation()
    this.#timeHealth()
  }

  #callController(
    controller: Controller | undefined,
    { action }: Act,
    signal: AbortSignal,
  ): Promise<void> | undefined {
    if (action === 'wait') return this.#wait(signal)
    if (action === 'shutdown') return controller?.shutdown(signal)
    if (action === 'prepare')
      return controller?.prepare(signal, (message) => this.#record({ state: this.#status.state, message }))
    return controller?.start(
      signal,
      (container) => this.#amend({ container }),
      (message) => this.#amend({ message }),
    )
  }

  async #wait(signal: AbortSignal): Promise<void> {
    try {
      await this.#controller?.wait(signal, (isPaused) => {
        this.#isSeenRunning = true
        this.#reportPause(isPaused)
      })
    } finally {
      this.#isSeenRunning = false
    }
  }

  /** Waits while a client keeps the container stopped (see `keepStopped`). */
  async #awaitStart(signal: AbortSignal): Promise<void> {
    await abortable(signal, this.#stopRequests)
    await this.resolve()?.waitWhileStopped?.(signal)
    if (!signal.aborted) this.endStop()
  }

  async #awaitClient(signal: AbortSignal): Promise<void> {
    if (!this.#isAttached) await this.#attachment.next(this.#env, attachTimeoutMs, signal)
    if (!this.#isAttached) throw new TaskError("'skep run' did not connect its input in time: run it again")
  }

  /** Records the new state. From STARTING on, that includes the container's status and ports. */
  async #reach({ state, message }: Pick<Act, 'state' | 'message'>): Promise<void> {
    if (state < TaskState.Starting) return this.#record({ state, message })
    const isRunning = state === TaskState.Running
    if (isRunning) this.#awaitListening()
    const container = await this.#inspectContainer()
    const ports = isRunning ? await this.#inspectPorts() : undefined
    const data = state > TaskState.Running ? await this.#data?.finish(this.#status) : undefined
    const hookError = state === TaskState.Shutdown ? this.#controller?.preStopError : undefined
    this.#record({
      state,
      message,
      ...(hookError && { err: hookError.message, failure: 'hook' }),
      ...(data && { data }),
      ...(container === undefined ? {} : { container }),
      ...(ports === undefined ? {} : { ports }),
      ...(isRunning &&
        (this.#listening.isWaiting ? this.#describeFirstPortWait() : this.#describeMainPort())),
    })
  }

  /**
   * Checks the task's local data before the container is created, and again before it starts. Then reports which mounts
   * are on this node's disks, so that the managers keep this replica on this node.
   */
  async #checkData(checker: DataChecker, { action }: Act, signal: AbortSignal): Promise<void> {
    if (action === 'shutdown') return
    const { state, message, data, container } = this.#status
    if (action === 'prepare') {
      const mustCheck = checker.needsEarlyCheck && (await this.#inspectContainer()) === undefined
      if (mustCheck) await checker.checkBeforePrepare(signal)
      if (this.#status.data?.fault !== undefined) this.#record({ state, message })
      return
    }
    if (action === 'start' && data?.localMounts === undefined)
      this.#record({
        state,
        message,
        ...(container && { container }),
        data: await checker.checkBeforeStart(signal),
      })
    checker.watch({
      status: () => this.#status,
      isRunning: async () => this.#isSeenRunning || hasProcess(await this.#controller?.containerStatus()),
      report: (data) => this.#amend({ data }, this.#status.timestampMs),
    })
  }

  /**
   * Starts checking whether the container listens on a port yet. A container that is on no swarm network gets no
   * connections from other nodes, so it is reported as serving right away.
   */
  #awaitListening(): void {
    const isInNetwork = this.#task.networks.some(({ addresses }) => addresses.length > 0)
    const isFirstStart = this.#task.origin?.fromCompose === true && !this.#status.isHealthy
    if (isInNetwork && this.#controller !== undefined)
      this.#listening.start(this.#controller, getPortFault(this), isFirstStart)
    else this.#reportServing(undefined)
  }

  /**
   * Runs the `HealthTimer` while the task is ready for connections. Any interruption starts the timer again from zero.
   */
  #timeHealth(): void {
    const monitorMs = this.#task.origin?.monitorMs
    if (monitorMs === undefined) return
    const status = this.#status
    const isReady = isServing({ ...this.#task, status }) && status.err === undefined
    if (isReady && !status.isHealthy && !this.#closed) this.#health.start(monitorMs)
    else this.#health.stop()
  }

  /** Sets `isolated` in the task's status if its container started before this node had overlay networking. */
  #reportIsolation(): void {
    this.#isAdopted = false
    if (this.#status.isolated === true || this.resolve()?.isIsolated?.() !== true) return
    this.#amend({ isolated: true }, this.#status.timestampMs)
  }

  /**
   * Reports whether the container accepts connections. Leaves the status timestamp unchanged, because rolling updates
   * use it as the task's start time.
   */
  #reportServing(result: PortWait | undefined): void {
    const { portWait: known, timestampMs, ...status } = this.#status
    const namesPort = known?.kind === 'starting' ? !known.namesNoPort : known?.namesPort
    let portWait = result
    if (result?.kind === 'timed-out' && namesPort && this.#task.origin?.fromCompose)
      portWait = { ...result, namesPort }
    if (status.state === TaskState.Running && !isDeepStrictEqual(known, portWait))
      this.#record({ ...status, ...(portWait && { portWait }), ...this.#describeMainPort() }, timestampMs)
  }

  /**
   * Reports `docker pause` as the task's error text. The task stays RUNNING, as in Docker, because a replacement would
   * undo the user's pause.
   */
  #reportPause(isPaused: boolean): void {
    if (isPaused && this.#host.gate?.hasPaused(this.#task) === true) return
    this.#isPaused = isPaused
    const { err, timestampMs, ...status } = this.#status
    if (err !== (isPaused ? pausedText : undefined))
      this.#record({ ...status, ...(isPaused && { err: pausedText }) }, timestampMs)
  }

  /** Returns the status field for a container that has just started, and does not accept connections yet. */
  #describeFirstPortWait(): Pick<TaskReport, 'portWait'> {
    const namesNoPort = this.#controller?.namesNoPort?.() === true
    return { portWait: { kind: 'starting', ...(namesNoPort && { namesNoPort }) } }
  }

  #describeMainPort(): Pick<TaskReport, 'mainPort'> {
    const mainPort = this.#controller?.mainPort?.() ?? this.#status.mainPort
    return mainPort === undefined ? {} : { mainPort }
  }

  async #fail(error: unknown): Promise<void> {
    const known = this.#status.state < TaskState.Starting ? undefined : await this.#inspectContainer()
    const { exitCode, failure } = error instanceof TaskError ? error : {}
    const container = known === undefined || exitCode === undefined ? known : { ...known, exitCode }
    this.#record({
      state: failedState(this.#status.state),
      message: this.#status.message,
      err: errorText(error),
      ...(failure && { failure }),
      data: (await this.#data?.finish(this.#status, { hasFailed: true })) ?? {},
      ...(container === undefined ? {} : { container }),
    })
  }

  async #retryLater(error: TaskError): Promise<void> {
    const text = errorText(error)
    this.#env.log.debug({ task: this.#task.id, err: text }, 'a step of the task failed; retrying later')
    if (this.#status.err !== text)
      this.#amend({
        err: text,
        ...(error.failure && { failure: error.failure }),
        data: error instanceof DataError ? { fault: error.fault } : {},
      })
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

  /** Records the current status with the given changes. */
  #amend(changes: Partial<TaskReport>, timestampMs?: number): void {
    const { timestampMs: _known, ...status } = this.#status
    this.#record({ ...status, ...changes }, timestampMs)
  }

  /**
   * Replaces the task's status and reports it. Some fields carry over from the previous status: `isolated`,
   * `isHealthy`, the results of the data checks except their fault, and the access rules that a running proxy has
   * loaded.
   */
  #record(next: Omit<TaskReport, 'timestampMs'>, timestampMs = this.#env.nowMs()): void {
    const { data: nextData, proxy: nextProxy, ...given } = next
    const isStopped = this.#isStopped && given.state <= TaskState.Running
    const status = isStopped ? { ...given, isStopped, err: stoppedText } : given
    if (status.state > TaskState.Running) this.#listening.stop()
    const { localMounts, shareMounts, markers, files } = this.#status.data ?? {}
    const data = fieldGroup({ localMounts, shareMounts, markers, files, ...nextData })
    const protections = this.#controller?.proxy?.protections ?? this.#status.proxy?.protections
    const proxy = fieldGroup({ ...nextProxy, ...(status.state === TaskState.Running && { protections }) })
    this.#status = {
      timestampMs,
      ...(this.#status.isolated === true && { isolated: true }),
      ...(this.#status.isHealthy && { isHealthy: true }),
      ...status,
      ...(data && { data }),
      ...(proxy && { proxy }),
      message: cutText(status.message, maxStatusTextLength),
      ...(status.err === undefined ? {} : { err: cutText(status.err, maxStatusTextLength) }),
    }
    // A status with new data markers (see `DataChecker`) is never transient, because transient ones are not stored. A
    // restarted agent would otherwise check the data again, which the task has changed by then.
    const isTransient =
      status.err === undefined &&
      nextData?.markers === undefined &&
      !isAwaited(this.#task, status) &&
      isTransientState(status.state, this.#task.desiredState)
    this.#host.onStatus(this.#task.id, this.#status, isTransient)
    this.#statusChange.notify()
    this.#timeHealth()
  }
}

function hasProcess(container: ContainerStatus | undefined): boolean {
  return (container?.pid ?? 0) > 0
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
