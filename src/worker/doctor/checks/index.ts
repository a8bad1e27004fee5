import { ok } from '../finding.js'
import { check, type Check } from './check.js'
import { engineChecks } from './engine.js'
import { hostChecks } from './host.js'
import { managerChecks } from './managers.js'
import { networkChecks } from './network.js'

/** All checks, in the order in which they are shown. */
export const checks: readonly Check[] = [
  ...engineChecks,
  ...hostChecks,
  ...networkChecks,
  ...managerChecks,
  check('bug report', 'versions', ok),
]
