import type { LoopFactory } from '../loop/loop.js'
import { constraintEnforcer } from './enforcer/constraint-enforcer.js'
import { volumeEnforcer } from './enforcer/volume-enforcer.js'
import { dependencyLoop } from './dependencies/dependency-loop.js'
import { jobLoop } from './jobs/job-loop.js'
import { localDataLoop } from '../data/record-loop.js'
import { taskReaper } from './reaper/task-reaper.js'
import { serviceLoop, type PlacementCheck } from './service-loop.js'

/** Returns the control loops that turn services into tasks. They run on the leader. */
export function createOrchestratorLoops(fitsInsteadOf: PlacementCheck): readonly LoopFactory[] {
  return [
    serviceLoop(fitsInsteadOf),
    jobLoop,
    dependencyLoop,
    constraintEnforcer,
    volumeEnforcer,
    localDataLoop,
    taskReaper,
  ]
}

export { effectOfSpec, planRetry } from './deployment.js'
export { isTaskDirty } from './dirty.js'
export {
  isSettled,
  serviceState,
  slotsOf,
  slotStates,
  shownState,
  unknownState,
  type ServiceState,
} from './status/service-state.js'
export { slotFacts, waitingReason, type SlotState } from './status/slot-state.js'
export { stabilityOf } from './status/stability.js'
