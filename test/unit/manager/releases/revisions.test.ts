import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  currentRevision,
  keepRevision,
  removeRevisions,
  listRevisions,
} from '../../../../src/manager/releases/revisions.js'
import { aService, newObject } from '../../../lib/fakes/builders.js'
import { instantStore } from '../../../lib/fakes/instant-store.js'
import { SimulatedEnv } from '../../../lib/fakes/simulated-env.js'

test('a service keeps its last ten specs, each with the time at which it was set', async () => {
  const env = new SimulatedEnv(1, { startMs: 1000 })
  const store = instantStore(env)
  const service = await store.update((tx) => tx.create('services', newObject(aService({ id: 'web' }))))
  assert.deepEqual(currentRevision(store.view, service), { number: 1, setAtMs: 1000 })
  for (let count = 1; count <= 12; count++) {
    env.advance(1000)
    await store.update((tx) => keepRevision(tx, service, 'update'))
    assert.equal(store.view.revisions.size, Math.min(count, 10))
  }
  assert.deepEqual(
    listRevisions(store.view, 'web').map(({ number, setAtMs, spec }) => [number, setAtMs, spec]),
    [3, 4, 5, 6, 7, 8, 9, 10, 11, 12].map((number) => [number, 1000 * number, service.spec]),
  )
  await store.update((tx) => removeRevisions(tx, 'web'))
  assert.equal(store.view.revisions.size, 0)
})
