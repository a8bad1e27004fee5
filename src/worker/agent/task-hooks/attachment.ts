import { Condition } from '../../../env/condition.js'
import { isInteractive } from '../../../model/services/one-off.js'
import { TaskError } from '../../executor/interface.js'
import type { HookContext, StepAction, TaskHook } from './hook.js'

/** How long the task waits for its client, before it fails. */
const attachTimeoutMs = 60_000

/** Starts the task of an interactive `skep run` only once that client has attached, so that no output is lost. */
export class AttachmentHook implements TaskHook {
  readonly #context: HookContext
  readonly #attachment = new Condition()
  #isAttached = false

  constructor(context: HookContext) {
    this.#context = context
  }

  async beforeStep(action: StepAction, signal: AbortSignal): Promise<void> {
    if (action !== 'start' || !isInteractive(this.#context.task())) return
    if (!this.#isAttached) await this.#attachment.next(this.#context.env, attachTimeoutMs, signal)
    if (!this.#isAttached) throw new TaskError("'skep run' did not connect its input in time: run it again")
  }

  /** Call this when a client has attached to the task's container. */
  noteClient(): void {
    this.#isAttached = true
    this.#attachment.notify()
  }
}
