import { fieldGroup } from '../../../model/field-group.js'
import type { DataReport, TaskReport } from '../../../model/objects.js'
import { TaskState } from '../../../model/tasks/task-state.js'
import { DataError, type DataChecker } from '../../data/checker.js'
import type { AssignedTask } from '../../executor/interface.js'
import { hasProcess, type HookContext, type StepAction, type TaskHook } from './hook.js'

/** Lets a feature delay the start or shutdown of tasks with volumes or bind mounts, for example during a backup. */
export interface TaskGate {
  /** Resolves when the task may take this step. Rejects if the signal aborts. */
  pass(task: AssignedTask, step: 'start' | 'shutdown', signal: AbortSignal): Promise<void>
  /** Whether the feature has paused the task's container. Such a pause is not reported as a problem. */
  hasPaused(task: AssignedTask): boolean
}

export interface DataHost {
  readonly gate?: TaskGate | undefined
  /** Returns a checker for the task's local data, if it has any. */
  createDataChecker?(task: AssignedTask): DataChecker | undefined
}

/**
 * Checks a task's local data before its container is created, and again before it starts. Reports in `data` which
 * mounts are on this node's disks, so that the managers keep this replica on this node.
 */
export class DataHook implements TaskHook {
  readonly #context: HookContext
  readonly #host: DataHost
  #checker: DataChecker | undefined
  #data: DataReport | undefined
  /** True once the current `wait` step has seen the container run. The engine's events end that step. */
  #isSeenRunning = false

  constructor(context: HookContext, host: DataHost, { data }: TaskReport) {
    this.#context = context
    this.#host = host
    this.#data = data
  }

  async beforeStep(action: StepAction, signal: AbortSignal): Promise<void> {
    const checker = this.#findChecker()
    if (checker === undefined) return
    if (action === 'start' || action === 'shutdown')
      await this.#host.gate?.pass(this.#context.task(), action, signal)
    if (action === 'shutdown') return
    if (action === 'prepare') return this.#checkBeforePrepare(checker, signal)

    if (action === 'start' && this.#data?.localMounts === undefined) {
      this.#merge(await checker.checkBeforeStart(signal))
      this.#context.proceed()
    }
    checker.watch({
      status: () => this.#context.status(),
      isRunning: async () =>
        this.#isSeenRunning || hasProcess(await this.#context.existingController()?.containerStatus()),
      report: (data) => {
        this.#merge(data)
        this.#context.refresh()
      },
    })
  }

  afterStep(): void {
    this.#isSeenRunning = false
  }

  async beforeState(state: TaskState, hasFailed: boolean): Promise<void> {
    const checker = state > TaskState.Running ? this.#findChecker() : undefined
    this.#merge(await checker?.finish(this.#context.status(), { hasFailed }))
  }

  onContainer(): void {
    this.#isSeenRunning = true
  }

  onUpdate(): void {
    this.#checker?.update(this.#context.task())
  }

  report(): Partial<TaskReport> {
    return this.#data === undefined ? {} : { data: this.#data }
  }

  close(): void {
    this.#checker?.stop()
  }

  /** Keeps the fault of a temporary error for the next status, or drops an earlier fault. */
  noteError(error: unknown): void {
    this.#merge(error instanceof DataError ? { fault: error.fault } : {})
  }

  /** A newer version of the task can give it data. */
  #findChecker(): DataChecker | undefined {
    return (this.#checker ??= this.#host.createDataChecker?.(this.#context.task()))
  }

  async #checkBeforePrepare(checker: DataChecker, signal: AbortSignal): Promise<void> {
    if (checker.needsEarlyCheck && !(await this.#hasContainer())) await checker.checkBeforePrepare(signal)
    if (this.#data?.fault === undefined) return
    this.#merge({})
    this.#context.proceed()
  }

  async #hasContainer(): Promise<boolean> {
    return (await this.#context.inspectContainer()) !== undefined
  }

  /** The results of the checks carry over, but their fault does not. */
  #merge(next: DataReport | undefined): void {
    const { localMounts, shareMounts, markers, files } = this.#data ?? {}
    this.#data = fieldGroup({ localMounts, shareMounts, markers, files, ...next })
  }
}
