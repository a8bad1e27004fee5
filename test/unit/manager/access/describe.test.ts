import assert from 'node:assert/strict'
import { test } from 'node:test'
import { describeWrite } from '../../../../src/manager/access/describe.js'
import { aService, newObject } from '../../../lib/builders.js'
import { shopService } from '../../../lib/ways-out.js'
import { Shop } from './shop.js'

test('the backup of a stack or of its service is in the audit log of that stack', async () => {
  const shop = await Shop.open()
  await shop.write((tx) => {
    for (const spec of [shopService('shop_db'), { Name: 'alone' }])
      tx.create('services', newObject(aService({ id: `id-${spec.Name}`, spec })))
  })
  const stacks = ['shop', 'shop_db', 'alone', 'missing', ''].map(
    (name) => describeWrite(shop.store.view, 'startBackup', { name }).stack,
  )
  assert.deepEqual(stacks, ['shop', 'shop', undefined, undefined, undefined])
})
