import { createOrchestratorLoops } from './orchestrator/index.js'
import { fitsInsteadOf } from './scheduler/index.js'

/** The orchestrator's loops. The scheduler's placement check is injected here, as neither may import the other. */
export const orchestratorLoops = createOrchestratorLoops(fitsInsteadOf)
