import assert from 'node:assert/strict'
import { test } from 'node:test'
import { TaskState } from '../../../../src/model/tasks/task-state.js'
import type { Tx } from '../../../../src/store/store.js'
import { aService, newObject } from '../../../lib/fakes/builders.js'
import { Fixture } from '../../manager/dispatcher/fixture.js'
import { SiteFeed } from '../../../../src/features/https/manager/site-feed.js'

test('only a node that should run a proxy gets the keys', async () => {
  const f = await Fixture.start({ dispatcher: { siteSource: (view) => new SiteFeed(view) } })
  const write = async (change: (tx: Tx) => unknown) => {
    await f.store.update(change)
    await f.run(100)
  }
  const times = { notBeforeMs: 0, notAfterMs: 1, renewAtMs: 1, reviewAtMs: 1 }
  const issue = (keyPem: string) =>
    write((tx) =>
      tx.update('certificates', 'a.test', { issued: { chainPem: '', keyPem, directory: '', ...times } }),
    )
  const [withProxy, withSite] = [await f.open('n1'), await f.open('n2')]
  const labels = { 'skep.http.proxy': 'true' }
  await f.addTask('proxy', 'n1')
  await f.addTask('site', 'n2')
  await write((tx) => {
    tx.create('services', newObject(aService({ id: 'proxy', spec: { Name: 'proxy', Labels: labels } })))
    tx.create(
      'services',
      newObject(aService({ id: 'web', spec: { Name: 'web', Labels: { 'skep.http': 'a.test:80' } } })),
    )
    tx.update('tasks', 'proxy', { serviceId: 'proxy', serviceAnnotations: { name: 'proxy', labels } })
    tx.create('certificates', { id: 'a.test' })
  })
  await issue('first')
  await issue('first')
  await write((tx) => tx.update('tasks', 'proxy', { desiredState: TaskState.Shutdown }))
  await issue('second')
  await write((tx) =>
    tx.update('tasks', 'proxy', { status: { state: TaskState.Shutdown, timestampMs: 0, message: '' } }),
  )

  const keys = withProxy.of('sites').map(({ sites }) => sites?.certificates.map(({ keyPem }) => keyPem))
  assert.deepEqual(keys, [[], ['first'], undefined])
  assert.deepEqual(withSite.of('sites'), [])
})
