import { createOrchestratorLoops } from './orchestrator/index.js'
import { fitsInsteadOf } from './scheduler/index.js'

/**
 * The orchestrator's control loops. They need the scheduler's `fitsInsteadOf`, which is passed in here because the
 * orchestrator and the scheduler must not import each other.
 */
export const orchestratorLoops = createOrchestratorLoops(fitsInsteadOf)
