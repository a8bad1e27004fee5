import { accessExamples } from './access.js'
import { backupExamples } from './backups.js'
import { containerExamples } from './containers.js'
import type { Examples } from './example.js'
import { imageExamples } from './images.js'
import { networkExamples } from './networks.js'
import { planExamples } from './plans.js'
import { swarmExamples } from './swarm.js'
import { secretExamples } from './secrets.js'
import { serviceExamples } from './services.js'
import { skepExamples } from './skep.js'
import { systemExamples } from './system.js'
import { volumeExamples } from './volumes.js'
import { operationExamples } from './long-operations.js'

export const examples: Examples = {
  ...swarmExamples,
  ...serviceExamples,
  ...secretExamples,
  ...networkExamples,
  ...volumeExamples,
  ...systemExamples,
  ...skepExamples,
  ...operationExamples,
  ...planExamples,
  ...accessExamples,
  ...backupExamples,
  ...containerExamples,
  ...imageExamples,
}
