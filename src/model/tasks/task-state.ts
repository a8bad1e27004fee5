/**
 * Task states in life cycle order. A task only ever moves to a higher number.
 * Source: moby/swarmkit api/types.proto.
 */
export const TaskState = {
  New: 0,
  Pending: 64,
  Assigned: 192,
  Accepted: 256,
  Preparing: 320,
  Ready: 384,
  Starting: 448,
  Running: 512,
  Complete: 576,
  Shutdown: 640,
  Failed: 704,
  Rejected: 768,
  /** Used only as a desired state: delete the task once it has stopped. */
  Remove: 800,
  Orphaned: 832,
} as const

export type TaskState = (typeof TaskState)[keyof typeof TaskState]

type TaskStateName = Lowercase<keyof typeof TaskState>

const names = new Map<TaskState, string>(
  Object.entries(TaskState).map(([name, state]) => [state, name.toLowerCase()]),
)
const byName = new Map([...names].map(([state, name]) => [name, state]))

/** Returns Docker's name for a task state, such as `running`. */
export function taskStateName(state: TaskState): TaskStateName {
  return (names.get(state) ?? 'unknown') as TaskStateName
}

/** Parses Docker's name of a state, ignoring case. Returns undefined for an unknown name. */
export function parseTaskState(name: string): TaskState | undefined {
  return byName.get(name.toLowerCase())
}
