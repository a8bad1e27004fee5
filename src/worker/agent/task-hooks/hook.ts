// `TaskManager` knows only the states of a task. Each further concern is a hook, which acts around the steps and owns
// some fields of the task's status. Compose's `post_start` and `pre_stop` are something else, and belong to the executor.
import type { Env } from '../../../env/env.js'
import type { ContainerStatus, TaskReport } from '../../../model/objects.js'
import type { TaskState } from '../../../model/tasks/task-state.js'
import type { AssignedTask, Controller } from '../../executor/interface.js'
import type { Step } from '../next-step.js'

export type StepAction = Extract<Step, { readonly kind: 'act' }>['action']

/** The part of its task manager that a hook may use. */
export interface HookContext {
  readonly env: Env
  task(): AssignedTask
  status(): TaskReport
  /** Returns the controller, creating it first. Undefined if the executor rejects the task. */
  controller(): Controller | undefined
  /** Returns the controller only if a step has needed it already. */
  existingController(): Controller | undefined
  /** Asks the engine for the container. If that fails, returns the last known status. */
  inspectContainer(): Promise<ContainerStatus | undefined>
  /** Whether the agent has given the task up. */
  isClosed(): boolean
  /** Reports the status again after a hook's fields have changed. The time stays, because updates use it. */
  refresh(): void
  /** Sets or clears the error text of a task that keeps its state and its time. */
  setError(text: string | undefined): void
  /** Reports that the current step goes on, without the error of an earlier try. */
  proceed(): void
  /** Aborts a step that would end the task if its container exited. The step then begins again. */
  interruptWatch(): void
}

export interface TaskHook {
  /** Runs before the controller acts. The step waits for it, and fails with it. */
  beforeStep?(action: StepAction, signal: AbortSignal): Promise<void> | void
  /** Runs when the controller has acted, whatever the result. */
  afterStep?(): void
  /** Runs before the task is reported in a new state. */
  beforeState?(state: TaskState, hasFailed: boolean): Promise<void> | void
  /** Learns of a running container during the step `wait`, whenever its pause may have changed. */
  onContainer?(isPaused: boolean): void
  /** Learns of each reported status. */
  onStatus?(): void
  /** Learns of a newer version of the task. */
  onUpdate?(): void
  /** Returns the hook's fields for a status with this state. */
  report?(state: TaskState): Partial<TaskReport>
  /** Ends the hook's timers and watches. */
  close?(): void
}

export function hasProcess(container: ContainerStatus | undefined): boolean {
  return (container?.pid ?? 0) > 0
}
