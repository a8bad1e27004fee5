import assert from 'node:assert/strict'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { test, type TestContext } from 'node:test'
import { DatabaseThread } from '../../../../src/env/db/database-thread.js'
import { Sealer } from '../../../../src/env/db/index.js'
import { EventLog, eventSchema, type EventQuery } from '../../../../src/manager/events/event-log.js'
import type { SwarmEvent } from '../../../../src/manager/events/event.js'
import { loadObjects, ObjectPersistence, objectSchema } from '../../../../src/store/persistence.js'
import type { Store } from '../../../../src/store/store.js'
import { aService, aTask, newObject } from '../../../lib/fakes/builders.js'
import { memoryStore, type MemoryProposer } from '../../../lib/fakes/memory-log.js'
import { SimulatedEnv } from '../../../lib/fakes/simulated-env.js'

const everything: EventQuery = { since: undefined, until: undefined, tasks: true }

async function eventsIn(batches: AsyncIterable<readonly SwarmEvent[]>): Promise<readonly SwarmEvent[]> {
  return (await Readable.from(batches).toArray()).flat()
}

async function openDatabase(t: TestContext): Promise<DatabaseThread> {
  const directory = await mkdtemp(join(tmpdir(), 'skep-events-'))
  const db = await DatabaseThread.open(join(directory, 'test.db'), {
    schema: [...objectSchema, ...eventSchema],
  })
  t.after(async () => {
    await db.close()
    await rm(directory, { recursive: true, force: true })
  })
  return db
}

/** Starts a manager's store and event log from the database, and applies the tail of the Raft log. */
async function openMember(db: DatabaseThread, sealer: Sealer, entries: MemoryProposer['entries'] = []) {
  const env = new SimulatedEnv()
  const { store, log } = memoryStore(env)
  const { appliedIndex, objects } = await loadObjects(db, sealer)
  log.entries.push(...entries)
  if (appliedIndex > 0) store.restore(appliedIndex, objects)
  const events = await EventLog.open(env, db, sealer)
  store.watch((commit) => events.onCommit(commit))
  const persistence = new ObjectPersistence(env, db, sealer, store, () => undefined, events)
  for (const { index, data } of entries) if (index > appliedIndex) store.apply(index, data)
  const listed = async (query = everything) =>
    (await eventsIn(events.range(query))).map(({ type, action, id }) => `${type} ${action} ${id}`)
  return { env, store, log, events, persistence, listed }
}

const create = (store: Store, id: string) =>
  store.update((tx) => tx.create('services', newObject(aService({ id }))))

test('a restart neither loses nor repeats an event, wherever the process ended', async (t) => {
  const db = await openDatabase(t)
  const sealer = Sealer.of(new Uint8Array(32).fill(7))
  const first = await openMember(db, sealer)
  await create(first.store, 's1')
  await create(first.store, 's2')
  await first.persistence.flush()
  await first.store.update((tx) => tx.remove('services', 's1'))
  await create(first.store, 's3')
  const all = ['service create s1', 'service create s2', 'service remove s1', 'service create s3']
  assert.deepEqual(await first.listed(), all)
  // After the crash, the last two changes exist only in the Raft log.
  const second = await openMember(db, sealer, first.log.entries)
  assert.deepEqual(await second.listed(), all)
  await second.persistence.stop()
  const third = await openMember(db, sealer, second.log.entries)
  assert.deepEqual(await third.listed(), all)
})

test('events that are being written to disk are returned once', async (t) => {
  const sealer = Sealer.of(new Uint8Array(32).fill(7))
  const { store, events, persistence, listed } = await openMember(await openDatabase(t), sealer)
  await create(store, 's1')
  const { ops } = events.take()
  assert.equal([...ops].length, 2, 'one row and the manifest')
  assert.deepEqual(await listed(), ['service create s1'])
  const flushed = persistence.flush()
  const asked = listed()
  await create(store, 's2')
  await flushed
  assert.deepEqual(await asked, ['service create s1'])
  assert.deepEqual(await listed(), ['service create s1', 'service create s2'])
})

test('the oldest events are deleted, and events of tasks do not displace others', async (t) => {
  const sealer = Sealer.of(new Uint8Array(32).fill(7))
  const db = await openDatabase(t)
  const { env, store, log, persistence, listed } = await openMember(db, sealer)
  await create(store, 's0')
  for (let round = 0; round < 12; round++) {
    env.advance(1000)
    await store.update((tx) => {
      for (let at = 0; at < 1000; at++)
        tx.create('tasks', newObject(aTask({ id: `t${round * 1000 + at}`, serviceId: 's0' })))
    })
    await persistence.flush()
  }
  const all = await listed()
  assert.equal(all.length, 10_001)
  assert.deepEqual(all.slice(0, 2), ['service create s0', 'task create t2000'])
  assert.deepEqual(await listed({ ...everything, tasks: false }), ['service create s0'])
  const afterRestart = await openMember(db, sealer, log.entries)
  await create(afterRestart.store, 's1')
  await afterRestart.persistence.flush()
  assert.equal((await afterRestart.listed()).length, 10_002)
})

test('a range of time includes both of its ends', async (t) => {
  const sealer = Sealer.of(new Uint8Array(32).fill(7))
  const { env, store, persistence, listed } = await openMember(await openDatabase(t), sealer)
  const startMs = env.nowMs()
  for (const id of ['s1', 's2', 's3', 's4']) {
    await create(store, id)
    if (id === 's2') await persistence.flush()
    env.advance(1000)
  }
  const ns = (seconds: number) => BigInt(startMs + seconds * 1000) * 1_000_000n
  assert.deepEqual(await listed({ since: ns(1), until: ns(2), tasks: false }), [
    'service create s2',
    'service create s3',
  ])
})

test('events are encrypted on disk, and a new data key re-encrypts all of them', async (t) => {
  const db = await openDatabase(t)
  const sealer = Sealer.of(new Uint8Array(32).fill(7))
  const { store, persistence, listed } = await openMember(db, sealer)
  await create(store, 'verysecretname')
  await persistence.flush()
  const rows = await db.read('SELECT data FROM events')
  assert.ok(rows.every(({ data }) => !Buffer.from(data as Uint8Array).includes('verysecretname')))
  sealer.rotateTo(2, new Uint8Array(32).fill(8))
  await persistence.reseal(new AbortController().signal)
  sealer.forgetFormer()
  assert.deepEqual(await listed(), ['service create verysecretname'])
})

test('past events are read only as they are taken, and without those that came later', async (t) => {
  const db = await openDatabase(t)
  const { store, events, persistence } = await openMember(db, Sealer.of(new Uint8Array(32)))
  const ids = Array.from({ length: 10 }, (_, at) => `s${at}`)
  for (const id of ids) await create(store, id).then(() => persistence.flush())
  const [abandoned, whole] = [events.range(everything), events.range(everything)]
  await create(store, 'later').then(() => persistence.flush())
  const read = t.mock.method(db, 'read')
  await abandoned[Symbol.asyncIterator]().next()
  const rows = await Promise.all(read.mock.calls.map(async ({ result }) => (await result) ?? []))
  assert.equal(rows.flat().length, 4)
  assert.deepEqual(
    (await eventsIn(whole)).map(({ id }) => id),
    ids,
  )
})

test('events that arrive during a write are kept, however many they are', async () => {
  const events = new EventLog(
    new SimulatedEnv(),
    { read: () => Promise.resolve([]) },
    Sealer.of(new Uint8Array(32).fill(7)),
  )
  const task = aTask({ id: '' })
  const commit = (index: number, count: number) => {
    const tasks = Array.from({ length: count }, (_, at) => ({ ...task, id: `${index}-${at}` }))
    events.onCommit({
      index,
      changes: tasks.map((after) => ({ table: 'tasks', id: after.id, before: undefined, after })),
    })
  }
  commit(1, 30_000)
  const { done } = events.take()
  commit(2, 15_000)
  done()
  const left = await eventsIn(events.range(everything))
  assert.equal(left.length, 15_000)
  assert.equal(left[0]?.id, '2-0')
})

test('an error in one event or listener affects no other', async (t) => {
  const { events, listed } = await openMember(await openDatabase(t), Sealer.of(new Uint8Array(32)))
  const heard: string[] = []
  events.listen(() => assert.fail('a bug'))
  events.listen(({ id }) => heard.push(id))
  const services = [aService({ id: 'bad', createdAtMs: NaN }), aService({ id: 'good' })]
  events.onCommit({
    index: 1,
    changes: services.map((after) => ({ table: 'services', id: after.id, before: undefined, after })),
  })
  assert.deepEqual([heard, await listed()], [['good'], ['service create good']])
})
