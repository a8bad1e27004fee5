import assert from 'node:assert/strict'
import { test } from 'node:test'
import { describeWrite } from '../../../../src/manager/access/describe.js'
import { aService, newObject } from '../../../lib/fakes/builders.js'
import { shopService } from '../../../lib/attacks/escapes.js'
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

test('a rollback, a take-over and a backup of everything have their own words', async () => {
  const { view } = (await Shop.open()).store
  assert.deepEqual(
    [
      describeWrite(view, 'deployStack', { name: 'shop', rollbackTo: 2 }),
      describeWrite(view, 'setBackupTarget', { takesOver: true }),
      describeWrite(view, 'startBackup', { name: '' }),
    ],
    [
      { action: 'rollback stack shop to deployment 2', stack: 'shop' },
      { action: 'take over backups' },
      { action: 'start backup of everything', concernsAllStacks: true },
    ],
  )
})
