import type { TaskReport } from '../../../model/objects.js'
import { isServing } from '../../../model/tasks/task-predicates.js'
import { HealthTimer } from './health-timer.js'
import { hasProcess, type HookContext, type StepAction, type TaskHook } from './hook.js'

/** Sets `isHealthy` once a task has been ready for its monitor period. Any interruption starts that period again. */
export class HealthHook implements TaskHook {
  readonly #context: HookContext
  readonly #timer: HealthTimer
  #isHealthy: boolean

  constructor(context: HookContext, { isHealthy }: TaskReport) {
    this.#context = context
    this.#isHealthy = isHealthy === true
    this.#timer = new HealthTimer(context.env, {
      isRunning: async () =>
        hasProcess(
          await context
            .existingController()
            ?.containerStatus()
            .catch(() => undefined),
        ),
      onHealthy: () => {
        this.#isHealthy = true
        context.refresh()
      },
    })
  }

  /** After a restart of the agent, no new status starts the timer. */
  beforeStep(action: StepAction): void {
    if (action === 'wait') this.onStatus()
  }

  onStatus(): void {
    const task = this.#context.task()
    const monitorMs = task.origin?.monitorMs
    if (monitorMs === undefined) return
    const status = this.#context.status()
    const isReady = isServing({ ...task, status }) && status.err === undefined
    if (isReady && !this.#isHealthy && !this.#context.isClosed()) this.#timer.start(monitorMs)
    else this.#timer.stop()
  }

  report(): Partial<TaskReport> {
    return this.#isHealthy ? { isHealthy: true } : {}
  }

  close(): void {
    this.#timer.stop()
  }
}
