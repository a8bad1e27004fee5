import { createOrchestratorLoops } from './orchestrator/index.js'
import { fitsInsteadOf } from './scheduler/index.js'

/** The orchestrator's loops. They get the scheduler's filters here, because neither folder may import the other. */
export const orchestratorLoops = createOrchestratorLoops(fitsInsteadOf)
