import { abortable } from '../../../env/abortable.js'
import type { TaskReport } from '../../../model/objects.js'
import { isDesired } from '../../../model/tasks/task-predicates.js'
import { TaskState } from '../../../model/tasks/task-state.js'
import type { HookContext, TaskHook } from './hook.js'
import type { ListeningHook } from './listening.js'

const stoppedText = "the container was stopped through the API, and waits for 'docker start'"

/**
 * Lets a client's `docker stop` and `docker start` leave the task alive, and reports that in `isStopped`. A backup tool
 * may stop a container to copy its data, and no replacement task must write to the data meanwhile.
 */
export class ClientStopHook implements TaskHook {
  readonly #context: HookContext
  readonly #listening: ListeningHook
  #isStopped: boolean
  /** Settles when the engine has responded to all calls of `begin`. */
  #requests: Promise<unknown> = Promise.resolve()

  constructor(context: HookContext, listening: ListeningHook, { isStopped }: TaskReport) {
    this.#context = context
    this.#listening = listening
    this.#isStopped = isStopped === true
  }

  get isStopped(): boolean {
    return this.#isStopped
  }

  /** Services from a Compose file allow such a stop, as Compose does. Other tasks are replaced, as in Docker's swarm. */
  get isAllowed(): boolean {
    const { state } = this.#context.status()
    const task = this.#context.task()
    const hasStarted = state === TaskState.Starting || state === TaskState.Running
    return (
      hasStarted && isDesired(task) && task.origin?.fromCompose === true && task.jobIteration === undefined
    )
  }

  report(state: TaskState): Partial<TaskReport> {
    return this.#isStopped && state <= TaskState.Running ? { isStopped: true, err: stoppedText } : {}
  }

  /** Runs a client's `docker stop`. The stop lasts until `end`, or until `Controller.waitWhileStopped` resolves. */
  begin<T>(stop: () => Promise<T>): Promise<T> {
    this.#isStopped = true
    this.#listening.suspend()
    this.#context.refresh()
    const stopped = stop()
    this.#requests = Promise.allSettled([this.#requests, stopped]).then(() => undefined)
    this.#context.interruptWatch()
    return stopped
  }

  /** Watches the container again. If it does not run, the task ends. */
  end(): void {
    if (!this.#isStopped) return
    this.#isStopped = false
    if (this.#context.status().state > TaskState.Running) return
    this.#context.setError(undefined)
    this.#listening.recheck()
    this.#context.interruptWatch()
  }

  /** Takes the place of a step that would end the task because its container has exited. */
  async untilStarted(signal: AbortSignal): Promise<void> {
    await abortable(signal, this.#requests)
    await this.#context.controller()?.waitWhileStopped?.(signal)
    if (!signal.aborted) this.end()
  }
}
