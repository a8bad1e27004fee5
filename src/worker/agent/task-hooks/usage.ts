import { measurable, type Counters, type Meter } from '../../executor/meter.js'
import type { HookContext, StepAction, TaskHook } from './hook.js'

/** Measures the resources that a task's container uses. */
export class UsageHook implements TaskHook {
  readonly #context: HookContext
  readonly #meter: Meter | undefined
  #lastMemoryBytes: number | undefined

  constructor(context: HookContext, meter: Meter | undefined) {
    this.#context = context
    this.#meter = meter
  }

  /**
   * The memory that the container used just before its shutdown. The task's replacement will probably need as much.
   * Measured only for tasks that `skep deploy` created from a Compose file.
   */
  get lastMemoryBytes(): number | undefined {
    return this.#lastMemoryBytes
  }

  async beforeStep(action: StepAction): Promise<void> {
    if (action === 'shutdown' && this.#context.task().origin?.fromCompose)
      this.#lastMemoryBytes ??= (await this.measure())?.memoryBytes
  }

  /** Returns undefined if the container cannot be measured. */
  async measure(): Promise<Counters | undefined> {
    const task = this.#context.task()
    try {
      const reading = await this.#meter?.measure(measurable([{ task, status: this.#context.status() }]))
      return reading?.tasks.get(task.id)
    } catch (error) {
      this.#context.env.log.debug({ task: task.id, err: error }, 'cannot measure the task')
      return undefined
    }
  }
}
