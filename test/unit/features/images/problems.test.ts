import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { LocalImage, Node } from '../../../../src/model/objects.js'
import type { Tx } from '../../../../src/store/transaction.js'
import { aNode, newObject } from '../../../lib/fakes/builders.js'
import { addDatabase, down, outline, statusAfter as statusOf } from '../../manager/problem-fixture.js'
import { imagesOnManager } from '../../../../src/features/images/manager/index.js'

const statusAfter = (write: (tx: Tx) => unknown) => statusOf(write, { parts: [imagesOnManager] })
const problemsAfter = async (write: (tx: Tx) => unknown) => (await statusAfter(write)).open

test('an image is missing if no live node has it, even without replicas', async () => {
  const withStorageNodes = (storedOn: readonly string[], role: Node['role'] = 'worker') =>
    problemsAfter((tx) => {
      addDatabase(tx, 0, { Labels: { 'skep.image': 'local', 'com.docker.stack.namespace': 'shop' } })
      tx.create('localImages', {
        id: 'sha256:1',
        manifest: 'm',
        platform: {},
        storedOn,
        cachedOn: ['id-a'],
        transfers: {},
        failures: {},
      })
      tx.update('nodes', 'id-a', { role })
      tx.update('nodes', 'id-b', { status: down })
    }).then((problems) => outline(problems).slice(1))
  const commands = ['skep deploy shop', 'docker service update --detach --image db:1 db']
  assert.deepEqual(await withStorageNodes(['id-a', 'id-b']), [])
  assert.deepEqual(await withStorageNodes(['id-b']), [['image-missing', undefined, ...commands]])
  assert.deepEqual(await withStorageNodes([]), [['image-missing', ...commands]])
  assert.deepEqual(await withStorageNodes([], 'manager'), [
    ['image-missing', ...commands, 'docker service update --detach db'],
  ])
})

test('an image with one copy is a warning, and so is a rollback without an image', async () => {
  const Labels = { 'skep.image': 'local' }
  const warningsOf = async (fields: Partial<LocalImage>, write: (tx: Tx) => unknown = () => undefined) => {
    const { open, warnings } = await statusAfter((tx) => {
      addDatabase(tx, 0, { Labels })
      const nowhere = { storedOn: [], cachedOn: [], transfers: {}, failures: {} }
      tx.create('localImages', { id: 'sha256:1', platform: {}, ...nowhere, ...fields })
      write(tx)
    })
    assert.deepEqual(open, [])
    return warnings.map(({ text }) => text)
  }
  const two = { manifest: 'm', storedOn: ['id-a', 'id-b'] }
  const one = { manifest: 'm', storedOn: ['id-a'], cachedOn: ['id-b'], failures: { 'id-b': 'no room' } }
  assert.deepEqual(await warningsOf(two), [])
  const drainAll = (tx: Tx) => {
    for (const { id, spec } of tx.nodes.list())
      tx.update('nodes', id, { spec: { ...spec, Availability: 'drain' } })
  }
  assert.deepEqual(await warningsOf(two, drainAll), [])
  const replaceAll = (tx: Tx) => {
    drainAll(tx)
    tx.create('nodes', newObject(aNode({ id: 'id-c' })))
  }
  assert.deepEqual(await warningsOf(two, replaceAll), ['the image db:1 of db is only on drained nodes: a, b'])
  assert.deepEqual(await warningsOf(one), ['the image db:1 of db has only one copy, on a; next: b (no room)'])
  assert.deepEqual(await warningsOf(one, (tx) => tx.remove('nodes', 'id-b')), [])
  const previousSpec = { Name: 'db', Labels, TaskTemplate: { ContainerSpec: { Image: 'db:1@sha256:0' } } }
  assert.deepEqual(await warningsOf(two, (tx) => tx.update('services', 'db', { previousSpec })), [
    'db cannot be rolled back: no live node has its previous image',
  ])
})
