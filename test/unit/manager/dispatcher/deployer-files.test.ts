import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createCsr, generateKey } from '../../../../src/ca/index.js'
import { deployerFilesOf } from '../../../../src/manager/dispatcher/deployer-files.js'
import { SimulatedEnv } from '../../../lib/fakes/simulated-env.js'
import { Fixture } from '../control/fixture.js'

test("a stack's volumes stay suspect after its deployer and its last grant are removed", async () => {
  const f = new Fixture()
  await f.addCluster({ spec: { Labels: { 'skep.access.listen': ':2376' } } })
  const user = {
    stacks: ['shop'],
    lifetimeMs: 1000,
    csrPem: createCsr(generateKey(new SimulatedEnv())),
    replace: false,
  }
  await f.control.addUser({ ...user, name: 'ann', role: 'view' })
  assert.equal(deployerFilesOf(f.store.view), undefined)

  await f.control.addUser({ ...user, name: 'ci', role: 'deploy' })
  await f.control.changeGrants({ stack: 'shop', add: ['port=80'], remove: [] })
  await f.control.changeGrants({ stack: 'shop', add: [], remove: ['port=80'] })
  await f.control.removeUser({ name: 'ci' })
  assert.deepEqual(deployerFilesOf(f.store.view)?.stacks, ['shop'])
})
