import { createLocalDataLoop } from './data/record-loop.js'
import { createDependencyLoop } from './orchestrator/dependencies/dependency-loop.js'
import { createConstraintEnforcer } from './orchestrator/enforcer/constraint-enforcer.js'
import { createSidecarEnforcer } from './orchestrator/enforcer/sidecar-enforcer.js'
import { createVolumeEnforcer } from './orchestrator/enforcer/volume-enforcer.js'
import { createJobLoop } from './orchestrator/jobs/job-loop.js'
import { createTaskReaper } from './orchestrator/reaper/task-reaper.js'
import { createServiceLoop } from './orchestrator/service-loop.js'
import { fitsAsReplacement } from './scheduler/index.js'

/**
 * The orchestrator's control loops. They need the scheduler's `fitsAsReplacement`, which is passed in here because the
 * orchestrator and the scheduler must not import each other.
 */
export const orchestratorLoops = [
  createServiceLoop(fitsAsReplacement),
  createJobLoop,
  createDependencyLoop,
  createConstraintEnforcer,
  createVolumeEnforcer,
  createSidecarEnforcer,
  createLocalDataLoop,
  createTaskReaper,
]
