import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Node, Task } from '../../../src/model/objects.js'
import { TaskState } from '../../../src/model/task-state.js'
import {
  acceptsImageCalls,
  hostnameOf,
  imageWaitText,
  recordImages,
  setHolder,
} from '../../../src/store/local-images.js'
import { aNode, aService, aTask, newObject } from '../../lib/builders.js'
import { instantStore } from '../../lib/instant-store.js'
import { SimulatedEnv } from '../../lib/simulated-env.js'

const digest = 'sha256:new'
const platform = { Architecture: 'x86_64', OS: 'linux' }
const Labels = { 'skep.image': 'local' }
const ContainerSpec = { Image: `app@${digest}` }
const service = aService({
  id: 'web',
  spec: { Labels, TaskTemplate: { ContainerSpec, Placement: { Constraints: ['node.id != excluded'] } } },
})
const inState = (state: Node['status']['state']) => ({ status: { state, message: '', addr: '' } })
const running = { state: TaskState.Running, timestampMs: 0, message: '' }

/** The node `builder` has the new image of `web`, and a task runs another one. */
async function aStore(nodes: readonly Node[], task: Partial<Task> = {}) {
  const store = instantStore(new SimulatedEnv())
  await store.update((tx) => {
    for (const node of [aNode({ id: 'builder' }), ...nodes]) tx.create('nodes', newObject(node))
    tx.create('tasks', newObject(aTask({ id: 't', serviceId: 'web', status: running, ...task })))
    tx.create('tasks', newObject(aTask({ id: 'u', serviceId: 'web' })))
    recordImages(tx, [{ digest, platform, nodeId: 'builder' }])
  })
  return store
}

test('a report of a node changes the holders of an image, and clears its failure', async () => {
  const store = await aStore([])
  const image = () => store.view.localImages.get(digest)
  await store.update((tx) => {
    tx.update('localImages', digest, { failures: { a: 'full', b: 'full', c: 'full' } })
    recordImages(tx, [{ digest, platform, nodeId: 'a' }])
    setHolder(tx, digest, 'b', false)
  })
  assert.deepEqual([image()?.holders, image()?.failures], [['builder', 'a'], { c: 'full' }])
  await store.update((tx) => setHolder(tx, digest, 'builder', false))
  assert.deepEqual(image()?.holders, ['a'])

  const { appliedIndex } = store
  await store.update((tx) => {
    setHolder(tx, digest, 'a', true)
    setHolder(tx, digest, 'builder', false)
    setHolder(tx, 'sha256:unknown', 'a', true)
    recordImages(tx)
  })
  assert.equal(store.appliedIndex, appliedIndex, 'reports without news write nothing')
})

test('only ready nodes that can store images accept calls about them', () => {
  const nodes: Partial<Node>[] = [{}, inState('unknown'), { witness: true }]
  assert.deepEqual(
    nodes.map((fields) => acceptsImageCalls(aNode({ id: 'n', ...fields }))),
    [true, false, false],
  )
})

test('an update waits for the nodes that could run the service and lack its image', async () => {
  const others = [
    aNode({ id: 'excluded' }),
    aNode({ id: 'down', ...inState('down') }),
    aNode({ id: 'drained', spec: { Availability: 'drain' } }),
    aNode({ id: 'arm', description: { Platform: { ...platform, Architecture: 'aarch64' } } }),
  ]
  assert.equal(imageWaitText((await aStore(others)).view, service), undefined)
  const three = [aNode({ id: 'a' }), aNode({ id: 'b', ...inState('unknown') }), aNode({ id: 'c' })]
  const store = await aStore([...others, ...three])
  assert.equal(imageWaitText(store.view, service), 'waits for its image to reach a, b, c')
  await store.update((tx) => {
    tx.create('nodes', newObject(aNode({ id: '0', description: { Hostname: 'z', Platform: platform } })))
    tx.update('localImages', digest, { failures: { b: 'disk full' } })
  })
  assert.equal(
    imageWaitText(store.view, service),
    'waits for its image to reach a, b, c and 1 more (disk full)',
  )
  assert.equal(imageWaitText(store.view, aService({ id: 'web' })), undefined)
})

test('a service waits for its image only while a task runs another one', async () => {
  const tasks: Partial<Task>[] = [
    { desiredState: TaskState.Shutdown },
    { status: { ...running, state: TaskState.Starting } },
    { spec: { ContainerSpec }, serviceAnnotations: { name: 'web', labels: Labels } },
  ]
  for (const task of tasks)
    assert.equal(imageWaitText((await aStore([aNode({ id: 'a' })], task)).view, service), undefined)
})

test('a service without constraints waits for every node', async () => {
  const { view } = await aStore([aNode({ id: 'excluded' })])
  const anywhere = aService({ id: 'web', spec: { Labels, TaskTemplate: { ContainerSpec } } })
  assert.equal(imageWaitText(view, anywhere), 'waits for its image to reach excluded')
})

test('a node that has not described itself is named by its ID', () => {
  const { description: _unknown, ...joining } = aNode({ id: 'joining' })
  assert.equal(hostnameOf(joining), 'joining')
})

test('a new image has its builder as the only holder, and a holder is listed once', async () => {
  const store = await aStore([])
  await store.update((tx) => {
    tx.update('localImages', digest, { failures: { builder: 'full' } })
    setHolder(tx, digest, 'builder', true)
  })
  const image = store.view.localImages.get(digest)
  assert.deepEqual([image?.holders, image?.failures], [['builder'], {}])
})
