import assert from 'node:assert/strict'
import { suite } from 'node:test'
import { packageVersion } from '../../../src/env/package-version.js'
import { waitTimeoutMs } from '../../lib/eventually.js'
import { skip } from '../../lib/labs/tutorial-lab.js'
import { findNewestRelease } from '../../lib/release/history.js'
import { addUpgradeSteps } from './upgrade-steps.js'

suite('an upgrade from the previous release', { skip }, () => {
  addUpgradeSteps({
    // While a release is tested, the changelog has its date already.
    findCommit: () => findNewestRelease(packageVersion()) ?? assert.fail('no earlier release'),
    upgrade: (lab) => lab.run('skep host upgrade --yes', { timeoutMs: 2 * waitTimeoutMs }),
  })
})
