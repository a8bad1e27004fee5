// The state machine of a task on its node, as pure functions. `TaskManager` carries out the steps. Task states are
// ordered numbers, from ASSIGNED through RUNNING to the final states, so `<` means "earlier in the life cycle".
import { TaskState } from '../../model/tasks/task-state.js'

/** The next step of a task. `state` is the task's state after the step. */
export type Step =
  | { readonly kind: 'idle' }
  /** Changes only the task's state, with no action on the node. */
  | { readonly kind: 'enter'; readonly state: TaskState; readonly message: string }
  | {
      readonly kind: 'act'
      readonly action: 'prepare' | 'start' | 'wait' | 'shutdown'
      readonly state: TaskState
      readonly message: string
    }

const idle: Step = { kind: 'idle' }

/**
 * Returns the next step from the observed state towards the desired one.
 *
 * 1. A task that must shut down and has not ended is stopped.
 * 2. A task that is past its desired state stays as it is.
 * 3. A step in progress is finished, even if that passes the desired state.
 * 4. A new step starts only towards the desired state, so desired READY holds a task just before its start.
 *
 * Behaviour: moby/swarmkit agent/exec/controller.go, Do.
 */
export function planNextStep(observed: TaskState, desired: TaskState): Step {
  if (desired >= TaskState.Shutdown) {
    if (observed >= TaskState.Complete) return idle
    return { kind: 'act', action: 'shutdown', state: TaskState.Shutdown, message: 'shutdown' }
  }
  if (observed > desired) return idle
  switch (observed) {
    case TaskState.Preparing:
      return { kind: 'act', action: 'prepare', state: TaskState.Ready, message: 'prepared' }
    case TaskState.Starting:
      return { kind: 'act', action: 'start', state: TaskState.Running, message: 'started' }
    case TaskState.Running:
      return { kind: 'act', action: 'wait', state: TaskState.Complete, message: 'finished' }
    default:
  }
  if (observed >= desired) return idle
  switch (observed) {
    case TaskState.Assigned:
      return { kind: 'enter', state: TaskState.Accepted, message: 'accepted' }
    case TaskState.Accepted:
      return { kind: 'enter', state: TaskState.Preparing, message: 'preparing' }
    case TaskState.Ready:
      return { kind: 'enter', state: TaskState.Starting, message: 'starting' }
    default:
      return idle
  }
}

/** Whether the observed state is transient, so that the next state normally follows soon. */
export function isTransientState(observed: TaskState, desired: TaskState): boolean {
  return observed < TaskState.Running && planNextStep(observed, desired).kind !== 'idle'
}

/** Returns the state that a task enters when a step fails permanently. */
export function failedState(observed: TaskState): TaskState {
  return observed < TaskState.Starting ? TaskState.Rejected : TaskState.Failed
}

export function isSameStep(a: Step, b: Step): boolean {
  return a.kind === b.kind && (a.kind !== 'act' || (b.kind === 'act' && a.action === b.action))
}
