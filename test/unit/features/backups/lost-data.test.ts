import assert from 'node:assert/strict'
import { test } from 'node:test'
import { groupIntoSets } from '../../../../src/features/backups/manager/lost-data.js'
import { stackLabel } from '../../../../src/model/stacks/stack.js'
import { aSpec, Fixture } from '../../manager/control/fixture.js'

test('each stack is one set, and replicas with the same or nested names are restored in turn', async () => {
  const f = new Fixture()
  for (const Name of ['shop_db', 'shop_files'])
    await f.addService(aSpec({ Name, Labels: { [stackLabel]: 'shop' } }))
  const lost = {
    'alone.1': ['notes'],
    'shop_db.1': ['db'],
    'shop_files.1': ['/srv/files'],
    'shop_files.2': ['/srv/files/large'],
  }
  const parts = Object.entries(lost).map(([replica, volumes]) => ({ replica, volumes }))
  assert.deepEqual(
    groupIntoSets(f.store.view, parts).map(({ owner, parts }) => [
      owner,
      ...parts.map(({ replica }) => replica),
    ]),
    [
      ['alone.1', 'alone.1'],
      ['shop', 'shop_db.1', 'shop_files.1'],
      ['shop', 'shop_files.2'],
    ],
  )
})
