import { localDataLoop } from './data/record-loop.js'
import { dependencyLoop } from './orchestrator/dependencies/dependency-loop.js'
import { constraintEnforcer } from './orchestrator/enforcer/constraint-enforcer.js'
import { volumeEnforcer } from './orchestrator/enforcer/volume-enforcer.js'
import { jobLoop } from './orchestrator/jobs/job-loop.js'
import { taskReaper } from './orchestrator/reaper/task-reaper.js'
import { serviceLoop } from './orchestrator/service-loop.js'
import { fitsAsReplacement } from './scheduler/index.js'

/**
 * The orchestrator's control loops. They need the scheduler's `fitsAsReplacement`, which is passed in here because the
 * orchestrator and the scheduler must not import each other.
 */
export const orchestratorLoops = [
  serviceLoop(fitsAsReplacement),
  jobLoop,
  dependencyLoop,
  constraintEnforcer,
  volumeEnforcer,
  localDataLoop,
  taskReaper,
]
