// The code that runs on a simulated machine. `builds.ts` bundles it once for each cluster version.
export { findProblems } from '../../../src/manager/problems/index.js'
export { Node } from '../../../src/node/node.js'
export { WitnessRole } from '../../../src/node/roles/witness.js'
export { admit } from '../../../src/node/roles/witness-admission.js'
export { WitnessDirectory } from '../../../src/node/roles/witness-directory.js'
export { collectUsage } from '../../../src/features/usage/manager/collect.js'
