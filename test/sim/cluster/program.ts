// The code that runs on a simulated machine. `builds.ts` bundles it once for each cluster version.
import { loadAll } from '../../../src/env/loader.js'
import * as features from '../../../src/features/index.js'

export { findProblems } from '../../../src/manager/problems/index.js'
export { Node } from '../../../src/node/node.js'
export { WitnessRole } from '../../../src/node/roles/witness.js'
export { admit } from '../../../src/node/roles/witness-admission.js'
export { WitnessDirectory } from '../../../src/node/roles/witness-directory.js'
export { collectUsage } from '../../../src/features/usage/manager/collect.js'
export { backupsOnWorker } from '../../../src/features/backups/worker/index.js'
export { csiOnWorker } from '../../../src/features/csi/worker/index.js'
export { TraefikLink } from '../../../src/features/https/worker/proxy-link.js'

// Load this before the simulated clock starts. A node's own `import()` would read the disk while that clock runs, so a
// seed's history would depend on the machine's load.
export * as managerCode from '../../../src/node/manager/manager-code.js'

export const managerParts = await loadAll(Object.values(features).map(({ manager }) => manager))

// A machine creates these two parts itself, with a simulated bucket and plugin.
const { backups: _backups, csi: _csi, ...others } = features
export const otherWorkerParts = await loadAll(Object.values(others).map(({ worker }) => worker))
