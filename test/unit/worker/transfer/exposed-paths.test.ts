import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import { test } from 'node:test'
import { stackLabel } from '../../../../src/model/stacks/stack.js'
import { volumeCalls } from '../../../../src/wire/calls/volume-calls.js'
import { resolveHostPath } from '../../../../src/worker/transfer/volumes/exposed-paths.js'
import { realEnv } from '../../../lib/cluster/real-env.js'
import { DirectoryNode } from './directory-node.js'
import { plantLinks } from './planted-links.js'

test("a path follows an administrator's links, but none that a container can change", async (t) => {
  const { at, containers } = plantLinks(t)
  const resolve = (source: string) => resolveHostPath(at(source), containers)
  assert.deepEqual(await resolve('data/new'), { path: at('disk/new'), writer: undefined })
  assert.deepEqual(await resolve('alias'), { path: at('shared'), writer: undefined })
  assert.deepEqual(await resolve('alias/inner'), { path: at('shared/inner'), writer: 'web' })
  for (const path of ['shared/planted', 'alias/planted/ssh', 'chain'])
    await assert.rejects(resolve(path), /shared\/planted is a link that container web can change/)
  await assert.rejects(resolve('loop'), /too many links/)
})

test('a node measures its volumes unless the caller needs no sizes', async (t) => {
  const node = new DirectoryNode(realEnv, plantLinks(t).at('node'))
  node.write('data', 'rows')
  for (const skipSizes of [false, true]) {
    const [volume] = await node.callee.call(volumeCalls.list, { paths: [], skipSizes })
    assert.deepEqual([volume?.name, volume?.sizeBytes === undefined], ['data', skipSizes])
  }
})

test('a node leaves out the volumes that cannot belong to the requested stack', async (t) => {
  const node = new DirectoryNode(realEnv, plantLinks(t).at('node'))
  const expected = ['created', 'created-before-0123456789ab', 'used']
  for (const name of [...expected, 'other', 'unlabelled']) node.write(name, 'rows')
  node.labels.set('created', { [stackLabel]: 'shop' }).set('other', { [stackLabel]: 'blog' })
  const stack = { name: 'shop', usedVolumes: ['used'] }
  const volumes = await node.callee.call(volumeCalls.list, { paths: [], skipSizes: true, stack })
  assert.deepEqual(volumes.map(({ name }) => name).sort(), expected)
})

test('a restore creates and deletes nothing in a directory that a container writes to', async (t) => {
  const { at } = plantLinks(t)
  const node = new DirectoryNode(realEnv, at('node'))
  const copy = { moveId: 'm1', name: at('shared/new') }
  const staging = `${copy.name}.skep-restore-m1`
  const check = () =>
    node.callee.call(volumeCalls.checkTarget, {
      ...copy,
      labels: {},
      replace: true,
      size: { bytes: 0, inodes: 0 },
    })
  const cleanUp = () => node.callee.call(volumeCalls.cleanUp, { ...copy, undo: false })
  const web = { Id: '1', Names: ['/web'], State: 'running', Mounts: [{ Source: at('shared'), RW: true }] }
  node.containers = [web]
  await assert.rejects(check(), /container web writes to a directory above/)
  await cleanUp()
  assert.equal(existsSync(staging), false)
  node.containers = []
  await check()
  node.containers = [web]
  await assert.rejects(cleanUp(), /container web writes to a directory above/)
  assert.equal(existsSync(staging), true)
})
