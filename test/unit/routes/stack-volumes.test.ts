import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ServiceSpec, WithName } from '../../../src/model/spec/index.js'
import { stackLabel } from '../../../src/model/stacks/stack.js'
import { decideVolumeAction, type ListedVolume } from '../../../src/routes/local-volumes/of-stack.js'
import { testApp } from './fake-backend.js'

function db(stack: string, own: readonly string[], external: readonly string[]): WithName<ServiceSpec> {
  const Labels = { [stackLabel]: stack }
  const Mounts = [...own, ...external].map((Source) => ({
    Type: 'volume',
    Source,
    ...(own.includes(Source) && { VolumeOptions: { Labels } }),
  }))
  return { Name: `${stack}_db`, Labels, TaskTemplate: { ContainerSpec: { Mounts } } }
}

test("a stack's removal deletes only the volumes that are provably its own", async (t) => {
  const { app, store } = testApp()
  t.after(() => app.close())
  await store.update((tx) =>
    tx.create('services', {
      id: 'other',
      specVersion: 0,
      spec: db('blog', ['{{.Task.Name}}'], ['shop_shared']),
    }),
  )
  const specs = [db('shop', ['shop_data', 'shop_shared', 'named', 'shop_part.{{.Task.Slot}}'], ['shop_kept'])]
  function fate(name: string, more: Partial<ListedVolume>, isConfined = false) {
    const volume = {
      name,
      driver: 'local',
      nodeId: '',
      hostname: '',
      containers: [],
      users: [],
      removedUsers: [],
      recorded: true,
      status: '',
      ...more,
    }
    const found = decideVolumeAction(store.view, { stack: 'shop', specs, isConfined }, volume)
    return found?.note ?? found?.action
  }
  const [created, used] = [{ stackName: 'shop' }, { users: ['shop_db.1'] }]
  for (const name of ['shop_data', 'shop_dropped', 'named']) assert.equal(fate(name, created), 'remove')
  for (const name of ['shop_data', 'shop_part.1']) assert.equal(fate(name, used), 'remove')
  assert.equal(fate('shop_data', {}), undefined)
  for (const how of [created, used]) assert.equal(fate('shop_kept', how), 'it is external')
  assert.equal(fate('/srv/data', { ...used, driver: 'bind' }), 'it is a path of the host')
  assert.equal(fate('named', created, true), 'only an administrator can delete it')
  assert.equal(fate('shop_shared', created), 'it is shared outside the stack')
  assert.equal(fate('named', { ...used, stackName: 'blog' }), 'it is shared outside the stack')
  assert.equal(fate('named', { ...created, users: ['removed_db.1'] }), 'it is shared outside the stack')
  assert.equal(fate('shop_data', { ...created, containers: ['box'] }), 'a container outside the stack has it')
  assert.equal(fate('photos', created), 'the stack no longer declares it')
  specs.push({ ...db('shop', ['shop_kept'], []), Name: 'shop_removed' })
  assert.equal(fate('shop_kept', created), 'it is external')
})
