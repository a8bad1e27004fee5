import type { ServiceState, StateName, Task } from '../api/types.js'
import { hasFailed, isInCrashLoop, findLastFailure, type Slot } from './slots.js'

/** A status icon with its own shape and colour. It always has a word beside it, or in its title. */
export type Mark = 'ok' | 'done' | 'busy' | 'wait' | 'fail' | 'pause' | 'back' | 'off'

export const markOfState: Readonly<Record<StateName, Mark>> = {
  converged: 'ok',
  complete: 'done',
  scheduled: 'done',
  stopped: 'off',
  updating: 'busy',
  pending: 'wait',
  'rolled-back': 'back',
  paused: 'pause',
  exited: 'fail',
  failing: 'fail',
}

const marksOfTasks: Readonly<Record<string, Mark>> = {
  running: 'ok',
  complete: 'done',
  failed: 'fail',
  rejected: 'fail',
  orphaned: 'fail',
  shutdown: 'off',
  remove: 'off',
}

/** Returns a task's status icon. Before it runs, a task shows `wait` until it has a node, and then `busy`. */
export function markOfTask({ NodeID, Status }: Pick<Task, 'NodeID' | 'Status'>): Mark {
  return marksOfTasks[Status.State] ?? (NodeID === undefined ? 'wait' : 'busy')
}

/** Returns a replica's status icon. A replica in a crash loop shows as failing, even if its next task runs. */
export function markOfSlot(slot: Slot, state?: StateName): Mark {
  const hasExited = state === 'exited' && slot.current.Status.State === 'complete'
  const isToBlame = state === 'failing' && hasFailed(slot.earlier[0]?.Status.State ?? '')
  return hasExited || isToBlame || isInCrashLoop(slot, state) || findLastFailure(slot) !== undefined
    ? 'fail'
    : markOfTask(slot.current)
}

export function isSettled(state: StateName): boolean {
  return state === 'converged' || state === 'complete' || state === 'scheduled' || state === 'stopped'
}

const words: Partial<Record<StateName, string>> = {
  complete: 'exited (0)',
  paused: 'update paused',
  'rolled-back': 'rolled back',
}

/** Names a service's state, with Compose's word if it has one. */
export function describeState({ state, hasHealthCheck }: ServiceState): string {
  if (state === 'converged') return hasHealthCheck ? 'healthy' : 'running'
  return words[state] ?? state
}
