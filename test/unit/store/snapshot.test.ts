import assert from 'node:assert/strict'
import { test } from 'node:test'
import { decodeSnapshot, encodeSnapshot } from '../../../src/store/snapshot.js'
import type { StoredObject } from '../../../src/store/spec-sharing.js'
import { aNode, aService, aTask, newObject } from '../../lib/fakes/builders.js'
import { memoryStore } from '../../lib/fakes/memory-log.js'
import { SimulatedEnv } from '../../lib/fakes/simulated-env.js'
import { realEnv } from '../../lib/cluster/real-env.js'
import { stateHash } from '../../lib/cluster/state-hash.js'

async function filled() {
  const { store } = memoryStore(new SimulatedEnv())
  await store.update((tx) => {
    const TaskTemplate = { ContainerSpec: { Image: 'büsybox\n' } }
    tx.create('services', newObject(aService({ id: 's', spec: { Name: 's', TaskTemplate } })))
    tx.create('nodes', newObject(aNode({ id: 'n' })))
    tx.create('localImages', {
      id: 'i',
      platform: {},
      storedOn: ['n'],
      cachedOn: [],
      transfers: {},
      failures: {},
    })
    for (let at = 0; at < 500; at++)
      tx.create('tasks', newObject(aTask({ id: `t${at}`, serviceId: 's', spec: TaskTemplate })))
    tx.create('tasks', newObject(aTask({ id: 'other', spec: { ForceUpdate: 1 } })))
  })
  return store
}

async function collect<T>(items: AsyncIterable<T>): Promise<T[]> {
  const all: T[] = []
  for await (const item of items) all.push(item)
  return all
}

async function* cut(bytes: Uint8Array, pieceBytes: number): AsyncGenerator<Uint8Array> {
  for (let at = 0; at < bytes.length; at += pieceBytes) yield bytes.subarray(at, at + pieceBytes)
}

const restored = (objects: readonly StoredObject[]) => {
  const { store } = memoryStore(new SimulatedEnv())
  store.restore(1, objects)
  return store
}

test('a snapshot can be decoded, wherever its stream is split', async () => {
  const store = await filled()
  const bytes = Buffer.concat(await collect(encodeSnapshot(realEnv, store.view)))
  for (const pieceBytes of [1, 7, 4096, bytes.length]) {
    const objects = await collect(decodeSnapshot(cut(bytes, pieceBytes)))
    assert.equal(stateHash(restored(objects).view), stateHash(store.view), `pieces of ${pieceBytes}`)
  }
})

test('tasks of one service carry their spec once, and share it afterwards', async () => {
  const store = await filled()
  const text = Buffer.concat(await collect(encodeSnapshot(realEnv, store.view))).toString()
  assert.equal(text.match(/ContainerSpec/g)?.length, 2, 'once for the service, once for all tasks')
  const { view } = restored(await collect(decodeSnapshot(cut(Buffer.from(text), 1000))))
  for (const id of ['t1', 't2'])
    assert.equal(view.tasks.get(id)?.spec, view.services.get('s')?.spec.TaskTemplate)
})

test('a snapshot does not contain later writes', async () => {
  const store = await filled()
  const before = stateHash(store.view)
  const snapshot = encodeSnapshot(realEnv, store.view)
  await store.update((tx) => {
    tx.remove('tasks', 'other')
    tx.update('services', 's', { specVersion: 9 })
  })
  const objects = await collect(decodeSnapshot(snapshot))
  assert.equal(stateHash(restored(objects).view), before)
})

test('an incomplete stream is refused', async () => {
  const bytes = Buffer.concat(await collect(encodeSnapshot(realEnv, (await filled()).view)))
  const lines = bytes.toString().split('\n')
  const broken = {
    'cut within a line': bytes.subarray(0, bytes.length - 20),
    'cut between lines': Buffer.from(`${lines.slice(0, 100).join('\n')}\n`),
    'one line missing': Buffer.from(lines.toSpliced(2, 1).join('\n')),
    'no spec': Buffer.from(lines.filter((line) => !line.startsWith('{"spec"')).join('\n')),
    'a partial line behind the end': Buffer.from(`${bytes.toString()}{`),
    'no beginning': Buffer.from(lines.slice(1).join('\n')),
    'another format': Buffer.from(['{"format":"skep objects 99"}', ...lines.slice(1)].join('\n')),
    'goes on': Buffer.from(`${bytes.toString()}{"end":504}\n`),
    empty: Buffer.alloc(0),
  }
  for (const [what, content] of Object.entries(broken))
    await assert.rejects(collect(decodeSnapshot(cut(content, 999))), /snapshot/, what)
})

test('tasks with copies of the previous spec share it with their service', async () => {
  const TaskTemplate = { ForceUpdate: 1 }
  const source = restored([
    { table: 'services', object: aService({ id: 's', spec: {}, previousSpec: { Name: 's', TaskTemplate } }) },
    { table: 'tasks', object: aTask({ id: 't', spec: { ...TaskTemplate } }) },
    { table: 'tasks', object: aTask({ id: 'u', spec: { ...TaskTemplate } }) },
  ])
  const { view } = restored(await collect(decodeSnapshot(encodeSnapshot(realEnv, source.view))))
  for (const id of ['t', 'u'])
    assert.equal(view.tasks.get(id)?.spec, view.services.get('s')?.previousSpec?.TaskTemplate)
})

test('a snapshot is sent in pieces, each of which ends with the line that reaches 64 kB', async () => {
  const spec = { Labels: { text: 'x'.repeat(40_000) } }
  const { view } = restored(
    ['a', 'b', 'c', 'd', 'e'].map((id) => ({ table: 'services', object: aService({ id, spec }) })),
  )
  const pieces = await collect(encodeSnapshot(realEnv, view))
  assert.deepEqual(
    pieces.map(({ length }) => Math.floor(length / 40_000)),
    [2, 2, 1],
  )
})
