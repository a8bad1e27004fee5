import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DependencyStore } from '../../../../src/worker/agent/dependency-store.js'
import type { AssignedTask } from '../../../../src/model/tasks/assigned-task.js'
import { aTask } from '../../../lib/fakes/builders.js'

const node = { id: 'n1', hostname: 'h', platform: { Architecture: 'x86_64', OS: 'linux' } }
const file = (id: string) => ({ id, name: id, data: Buffer.from(`data of ${id}`).toString('base64') })

function using(secretId: string, configId: string, fields: Partial<AssignedTask> = {}): AssignedTask {
  const ContainerSpec = { Secrets: [{ SecretID: secretId }], Configs: [{ ConfigID: configId }] }
  return { ...aTask({ id: 't', spec: { ContainerSpec } }), networks: [], ...fields }
}

test('a task reads the secrets and configs that its own spec names, and no others', () => {
  const store = new DependencyStore(node)
  store.put('secret', file('a'))
  store.put('secret', file('b'))
  store.put('config', { ...file('a'), templating: 'golang' })
  const files = store.of(using('b', 'a'))
  assert.deepEqual(files.secret('b'), { name: 'b', data: Buffer.from('data of b') })
  assert.equal(files.secret('a'), undefined)
  assert.deepEqual(files.config('a'), { name: 'a', data: Buffer.from('data of a'), templating: 'golang' })
  assert.equal(files.config('b'), undefined)
})

test('a task can start once all its secrets and configs have arrived', () => {
  const store = new DependencyStore(node)
  const task = using('a', 'b')
  assert.equal(store.has(task), false)
  store.put('secret', file('a'))
  assert.equal(store.has(task), false)
  store.put('config', file('b'))
  assert.equal(store.has(task), true)
  store.remove('secret', 'a')
  assert.equal(store.has(task), false)
  store.put('secret', file('a'))
  store.clear()
  assert.equal(store.has(task), false)
})

test('a task without references can start at once', () => {
  const store = new DependencyStore(node)
  const nameless = { Secrets: [{ SecretName: 'a' }], Configs: [{ ConfigName: 'a' }] }
  for (const spec of [{}, { ContainerSpec: {} }, { ContainerSpec: nameless }])
    assert.equal(store.has(using('a', 'b', { spec })), true)
})

test('templates see the node', () => {
  assert.equal(new DependencyStore(node).of(using('a', 'b')).node, node)
})
