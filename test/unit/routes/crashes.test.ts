import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { CrashResponse } from '../../../src/routes/schema/logs.js'
import { shopService } from '../../lib/attacks/escapes.js'
import { ci, root, userApp } from './user-app.js'

test("a deployer sees only its own stack's crashes, which go with their service", async (t) => {
  const { app, store, control, callers } = await userApp(t)
  await control.createService({ spec: shopService('shop_web') })
  await store.update((tx) => {
    for (const { id: serviceId, spec } of tx.services.list()) {
      const times = { endedAtUnixMs: 0, latestMs: 0, latestAtUnixMs: 0 }
      tx.create('crashes', { id: `of-${spec.Name}`, serviceId, slot: 1, error: '', count: 1, ...times })
    }
  })
  const list = async () =>
    (await app.inject('/skep/v1/crashes'))
      .json<{ crashes: CrashResponse[] }>()
      .crashes.map(({ taskName }) => taskName)
  assert.deepEqual(await list(), ['shop_web.1'])
  assert.equal((await app.inject('/skep/v1/crashes?name=zebra')).statusCode, 404)
  callers.caller = root
  assert.equal((await list()).length, 3)

  callers.caller = ci
  assert.equal((await app.inject({ method: 'DELETE', url: '/services/shop_web' })).statusCode, 200)
  assert.equal(store.view.crashes.get('of-shop_web'), undefined)
})
