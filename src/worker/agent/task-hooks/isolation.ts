import type { TaskReport } from '../../../model/objects.js'
import { TaskState } from '../../../model/tasks/task-state.js'
import type { HookContext, StepAction, TaskHook } from './hook.js'

/** Sets `isolated` if a running container is cut off from its networks, so that the managers replace it. */
export class IsolationHook implements TaskHook {
  readonly #context: HookContext
  #isIsolated: boolean
  /** True if the container predates this skepd process, and has not been checked since. */
  #isAdopted: boolean

  constructor(context: HookContext, { state, isolated }: TaskReport) {
    this.#context = context
    this.#isIsolated = isolated === true
    this.#isAdopted = state >= TaskState.Preparing
  }

  /** The container may have started before this node had overlay networking. */
  beforeStep(action: StepAction): void {
    if (action !== 'wait' || !this.#isAdopted) return
    this.#isAdopted = false
    if (!this.#isIsolated && this.#context.controller()?.isIsolated?.() === true) this.#mark()
  }

  report(): Partial<TaskReport> {
    return this.#isIsolated ? { isolated: true } : {}
  }

  /** Reports a running container that has lost an interface. */
  checkInterfaces(): void {
    if (this.#context.status().state !== TaskState.Running || this.#isIsolated) return
    if (this.#context.existingController()?.hasLostInterface?.() !== true) return
    const task = this.#context.task().id
    this.#context.env.log.warn({ task }, 'the container has lost a network interface; reporting it')
    this.#mark()
  }

  #mark(): void {
    this.#isIsolated = true
    this.#context.refresh()
  }
}
