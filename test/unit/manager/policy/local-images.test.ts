import assert from 'node:assert/strict'
import { test } from 'node:test'
import { getHostname, type Node, type Task } from '../../../../src/model/objects.js'
import { TaskState } from '../../../../src/model/tasks/task-state.js'
import {
  acceptsImageCalls,
  describeImageWait,
  recordImages,
  setPresence,
} from '../../../../src/manager/policy/local-images.js'
import { aNode, aService, aTask, newObject } from '../../../lib/fakes/builders.js'
import { instantStore } from '../../../lib/fakes/instant-store.js'
import { SimulatedEnv } from '../../../lib/fakes/simulated-env.js'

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

/** The node `builder` has the new image of `web`, and each node runs a task with another one. */
async function aStore(nodes: readonly Node[], task: Partial<Task> = {}) {
  const store = instantStore(new SimulatedEnv())
  await store.update((tx) => {
    for (const node of [aNode({ id: 'builder' }), ...nodes]) {
      tx.create('nodes', newObject(node))
      const fields = { id: node.id, nodeId: node.id, serviceId: 'web', status: running, ...task }
      tx.create('tasks', newObject(aTask(fields)))
    }
    tx.create('nodes', newObject(aNode({ id: 'without a task' })))
    recordImages(tx, [{ digest, platform, manifest: 'first', nodeId: 'builder' }])
  })
  return store
}

test('a second manifest of an image replaces the first only if no ready node holds that', async () => {
  const store = await aStore([aNode({ id: 'a' }), aNode({ id: 'b' })])
  const after = async (nodeId: string, manifest: string) => {
    await store.update((tx) => recordImages(tx, [{ digest, platform, manifest, nodeId }]))
    const image = store.view.localImages.get(digest)
    return [image?.manifest, image?.storedOn.join(), image?.cachedOn.join()]
  }
  assert.deepEqual(await after('a', 'second'), ['first', 'builder', 'builder,a'])
  await store.update((tx) => tx.update('nodes', 'builder', inState('down')))
  assert.deepEqual(await after('a', 'second'), ['second', 'a', 'builder,a'])
  assert.deepEqual(await after('b', 'second'), ['second', 'a,b', 'builder,a,b'])

  const { appliedIndex } = store
  await after('b', 'second')
  await store.update((tx) => setPresence(tx, 'sha256:unknown', 'storedOn', 'a', true))
  assert.equal(store.appliedIndex, appliedIndex, 'reports without news write nothing')
})

test('only ready nodes that can store images accept calls about them', () => {
  const nodes: Partial<Node>[] = [{}, inState('unknown'), { witness: true }]
  assert.deepEqual(
    nodes.map((fields) => acceptsImageCalls(aNode({ id: 'n', ...fields }))),
    [true, false, false],
  )
})

test('an update waits for the nodes that keep running the service and lack its image', async () => {
  const others = [
    aNode({ id: 'excluded' }),
    aNode({ id: 'down', ...inState('down') }),
    aNode({ id: 'drained', spec: { Availability: 'drain' } }),
    aNode({ id: 'arm', description: { Platform: { ...platform, Architecture: 'aarch64' } } }),
  ]
  assert.equal(describeImageWait((await aStore(others)).view, service), undefined)
  const three = [aNode({ id: 'a' }), aNode({ id: 'b', ...inState('unknown') }), aNode({ id: 'c' })]
  const store = await aStore([...others, ...three])
  assert.equal(describeImageWait(store.view, service), 'waits for its image to reach a, b, c')
  await store.update((tx) => {
    tx.create('nodes', newObject(aNode({ id: '0', description: { Hostname: 'z', Platform: platform } })))
    tx.update('localImages', digest, {
      failures: { b: 'disk full' },
      transfers: { a: { doneBytes: 1024, totalBytes: 2048 }, c: { doneBytes: 5, totalBytes: 5 } },
    })
    tx.create('tasks', newObject(aTask({ id: 'z', nodeId: '0', serviceId: 'web', status: running })))
  })
  assert.equal(
    describeImageWait(store.view, service),
    'waits for its image to reach a (1 KiB of 2 KiB), b (disk full), c (unpacking) and 1 more',
  )
  assert.equal(describeImageWait(store.view, aService({ id: 'web' })), undefined)
})

test('a service waits for its image only while a task runs another one', async () => {
  const tasks: Partial<Task>[] = [
    { desiredState: TaskState.Shutdown },
    { status: { ...running, state: TaskState.Starting } },
    { spec: { ContainerSpec }, serviceAnnotations: { name: 'web', labels: Labels } },
  ]
  for (const task of tasks)
    assert.equal(describeImageWait((await aStore([aNode({ id: 'a' })], task)).view, service), undefined)
})

test('an update that starts first waits only for an image that no node can supply', async () => {
  const store = await aStore([aNode({ id: 'excluded' })])
  const startsFirst = { ...service, spec: { ...service.spec, UpdateConfig: { Order: 'start-first' } } }
  assert.equal(describeImageWait((await aStore([aNode({ id: 'a' })])).view, startsFirst), undefined)
  await store.update((tx) => tx.update('nodes', 'builder', inState('down')))
  assert.equal(describeImageWait(store.view, startsFirst), 'waits for its image to reach excluded')
})

test('a node that has not described itself is named by its ID', () => {
  const { description: _unknown, ...joining } = aNode({ id: 'joining' })
  assert.equal(getHostname(joining), 'joining')
})
