import type { Step } from '../script.js'
import { inactiveSteps, leaveSteps, swarmSteps } from './swarm.js'
import { networkSteps } from './networks.js'
import { nodeSteps } from './nodes.js'
import { configSteps, secretSteps } from './secrets.js'
import { serviceSteps, taskSteps } from './services.js'

/** The whole script. It expects a daemon that is not in a swarm and has the image `busybox:latest`. */
export const script: readonly Step[] = [
  ...inactiveSteps,
  ...swarmSteps,
  ...nodeSteps,
  ...secretSteps,
  ...configSteps,
  ...networkSteps,
  ...serviceSteps,
  ...taskSteps,
  ...leaveSteps,
]
