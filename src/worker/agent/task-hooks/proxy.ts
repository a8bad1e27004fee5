import { isDeepStrictEqual } from 'node:util'
import { fieldGroup } from '../../../model/field-group.js'
import type { ProxyReport, TaskReport } from '../../../model/objects.js'
import { TaskState } from '../../../model/tasks/task-state.js'
import type { HookContext, TaskHook } from './hook.js'

/**
 * For a task that runs an HTTP proxy: reports in `proxy` which access rules (passwords and allow lists, called
 * protections) it has loaded, and whether it is frozen.
 */
export class ProxyHook implements TaskHook {
  readonly #context: HookContext
  #isFrozen: boolean

  constructor(context: HookContext, { proxy }: TaskReport) {
    this.#context = context
    this.#isFrozen = proxy?.frozen === true
  }

  report(state: TaskState): Partial<TaskReport> {
    if (state !== TaskState.Running) return {}
    const proxy = fieldGroup({ frozen: this.#isFrozen || undefined, protections: this.#readProtections() })
    return proxy === undefined ? {} : { proxy }
  }

  /** Makes the proxy load its newest routes. */
  async reload(signal: AbortSignal): Promise<void> {
    await this.#context.controller()?.proxy?.reload(signal)
    const isKnown = isDeepStrictEqual(this.#readProtections(), this.#context.status().proxy?.protections)
    if (this.#isRunning() && !isKnown) this.#context.refresh()
  }

  /**
   * Reports whether the proxy neither responds nor uses CPU time. A frozen proxy gets connections only if no other
   * proxy can take them.
   */
  setFrozen(isFrozen: boolean): void {
    if (!this.#isRunning() || isFrozen === this.#isFrozen) return
    this.#isFrozen = isFrozen
    this.#context.refresh()
  }

  #readProtections(): ProxyReport['protections'] {
    return this.#context.existingController()?.proxy?.protections ?? this.#context.status().proxy?.protections
  }

  #isRunning(): boolean {
    return this.#context.status().state === TaskState.Running && !this.#context.isClosed()
  }
}
