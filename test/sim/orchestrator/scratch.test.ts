import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkStackData } from '../../../src/manager/data/check-stack.js'
import { database, required, scratch, specOf, World, type Options } from './data-world.js'

const path = { sources: ['/srv/db'] }
const records = (world: World) => world.store.view.localVolumes.list().map(({ source }) => source)

const kinds: Readonly<Record<string, readonly [Options, waits: boolean]>> = {
  'a named volume': [{}, true],
  'a bind mount': [path, false],
  'a bind mount with skep.backup': [{ ...path, Labels: { 'skep.backup': '@daily' } }, true],
  'a bind mount that skep.data names': [{ ...path, Labels: { 'skep.data': '/0/' } }, true],
  'a volume that skep.scratch names': [{ Labels: { 'skep.scratch': '/0' } }, false],
  'a volume beside scratch': [{ sources: ['cache', 'data'], Labels: { 'skep.scratch': '/0' } }, true],
  'one data path among scratch': [{ Labels: { ...scratch, 'skep.data': '/0' } }, true],
  'both labels': [{ Labels: { ...scratch, ...required } }, false],
}
for (const [kind, [options, waits]] of Object.entries(kinds)) {
  test(`a service with ${kind} ${waits ? 'waits for' : 'leaves'} its dead node`, async () => {
    const { world, db, dataNode } = await database(options)
    await world.settled(world.setNodeState(dataNode, 'down'))
    assert.deepEqual([world.running(db).length, records(world).length], waits ? [0, 1] : [1, 0])
    assert.deepEqual(world.dropped(), [])
  })
}

const replicated: Readonly<Record<string, readonly [Options, running: number]>> = {
  'one name': [{}, 3],
  'a name from a template': [{ sources: ['data-{{.Task.Slot}}'] }, 2],
  'one replica for each node': [{ task: { Placement: { MaxReplicas: 1 } } }, 2],
  'skep.data': [{ Labels: required }, 2],
  'skep.volume-copies': [{ Labels: { 'skep.volume-copies': 'per-node' } }, 2],
  'skep.backup': [{ Labels: { 'skep.backup': '@daily' } }, 2],
}
for (const [kind, [options, running]] of Object.entries(replicated)) {
  test(`${running} of 3 replicas with a volume and ${kind} run after a drain, or the loss of a node`, async () => {
    for (const isDrain of [true, false]) {
      const world = await World.create()
      const web = await world.deploy('web', { replicas: 3, ...options })
      await world.settled(
        isDrain ? world.setAvailability('node001', 'drain') : world.setNodeState('node001', 'down'),
      )
      assert.deepEqual([world.running(web).length, records(world).length], running === 3 ? [3, 0] : [2, 3])
    }
  })
}

test('recorded data stays data with more replicas', async () => {
  const { world, db, dataNode } = await database()
  await world.scale(db, 2)
  await world.settled(world.setNodeState(dataNode, 'down'))
  assert.match(world.reason(db), /which is down/)
})

test("the replicas' scratch does not become data while they leave", async () => {
  const world = await World.create()
  const web = await world.deploy('web', { replicas: 3 })
  await world.scale(web, 0)
  await world.scale(web, 3)
  assert.deepEqual(records(world), [])
  await world.settled(world.write((tx) => tx.remove('services', web)))
  assert.deepEqual(records(world), [])
})

test('scratch prefers its last node, even if only the old task has the port there', async () => {
  const EndpointSpec = { Ports: [{ TargetPort: 1, PublishedPort: 1, PublishMode: 'host' }] }
  for (const options of [path, { ...path, EndpointSpec }]) {
    const { world, db, dataNode } = await database(options)
    await world.update(db)
    assert.equal(world.where(db), dataNode)
  }
})

test('scratch ties no replicas together, and an update spreads them again', async () => {
  const world = await World.create()
  const web = await world.deploy('web', { replicas: 3, Labels: { ...scratch, 'skep.volume-copies': 'one' } })
  const nodes = () => new Set(world.where(web).split(',')).size
  assert.equal(nodes(), 3)
  await world.settled(world.setNodeState('node001', 'down'))
  await world.setNodeState('node001', 'ready')
  await world.update(web)
  assert.equal(nodes(), 3)
})

test('the status of a waiting service has the label that frees it', async () => {
  const { world, db, dataNode } = await database({ sources: ['a', 'b'], Labels: { 'skep.scratch': '/0' } })
  await world.settled(world.updateNode(dataNode, { spec: { Availability: 'drain' } }))
  const problem = world.problems().open.find(({ services }) => services.includes('db'))
  assert.equal(
    problem?.remedies.at(-1)?.command?.join(' '),
    'docker service update --detach --label-add skep.scratch=/0,/1 db',
  )
  await world.settled(world.updateService(db, (spec) => ({ ...spec, Labels: { 'skep.scratch': '/0,/1' } })))
  assert.deepEqual([world.running(db).length, records(world)], [1, []])
})

test('recorded data stays data when an update drops the label', async () => {
  const { world, db, dataNode } = await database({ ...path, Labels: required })
  await world.settled(world.updateService(db, () => specOf('db', path)))
  await world.settled(world.setNodeState(dataNode, 'down'))
  assert.match(world.reason(db), /which is down/)
})

test('a new release directory and a dropped scratch mount are no problem', async () => {
  const { world, db } = await database({
    sources: ['/releases/1', 'cache'],
    Labels: { 'skep.scratch': '/1' },
  })
  await world.settled(world.updateService(db, () => specOf('db', { sources: ['/releases/2'] })))
  assert.deepEqual([world.running(db).length, world.problems().open], [1, []])
})

test('a global service has data only if it says so', async () => {
  const world = await World.create()
  await world.deploy('agent', { Mode: { Global: {} } })
  const logs = await world.deploy('logs', { Mode: { Global: {} }, sources: ['logs'], Labels: required })
  assert.deepEqual(records(world), ['logs', 'logs', 'logs'])
  await world.update(logs)
  assert.equal(world.store.view.localVolumes.by('replica', 'logs.0').length, 3)
})

test('a new path in skep.data must have a mount, but an old one may lose it', async () => {
  const world = await World.create()
  const create = (label: string) =>
    world.command((control) =>
      control.createService({ spec: specOf('db', { Labels: { 'skep.data': label } }) }),
    )
  await assert.rejects(
    create('/typo'),
    /skep.data names \/typo, but the service has no named volume or bind mount there/,
  )
  await assert.rejects(create('data'), /want all, or absolute paths/)
  const { id } = await create('/0')
  const { version, spec } = world.service(id)
  const bare = { ...spec, TaskTemplate: { ContainerSpec: { Image: 'app:1' } } }
  await world.command((control) =>
    control.updateService({ id, version, spec: bare, registryAuthFrom: 'spec', rollback: 'none' }),
  )
})

test('data keeps its record when it moves to another path among scratch', async () => {
  const declaring = (path: string) => ({ Labels: { ...scratch, 'skep.data': path } })
  const { world, db, dataNode } = await database(declaring('/0'))
  await world.setNodeState(dataNode, 'down')
  await world.settled(
    world.updateService(db, () => specOf('db', { ...declaring('/1'), sources: ['other', 'data'] })),
  )
  assert.match(world.reason(db), /which is down/)
})

test('scratch that becomes data keeps the files in use, and is ambiguous only without a task', async () => {
  const files = { isLocal: true, exists: true, hasFiles: true }
  for (const role of ['db', 'changed']) {
    const { world, db, dataNode } = await database({ Labels: scratch })
    for (const { id } of world.store.view.nodes.list()) world.disks.set(`${id} data`, files)
    const spec = specOf('db', { role })
    await checkStackData(world.store.view, [spec], [], async () => [files])
    await world.settled(world.updateService(db, () => spec))
    assert.deepEqual(
      [world.where(db), world.store.view.localVolumes.by('replica', 'db.1')[0]?.nodeId],
      [dataNode, dataNode],
    )
  }
  const { world } = await database({ Labels: scratch, replicas: 0 })
  await assert.rejects(
    checkStackData(world.store.view, [specOf('db', {})], [], async () => [files]),
    /cannot know which/,
  )
})
