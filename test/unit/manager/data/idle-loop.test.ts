import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ensureCopy } from '../../../../src/manager/data/copies.js'
import { createIdleDataLoop } from '../../../../src/manager/data/idle-loop.js'
import { instantStore } from '../../../lib/fakes/instant-store.js'
import { manualLoop } from '../../../lib/fakes/manual-loop.js'
import { SimulatedEnv } from '../../../lib/fakes/simulated-env.js'

test('a removed or unused volume leaves no timer behind', async () => {
  const env = new SimulatedEnv()
  const store = instantStore(env)
  manualLoop(
    createIdleDataLoop(async () => undefined),
    env,
    store,
  )
  const { id } = await store.update((tx) => ensureCopy(tx, { type: 'volume', source: 'data' }, 'node'))
  const setUsers = (users: string[]) => store.update((tx) => tx.update('localVolumes', id, { users }))
  await setUsers(['db.1'])
  assert.notEqual(env.nextDueMs(), undefined)
  await setUsers([])
  assert.equal(env.nextDueMs(), undefined)
  await setUsers(['db.1'])
  await store.update((tx) => tx.remove('localVolumes', id))
  assert.equal(env.nextDueMs(), undefined)
})
