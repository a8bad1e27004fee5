import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { createControl } from '../../../../src/manager/control/index.js'
import { pinningControl } from '../../../../src/manager/control/services/pin-images.js'
import { SimulatedEngine, SimWorld } from '../../../../src/worker/engine/index.js'
import { localDigestOf, localImageTag } from '../../../../src/model/local-images.js'
import type { NodeState } from '../../../../src/model/objects.js'
import type { ServiceSpec } from '../../../../src/model/spec/index.js'
import { TaskState } from '../../../../src/model/task-state.js'
import { LoopRunner } from '../../../../src/store/loop.js'
import { imageUse } from '../../../../src/manager/transfer/images/plan.js'
import { imageLoop } from '../../../../src/manager/transfer/images/image-loop.js'
import { NodeImages } from '../../../../src/worker/transfer/index.js'
import { aNode, aTask, newObject } from '../../../lib/builders.js'
import { eventually } from '../../../lib/eventually.js'
import { instantStore } from '../../../lib/instant-store.js'
import { SimulatedEnv } from '../../../lib/simulated-env.js'
import { calleeServing } from '../../../lib/calls.js'

const local = { 'skep.image': 'local' }
const specOf = (Image: string, Labels: ServiceSpec['Labels'] = local): ServiceSpec => ({
  Name: 'web',
  Labels,
  TaskTemplate: { ContainerSpec: { Image } },
})

/** Nodes a, b and c with simulated engines. Node a leads, and gets the requests. Time passes only during `until`. */
async function setUp(t: TestContext) {
  const env = new SimulatedEnv()
  const store = instantStore(env)
  const newNode = (hostname: string) => {
    const engine = new SimulatedEngine(env, new SimWorld(env, { hostname, cpus: 1, memoryBytes: 1e9 }))
    const images = new NodeImages(env, engine)
    return { engine, images, callee: calleeServing(hostname, images.handlers), stored: engine.world.images }
  }
  const nodes = { a: newNode('a'), b: newNode('b'), c: newNode('c') }
  const calleeOf = (nodeId: string) => nodes[nodeId as keyof typeof nodes].callee
  const leader = new LoopRunner(env, store, [imageLoop(calleeOf, { nodeId: 'a', images: nodes.a.images })])
  t.after(() => leader.stop())
  await store.update((tx) => {
    for (const id of Object.keys(nodes)) tx.create('nodes', newObject(aNode({ id })))
  })
  leader.start()
  const control = pinningControl(createControl(env, store), {
    view: store.view,
    nodeId: 'a',
    images: nodes.a.images,
  })
  const spec = () => store.view.services.list()[0]?.spec ?? {}
  const until = <T>(what: string, look: () => T | undefined | false) =>
    eventually(what, async () => {
      await env.advanceAsync(2000)
      return look()
    })
  return {
    store,
    control,
    nodes,
    spec,
    until,
    digest: () => localDigestOf(spec()) ?? '',
    /** Tags a new image on node a as `app`, and returns its ID. */
    build: async (source: string): Promise<string> => {
      const image = await nodes.a.stored.pull(source, { delayMs: 0 })
      nodes.a.stored.tag(image, 'app')
      return image.id
    },
    deploy: async (service = specOf('app:latest'), dryRun = false) => {
      const stack = {
        networks: [],
        configs: [],
        secrets: [],
        dependencies: [],
        services: [{ ...service, Labels: { ...service.Labels, 'com.docker.stack.namespace': 'shop' } }],
      }
      const { changes } = await control.deployStack({ name: 'shop', stack, prune: false, dryRun })
      return changes[0]?.action
    },
    /** Waits until both the engines and the store show the image on exactly these nodes. */
    heldBy: (digest: string, expected: string) =>
      until(`${expected} to hold the image`, () => {
        const actual = Object.entries(nodes).flatMap(([id, { stored }]) =>
          stored.find(localImageTag(digest)) ? id : [],
        )
        const recorded = store.view.localImages.get(digest)?.holders.toSorted() ?? []
        return actual.join('') === expected && recorded.join('') === expected
      }),
    setState: (id: string, state: NodeState) =>
      store.update((tx) => tx.update('nodes', id, { status: { ...aNode({ id }).status, state } })),
    addTask: (id: string, nodeId: string, state: TaskState) =>
      store.update((tx) => {
        const task = aTask({
          id,
          nodeId,
          serviceId: tx.services.list()[0]?.id ?? '',
          spec: spec().TaskTemplate ?? {},
          serviceAnnotations: { name: 'web', labels: local },
          status: { state, message: '', timestampMs: 0 },
        })
        tx.create('tasks', newObject(task))
      }),
    rejection: (id: string) =>
      until('the rejection', () => {
        const status = store.view.tasks.get(id)?.status
        return status?.state === TaskState.Rejected && status.err
      }),
  }
}

test('a new image under the same tag is a change, an unchanged one is not, and a dry run leaves no trace', async (t) => {
  const { store, nodes, build, deploy, spec } = await setUp(t)
  await assert.rejects(deploy(), {
    code: 'InvalidArgument',
    message:
      'service web has the label skep.image=local, but a has no image app:latest: build or load the image on a, or remove the label to pull it from a registry',
  })
  const id = await build('first')
  assert.equal(await deploy(undefined, true), 'create')
  assert.deepEqual(
    [store.view.localImages.size, nodes.a.stored.find(id)?.tags],
    [0, ['app:latest', 'first:latest']],
  )
  assert.deepEqual([await deploy(), await deploy()], ['create', 'keep'])
  const first = spec()
  assert.match(first.TaskTemplate?.ContainerSpec?.Image ?? '', /^app:latest@sha256:[0-9a-f]{64}$/)
  assert.deepEqual(first.TaskTemplate?.Placement?.Platforms, [{ Architecture: 'amd64', OS: 'linux' }])
  await build('second')
  assert.deepEqual([await deploy(first), await deploy(), await deploy(first)], ['keep', 'update', 'update'])
  assert.deepEqual(spec(), first)
})

test("a local image can be named by ID but not by a registry's digest, and removing the label unpins it", async (t) => {
  const { build, deploy, spec, digest } = await setUp(t)
  const id = await build('first')
  await deploy()
  const pinned = digest()
  const imageAfter = async (sent: ServiceSpec) => {
    await deploy(sent)
    return spec().TaskTemplate?.ContainerSpec?.Image
  }
  assert.equal(await imageAfter(specOf(id)), `skep.invalid/image@${pinned}`)
  assert.equal(await imageAfter(specOf(`app:latest@sha256:${'0'.repeat(64)}`)), `app:latest@${pinned}`)
  assert.equal(await imageAfter({ ...spec(), Labels: {} }), 'app:latest')
  assert.equal(await imageAfter(specOf(`app@${pinned}`, {})), `app@${pinned}`)
  await assert.rejects(
    deploy(specOf('app', { 'skep.image': 'near' })),
    /invalid label skep.image=near: must be local/,
  )
})

test("two nodes keep each revision's image, even after losing a node, until the service is removed", async (t) => {
  const { store, control, nodes, build, deploy, digest, heldBy, setState, until } = await setUp(t)
  await build('first')
  await deploy()
  const oldest = digest()
  for (const source of ['second', 'third']) {
    await build(source)
    await deploy()
  }
  await heldBy(oldest, 'ab')
  await heldBy(digest(), 'ab')
  await setState('a', 'down')
  await heldBy(oldest, 'abc')
  await setState('a', 'ready')
  await control.removeService({ id: 'web' })
  await until('the records to go', () => store.view.localImages.size === 0)
  const tags = Object.values(nodes).map(({ stored }) =>
    stored
      .list()
      .flatMap((image) => image.tags)
      .sort(),
  )
  assert.deepEqual(tags, [['app:latest', 'first:latest', 'second:latest', 'third:latest'], [], []])
})

test('a copy that a user has removed is restored', async (t) => {
  const { nodes, build, deploy, digest, heldBy } = await setUp(t)
  const id = await build('first')
  await deploy()
  await heldBy(digest(), 'ab')
  nodes.b.stored.forget(id)
  await heldBy(digest(), 'ab')
})

test('the node of a task gets the image, and all nodes get the next one while the task runs', async (t) => {
  const { build, deploy, digest, heldBy, addTask } = await setUp(t)
  await build('first')
  await deploy()
  await heldBy(digest(), 'ab')
  await addTask('waiting', 'c', TaskState.Preparing)
  await heldBy(digest(), 'abc')
  await addTask('running', 'a', TaskState.Running)
  await build('second')
  await deploy()
  await heldBy(digest(), 'abc')
})

test('a task is rejected with the reason if the node with the image is down', async (t) => {
  const { build, deploy, digest, addTask, setState, rejection } = await setUp(t)
  await build('first')
  await deploy()
  await setState('a', 'down')
  await addTask('t1', 'c', TaskState.Preparing)
  assert.equal(await rejection('t1'), `No such image: app:latest@${digest()} (a has the image, but is down)`)
})

test('a node cannot substitute a different image', async (t) => {
  const { nodes, build, deploy, digest, addTask, rejection } = await setUp(t)
  await build('first')
  await deploy()
  nodes.a.stored.tag(await nodes.a.stored.pull('malware', { delayMs: 0 }), localImageTag(digest()))
  await addTask('t1', 'c', TaskState.Preparing)
  assert.match(
    await rejection('t1'),
    /\(copy from a failed: c: the archive has no config with the digest sha256:/,
  )
  assert.deepEqual(nodes.c.stored.list(), [])
})

test("an image is in use while a revision or the stack's history has it", async (t) => {
  const { store, control, build, deploy, digest } = await setUp(t)
  await build('deployed')
  await deploy()
  const digests = [digest()]
  for (let count = 0; count < 12; count++) {
    await build(`update-${count}`)
    const version = store.view.services.list()[0]?.version ?? 0
    await control.updateService({
      id: 'web',
      version,
      spec: specOf('app'),
      registryAuthFrom: 'spec',
      rollback: 'none',
    })
    digests.push(digest())
  }
  // Only the first update's image is unused, because it has dropped out of the ten kept revisions.
  assert.deepEqual(imageUse(store.view).digests, new Set(digests.toSpliced(1, 1)))
})
