// How the record of the data follows the user's word and the disks.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createMove } from '../../../src/manager/control/volume-moves.js'
import { noteRemoval, recordDataNodes } from '../../../src/manager/data/choices.js'
import { ensureCopy, markCopyOld } from '../../../src/manager/data/copies.js'
import { markDataUnconfirmed } from '../../../src/manager/data/locate.js'
import { lockVolumes } from '../../../src/manager/data/moves.js'
import type { DataFacts } from '../../../src/model/volumes/data-check.js'
import { stackLabel } from '../../../src/model/stacks/stack.js'
import { composed, data, database, on, required, specOf, World, type Options } from './data-world.js'

const files = { isLocal: true, exists: true, hasFiles: true }
const othersThan = (dataNode: string) => ['node001', 'node002', 'node003'].filter((id) => id !== dataNode)

/** A database whose record has the marker `directory` from the time 100. */
async function startWithMarker(options: Options = {}) {
  const { world, db, dataNode } = await database(options)
  const marker = { id: 'directory', atMs: 100, nodeId: dataNode }
  await world.write((tx) => void tx.update('localVolumes', ensureCopy(tx, data, dataNode).id, { marker }))
  world.disks.set(`${dataNode} data`, { ...files, marker })
  const [other = '', third = ''] = othersThan(dataNode)
  const remove = (atMs = 200) =>
    world.settled(world.write((tx) => noteRemoval(tx, dataNode, { name: 'data', atMs })))
  return { world, db, dataNode, other, third, marker, remove }
}

test('after docker volume rm, the files that the user creates on any node are the data', async () => {
  const { world, db, dataNode, other, remove } = await startWithMarker()
  await world.scale(db, 0)
  world.disks.delete(`${dataNode} data`)
  await remove()
  world.disks.set(`${other} data`, files)
  await world.scale(db, 1)
  assert.deepEqual([world.where(db), world.problems().open], [other, []])
})

test('after docker volume rm, nothing waits for the node, and no task takes an old copy', async () => {
  const { world, db, dataNode, other, third, marker, remove } = await startWithMarker()
  world.disks.set(`${other} data`, files)
  await world.command((control) => control.useVolume({ name: 'data', nodeId: other, marker }))
  await world.command((control) => control.useVolume({ name: 'data', nodeId: dataNode, marker }))
  await world.scale(db, 0)
  await remove()
  await world.setNodeState(dataNode, 'down')
  await world.scale(db, 1)
  assert.equal(world.where(db), third)
})

test('a late report of docker volume rm does not forget newer data', async () => {
  const { world, remove } = await startWithMarker()
  await remove(99)
  assert.equal(world.store.view.localVolumes.countBy('replica', 'db.1'), 1)
})

test('the node of an old copy writes that into its marker, also if it was down', async () => {
  const { world, dataNode } = await startWithMarker()
  await world.settled(world.setNodeState(dataNode, 'down'))
  await world.command((control) => control.forgetVolume({ name: 'data' }))
  const oldSinceMs = () => world.disks.get(`${dataNode} data`)?.marker?.oldSinceMs
  assert.equal(oldSinceMs(), undefined)
  await world.settled(world.setNodeState(dataNode, 'ready'))
  assert.ok(oldSinceMs())
})

type Disk = Partial<NonNullable<DataFacts['marker']>> | 'missing' | 'down'
const oldCopy = { oldSinceMs: 150 }
const usedThere = { atMs: 200, nodeId: 'other' }

const restores: Readonly<
  Record<string, readonly [dataNode: Disk, other: Disk, outcome: 'dataNode' | 'other' | RegExp]>
> = {
  'nothing has changed': [{}, 'missing', 'dataNode'],
  'another node is down': [{}, 'down', 'dataNode'],
  'the volume was moved': [oldCopy, usedThere, 'other'],
  'the volume was moved, and not used since': [oldCopy, {}, 'other'],
  'the old copy has no mark yet': [{}, usedThere, 'other'],
  'the old copy was removed': ['missing', usedThere, 'other'],
  'the volume was moved there and back': [{ atMs: 300 }, { ...usedThere, ...oldCopy }, 'dataNode'],
  'a backup was restored elsewhere': [oldCopy, { ...usedThere, id: 'new' }, 'other'],
  'the newest copy is on a dead node': [oldCopy, 'down', /no node has shown it since/],
  'somebody has copied the directory of a missing disk': ['missing', { atMs: 200 }, /has that directory now/],
  'the host has joined again as another node': [
    'down',
    { atMs: 2000 },
    /has that directory now: run 'skep volume use data \S+' to keep these files, which were in use at \S+02Z/,
  ],
  'two directories were in use': [{}, { ...usedThere, id: 'new' }, /has found newer files on node/],
}
for (const [history, [atDataNode, atOther, outcome]] of Object.entries(restores)) {
  test(`a restored swarm ${typeof outcome === 'string' ? 'finds the data' : 'waits'} if ${history}`, async () => {
    const { world, db, dataNode, other, marker } = await startWithMarker()
    await world.scale(db, 0)
    for (const [node, disk] of [
      [dataNode, atDataNode],
      [other, atOther],
    ] as const) {
      if (disk === 'down') await world.setNodeState(node, 'down')
      else if (disk === 'missing') world.disks.delete(`${node} data`)
      else
        world.disks.set(`${node} data`, {
          ...files,
          marker: { ...marker, ...disk, ...(disk.nodeId && { nodeId: node }) },
        })
    }
    await world.write(markDataUnconfirmed)
    await world.scale(db, 1)
    if (typeof outcome === 'string') assert.equal(world.where(db), { dataNode, other }[outcome])
    else assert.match(world.reason(db), outcome)
  })
}

/** Restores a swarm while `other` is down, and lets the database write. Then `other` returns with this marker. */
async function returnedWith(change: Exclude<Disk, string>, { wasOld = false } = {}) {
  const { world, db, dataNode, other, marker } = await startWithMarker()
  const theirs = { ...marker, atMs: 200, nodeId: other, ...change }
  world.disks.set(`${dataNode} data`, { ...files, marker: { ...marker, atMs: 150 } })
  world.disks.set(`${other} data`, { ...files, marker: theirs })
  await world.setNodeState(other, 'down')
  if (wasOld) await world.write((tx) => markCopyOld(tx, ensureCopy(tx, data, other)))
  await world.settled(world.write(markDataUnconfirmed))
  const { questions } = world
  const written = { marker: { ...marker, atMs: 900 } }
  world.disks.set(`${dataNode} data`, { ...files, ...written })
  await world.settled(
    world.write((tx) => tx.update('localVolumes', ensureCopy(tx, data, dataNode).id, written)),
  )
  assert.deepEqual(
    [world.where(db), world.problems().open.map(({ kind }) => kind), world.questions],
    [dataNode, ['node-down'], questions],
  )
  world.muteNodes.add(other)
  await world.setNodeState(other, 'ready')
  await world.run(1000)
  world.muteNodes.clear()
  await world.run(20_000)
  const isMarkedOld = () => world.disks.get(`${other} data`)?.marker?.oldSinceMs !== undefined
  return { world, db, dataNode, other, theirs, isMarkedOld }
}

test('a restored swarm names the newer files of a node that returns, and the user can switch to them', async () => {
  const { world, db, dataNode, other, theirs } = await returnedWith({ id: 'new' })
  const [problem] = world.problems().open
  assert.match(problem?.text ?? '', new RegExp(`^${other} has returned with newer files in volume data`))
  assert.deepEqual(
    [world.where(db), problem?.remedies.map(({ command }) => command?.join(' '))],
    [dataNode, [`skep volume use data ${other}`, `skep volume forget data --node ${other}`]],
  )
  await world.command((control) => control.useVolume({ name: 'data', nodeId: other, marker: theirs }))
  assert.deepEqual([world.where(db), world.problems().open], [other, []])
})

test('newer files that the backup calls old are marked only once the user forgets them', async () => {
  const { world, db, dataNode, other, isMarkedOld } = await returnedWith({}, { wasOld: true })
  assert.deepEqual([world.problems().open.length, isMarkedOld()], [1, false])
  await world.command((control) => control.forgetVolume({ name: 'data', node: other }))
  assert.deepEqual([world.where(db), world.problems().open, isMarkedOld()], [dataNode, [], true])
})

test('a node that returns to a restored swarm with older, retired or copied files is no problem', async () => {
  for (const change of [{ atMs: 120 }, oldCopy, { nodeId: 'elsewhere' }]) {
    const { world, isMarkedOld } = await returnedWith(change, { wasOld: true })
    assert.deepEqual([world.problems().open, isMarkedOld()], [[], true], JSON.stringify(change))
  }
})

test('a restored swarm marks no copy as old before it has found the data', async () => {
  const { world, db, dataNode, other, marker } = await startWithMarker()
  await world.scale(db, 0)
  // After the backup, the user has chosen the old copy, whose node was down until then.
  world.disks.set(`${dataNode} data`, { ...files, marker: { ...marker, ...oldCopy } })
  world.disks.set(`${other} data`, { ...files, marker: { ...marker, atMs: 200, nodeId: other } })
  world.muteNodes.add(other)
  await world.write((tx) => {
    markCopyOld(tx, ensureCopy(tx, data, other))
    markDataUnconfirmed(tx)
  })
  await world.run(100)
  world.muteNodes.clear()
  await world.scale(db, 1)
  assert.equal(world.where(db), other)
})

test('a restored swarm marks an old copy once it has found the data', async () => {
  const { world, other, marker } = await startWithMarker()
  world.disks.set(`${other} data`, { ...files, marker: { ...marker, atMs: 50 } })
  await world.settled(
    world.write((tx) => {
      markCopyOld(tx, ensureCopy(tx, data, other))
      markDataUnconfirmed(tx)
    }),
  )
  assert.ok(world.disks.get(`${other} data`)?.marker?.oldSinceMs)
})

test('a restored swarm does not repeat a move that has ended after the backup', async () => {
  const { world, db, dataNode, other, marker } = await startWithMarker()
  const end = (nodeId: string) => ({ nodeId, hostname: nodeId })
  const move = { id: 'move', volumes: ['data'], from: end(dataNode), to: end(other), replace: true }
  await world.settled(
    world.write((tx) => lockVolumes(tx, tx.volumeMoves.get(createMove(tx, move).id) ?? assert.fail())),
  )
  world.disks.set(`${dataNode} data`, { ...files, marker: { ...marker, ...oldCopy } })
  world.disks.set(`${other} data`, { ...files, marker: { ...marker, atMs: 200, nodeId: other } })
  await world.settled(world.write(markDataUnconfirmed))
  assert.deepEqual([world.store.view.volumeMoves.get('move')?.state, world.where(db)], ['cancelled', other])
})

test('a restored swarm takes no empty directory for data that never got a marker', async () => {
  const { world, db, dataNode } = await database()
  await world.scale(db, 0)
  world.disks.set(`${dataNode} data`, { ...files, hasFiles: false })
  await world.write(markDataUnconfirmed)
  await world.scale(db, 1)
  assert.match(world.reason(db), /no node has shown it since/)
})

test('a restored swarm names the server that had the data, and not the one in its place', async () => {
  const { world, db, dataNode } = await database()
  await world.scale(db, 0)
  world.disks.set(`${dataNode} data`, { ...files, hasFiles: false })
  await world.write((tx) => {
    markDataUnconfirmed(tx)
    tx.update('nodes', dataNode, { description: { ...tx.nodes.get(dataNode)?.description, Hostname: 'new' } })
  })
  await world.scale(db, 1)
  assert.match(world.reason(db), new RegExp(`was on ${dataNode} before the swarm was restored`))
})

test('a host that joins again gets its tasks back, unless its directory is older', async () => {
  for (const [atMs, isBack] of [
    [100, true],
    [99, false],
  ] as const) {
    const { world, db, dataNode, other, marker } = await startWithMarker()
    await world.settled(world.setNodeState(dataNode, 'down'))
    world.disks.set(`${other} data`, { ...files, marker: { ...marker, atMs } })
    await world.run(60_000)
    assert.equal(world.where(db), '', 'the old node may still run the task')
    await world.settled(world.removeNode(dataNode))
    assert.equal(world.where(db), isBack ? other : '')
  }
})

/** Takes the database's node down, and lets a newer node appear with its name, address and directory. */
async function rejoined({
  addr = '192.0.2.1',
  atMs = 100,
  isRenamed = false,
  isRestored = false,
  isPinned = false,
}) {
  const { world, db, dataNode, other, marker } = await startWithMarker()
  const nodeOf = (id: string) => world.store.view.nodes.get(id) ?? assert.fail()
  const pin = (constraint: string) =>
    world.settled(
      world.updateService(db, () => specOf('db', { task: { Placement: { Constraints: [constraint] } } })),
    )
  const label = (id: string) =>
    world.settled(world.updateNode(id, { spec: { ...nodeOf(id).spec, Labels: { db: 'yes' } } }))
  if (isPinned) {
    await label(dataNode)
    await pin('node.labels.db==yes')
  }
  await world.settled(
    world.updateNode(dataNode, { status: { state: 'down', message: '', addr: '192.0.2.1' } }),
  )
  if (isRestored) await world.write(markDataUnconfirmed)
  const { spec, role, description } = nodeOf(other)
  await world.settled(world.removeNode(other))
  world.disks.set(`${other} data`, { ...files, marker: { ...marker, atMs } })
  await world.settled(
    world.write((tx) =>
      tx.create('nodes', {
        id: other,
        spec,
        role,
        description: { ...description, Hostname: isRenamed ? other : dataNode },
        status: { state: 'ready', message: '', addr },
      }),
    ),
  )
  return { world, db, other, pin, label }
}

test('a host that joins again at its address gets its tasks back while its old node is still listed', async () => {
  const { world, db, other } = await rejoined({})
  assert.equal(
    world.problems().open[0]?.remedies[0]?.text,
    'Its host has joined again as a new node. Remove the old one.',
  )
  assert.deepEqual([world.where(db), world.store.view.localVolumes.size], [other, 1])
})

test('a clone, an older disk and the host of a restored swarm do not take the place of a down node', async () => {
  for (const doubt of [{ addr: '192.0.2.2' }, { isRenamed: true }, { atMs: 99 }, { isRestored: true }]) {
    const { world, db } = await rejoined(doubt)
    assert.equal(world.where(db), '', JSON.stringify(doubt))
  }
})

for (const change of ['label', 'constraint']) {
  test(`a pinned task returns to a host that has joined again, after a new ${change}`, async () => {
    const { world, db, other, pin, label } = await rejoined({ isPinned: true })
    assert.equal(world.where(db), '')
    await (change === 'label' ? label(other) : pin(`node.id==${other}`))
    assert.equal(world.where(db), other)
  })
}

test('a task that is pinned to files that the user has copied says how to use them', async () => {
  const { world, db, other } = await startWithMarker()
  await world.scale(db, 0)
  world.disks.set(`${other} data`, files)
  await world.settled(world.updateService(db, () => specOf('db', { task: on(other) })))
  assert.match(world.reason(db), /'skep volume use data NODE' to switch to NODE, after you have copied/)
  await world.command((control) => control.useVolume({ name: 'data', nodeId: other, marker: { atMs: 200 } }))
  assert.equal(world.where(db), other)
})

test('a host that has joined again has no old copy, so the user can replace its volume', async () => {
  const { world, db, dataNode, other, marker } = await startWithMarker()
  world.disks.set(`${other} data`, { ...files, marker })
  await world.updateNode(other, { description: { Hostname: dataNode } })
  await world.settled(world.removeNode(dataNode))
  await world.scale(db, 0)
  await world.write((tx) => noteRemoval(tx, other, { name: 'data', atMs: 200 }))
  world.disks.set(`${other} data`, files)
  await world.scale(db, 1)
  assert.deepEqual([world.where(db), world.store.view.localVolumes.size], [other, 1])
})

test('after a prune and forget, a task starts where the old copy is gone', async () => {
  const { world, db, dataNode, other, third } = await startWithMarker()
  await world.scale(db, 0)
  await world.write((tx) => [other, third].map((node) => markCopyOld(tx, ensureCopy(tx, data, node))))
  world.disks.clear()
  for (const node of [other, third]) world.disks.set(`${node} data`, files)
  await world.command((control) => control.forgetVolume({ name: 'data' }))
  await world.scale(db, 1)
  assert.equal(world.where(db), dataNode)
})

const reading = (Source: string): Options => ({
  Labels: { 'skep.data': '/in' },
  task: {
    ContainerSpec: { Image: 'dump', Mounts: [{ Type: 'bind', Source, Target: '/in', ReadOnly: true }] },
  },
})

test('a service that only reads a path follows the data, also after a move by hand', async () => {
  const world = await World.create()
  const db = await world.deploy('db', { sources: ['/srv/db'], Labels: composed, task: on('node001') })
  await world.settled(world.updateService(db, () => specOf('db', { sources: ['/srv/db'], Labels: composed })))
  const readers = [
    await world.deploy('all', reading('/srv')),
    await world.deploy('wal', reading('/srv/db/wal')),
  ]
  assert.deepEqual(
    readers.map((id) => world.where(id)),
    ['node001', 'node001'],
  )
  await world.command((control) =>
    control.useVolume({ name: '/srv/db', nodeId: 'node002', marker: { atMs: 5 } }),
  )
  assert.deepEqual(
    [db, ...readers].map((id) => world.where(id)),
    ['node002', 'node002', 'node002'],
  )
})

test('a deployment places new data without a constraint, and never moves data that was used', async () => {
  const world = await World.create()
  await world.loadNode('node003')
  const options = { sources: ['/srv/db', 'db-{{.Task.Slot}}'], Labels: composed }
  const deploy = (nodeId: string) =>
    world.settled(
      world.write((tx) => {
        const db =
          tx.services.get('db') ??
          tx.create('services', { id: 'db', spec: specOf('db', options), specVersion: 0 })
        recordDataNodes(
          tx,
          [db],
          ['/0', '/1'].map((target) => ({ serviceName: 'db', target, nodeId })),
        )
      }),
    )
  await deploy('node003')
  await deploy('node001')
  await world.update('db')
  assert.deepEqual([world.where('db'), world.store.view.localVolumes.size], ['node003', 2])
})

test("a removed stack's data is neither a problem nor a warning, even on a dead node", async () => {
  const { world, db, dataNode } = await startWithMarker({ Labels: { [stackLabel]: 'shop' } })
  await world.command((control) => control.removeService({ id: db }))
  await world.settled(world.setNodeState(dataNode, 'down'))
  const { open, warnings } = world.problems()
  assert.deepEqual(
    open.filter(({ services }) => services.includes('db')),
    [],
  )
  assert.deepEqual(warnings, [])
})

test('after docker volume rm, a replica takes what the user has unpacked, and not the copy of another', async () => {
  for (const Replicas of [1, 2]) {
    const world = await World.create()
    const db = await world.deploy('db', { replicas: 2, Labels: required })
    const [first = '', second = ''] = world.where(db).split(',')
    const [third] = othersThan(first).filter((node) => node !== second)
    await world.scale(db, 0)
    await world.write((tx) => noteRemoval(tx, first, { name: 'data', atMs: 1 }))
    world.disks.set(`${second} data`, files).set(`${third} data`, files)
    await world.scale(db, Replicas)
    assert.equal(world.where(db), [third, second].slice(0, Replicas).join())
    assert.equal(world.store.view.localVolumes.size, 2)
  }
})

test('after docker volume rm, a task prefers the same node, also if the name has a template', async () => {
  const { world, db, dataNode } = await database({ sources: ['d-{{.Node.ID}}'] })
  await world.scale(db, 0)
  await world.write((tx) => noteRemoval(tx, dataNode, { name: `d-${dataNode}`, atMs: 1 }))
  assert.equal(world.store.view.localVolumes.countBy('replica', 'db.1'), 0)
  await world.scale(db, 1)
  assert.equal(world.where(db), dataNode)
})

test('a restored swarm lets the user choose between the moved directory and a foreign one', async () => {
  const { world, db, dataNode, other, third, marker } = await startWithMarker()
  await world.scale(db, 0)
  world.disks
    .set(`${dataNode} data`, { ...files, marker: { ...marker, ...oldCopy } })
    .set(`${other} data`, { ...files, marker: { ...marker, atMs: 200, nodeId: other } })
    .set(`${third} data`, { ...files, marker: { id: 'foreign', atMs: 201, nodeId: third } })
  await world.write(markDataUnconfirmed)
  await world.scale(db, 1)
  assert.match(world.reason(db), /has found newer files/)
})

test('a restored swarm does not wait for long for a silent node, nor ask for data that nobody needs', async () => {
  const { world, db, dataNode, other } = await startWithMarker()
  await world.settled(world.removeService(await world.deploy('gone', { sources: ['gone'] })))
  await world.scale(db, 0)
  world.muteNodes.add(other)
  await world.write(markDataUnconfirmed)
  await world.scale(db, 1)
  assert.equal(world.where(db), dataNode)
  const { questions } = world
  await world.run(600_000)
  assert.equal(world.questions, questions)
})

test("a deployment decides where a read-only directory is, whatever another stack's parent directory or an earlier record says", async () => {
  const world = await World.create()
  const Labels = { ...composed, [stackLabel]: 'tools' }
  await world.deploy('files', { sources: ['/srv'], Labels, task: on('node002') })
  for (const nodeId of ['node001', 'node003']) {
    await world.settled(
      world.write((tx) => {
        const web = tx.create('services', {
          id: nodeId,
          spec: specOf('web', reading('/srv/site')),
          specVersion: 0,
        })
        recordDataNodes(tx, [web], [{ serviceName: 'web', target: '/in', nodeId }])
      }),
    )
    assert.equal(world.where(nodeId), nodeId)
    await world.settled(world.removeService(nodeId))
  }
})
