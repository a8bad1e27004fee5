import assert from 'node:assert/strict'
import { mkdtemp, readFile, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { DatabaseThread } from '../../../src/env/db/database-thread.js'
import { blobColumn, Sealer } from '../../../src/env/db/index.js'
import { silentLog } from '../../../src/env/log.js'
import type { TableName } from '../../../src/model/objects.js'
import {
  FlushSegments,
  putSegmentState,
  readSegmentState,
  type ObjectDatabase,
} from '../../../src/store/segments.js'
import {
  encodeSnapshot,
  loadObjects,
  ObjectPersistence,
  objectSchema,
  type Companion,
} from '../../../src/store/persistence.js'
import type { Store, Tx } from '../../../src/store/store.js'
import { splitIntoChunks } from '../../../src/env/chunks.js'
import { aService, aTask, newObject } from '../../lib/fakes/builders.js'
import { eventually } from '../../lib/eventually.js'
import { written } from '../../lib/fakes/log-fields.js'
import { memoryStore, type MemoryProposer } from '../../lib/fakes/memory-log.js'
import { seededRandom, SimulatedEnv } from '../../lib/fakes/simulated-env.js'
import { realEnv } from '../../lib/cluster/real-env.js'
import { stateHash } from '../../lib/cluster/state-hash.js'

const dataKey = new Uint8Array(32).fill(7)
const sealer = Sealer.of(dataKey)

/** A database whose writes fail after `writesLeft` more of them. */
class FragileDatabase implements ObjectDatabase {
  readonly #db: DatabaseThread
  writesLeft = Infinity

  constructor(db: DatabaseThread) {
    this.#db = db
  }

  read(...args: Parameters<DatabaseThread['read']>) {
    return this.#db.read(...args)
  }

  write(...args: Parameters<DatabaseThread['write']>) {
    if (this.writesLeft-- > 0) return this.#db.write(...args)
    return Promise.reject(new Error('the disk is full'))
  }
}

async function openDatabase(t: TestContext) {
  const directory = await mkdtemp(join(tmpdir(), 'skep-persistence-'))
  const path = join(directory, 'test.db')
  const thread = await DatabaseThread.open(path, { schema: objectSchema })
  t.after(async () => {
    await thread.close()
    await rm(directory, { recursive: true, force: true })
  })
  return { path, thread, db: new FragileDatabase(thread) }
}

/** Starts a member on the database as a restart would: loads the objects, and then applies the rest of the log. */
async function openMember(
  db: ObjectDatabase,
  entries: MemoryProposer['entries'] = [],
  companion?: Companion,
) {
  const errors: unknown[] = []
  const env = new SimulatedEnv(1, {
    log: { ...silentLog, error: (fields: object) => void errors.push(written(fields)) },
  })
  const { store, log } = memoryStore(env)
  const { appliedIndex, objects } = await loadObjects(db, sealer)
  log.entries.push(...entries)
  if (appliedIndex > 0) store.restore(appliedIndex, objects)
  const persisted: number[] = []
  const persistence = new ObjectPersistence(
    env,
    db,
    sealer,
    store,
    (index) => persisted.push(index),
    companion,
  )
  for (const { index, data } of entries) if (index > appliedIndex) store.apply(index, data)
  return { env, store, log, persistence, persisted, errors, loadedIndex: appliedIndex }
}

const createServices = (store: Store, ...ids: string[]) =>
  store.update((tx) => {
    for (const id of ids) tx.create('services', newObject(aService({ id })))
  })

/** A spec so large that a few hundred of them need several transactions. */
const largeSpec = (id: string) => ({ Name: id, Labels: { text: 'x'.repeat(2000) } })

async function createMany(store: Store, prefix: string, count: number): Promise<void> {
  const ids = Array.from({ length: count }, (_, at) => `${prefix}${at}`)
  for (const chunk of splitIntoChunks(ids, 200))
    await store.update((tx) => {
      for (const id of chunk) tx.create('services', newObject(aService({ id, spec: largeSpec(id) })))
    })
}

/** Returns the numbers of the flushes that have segments on disk. */
const flushesOnDisk = async (thread: DatabaseThread) =>
  (await thread.read('SELECT DISTINCT flush FROM segments ORDER BY flush')).map(({ flush }) => flush)

/** A companion that writes one note, encrypted with `sealer`. */
async function aCompanion(db: ObjectDatabase) {
  await db.write([{ sql: 'CREATE TABLE notes (id INTEGER PRIMARY KEY, data BLOB)', params: [] }])
  const ops = [
    { sql: 'INSERT INTO notes VALUES (1, ?)', params: [sealer.seal(Buffer.from('hello'), 'note')] },
  ]
  return {
    ops,
    sealed: { table: 'notes', column: 'data', key: ['id'], context: () => 'note' },
    take: () => ({ ops, done: () => void ops.pop() }),
  }
}

test('a restart finds the objects as of the persisted index', async (t) => {
  const { db } = await openDatabase(t)
  const first = await openMember(db)
  await createServices(first.store, 'a', 'b')
  await first.store.update((tx) => tx.remove('services', 'a'))
  await first.persistence.stop()
  assert.deepEqual(first.persisted, [2])
  const second = await openMember(db)
  assert.equal(second.loadedIndex, 2)
  assert.equal(stateHash(second.store.view), stateHash(first.store.view))
})

test('objects are ciphertext on disk', async (t) => {
  const { path, thread, db } = await openDatabase(t)
  const { store, persistence } = await openMember(db)
  await store.update((tx) => tx.create('secrets', { id: 'x', spec: { Name: 'n', Data: 'ZmluZC1tZQ==' } }))
  await persistence.stop()
  await thread.close()
  assert.equal((await readFile(path)).includes('ZmluZC1tZQ'), false)
})

test('a segment that was moved or changed fails to decrypt', async (t) => {
  const { thread, db } = await openDatabase(t)
  const { store, persistence } = await openMember(db)
  await createServices(store, 'a', 'b')
  await persistence.stop()
  await thread.write([{ sql: 'UPDATE segments SET number = 7', params: [] }])
  await assert.rejects(loadObjects(db, sealer), { name: 'SealError' })
})

test('changes are written after a delay, and an object that changed several times is written once', async (t) => {
  const { thread, db } = await openDatabase(t)
  const { env, store, persisted } = await openMember(db)
  await createServices(store, 'a')
  for (let version = 0; version < 10; version++)
    await store.update((tx) => tx.update('services', 'a', { specVersion: version }))
  env.advance(4999)
  assert.deepEqual(await flushesOnDisk(thread), [])
  env.advance(1)
  await eventually('the flush', () => persisted.length === 1)
  assert.deepEqual(persisted, [11])
  assert.equal((await readSegmentState(thread, sealer)).entries, 1)
})

test('all objects are written again when most entries on disk are outdated', async (t) => {
  const { thread, db } = await openDatabase(t)
  const { store, persistence } = await openMember(db)
  await createMany(store, 's', 400)
  const entries: number[] = []
  for (let round = 1; round <= 6; round++) {
    await persistence.flush()
    entries.push((await readSegmentState(thread, sealer)).entries)
    await store.update((tx) => {
      for (const { id } of tx.services.list()) tx.update('services', id, { specVersion: round })
      tx.remove('services', `s${round}`)
    })
  }
  assert.deepEqual(entries, [400, 800, 1199, 1597, 1994, 395])
  assert.deepEqual(await flushesOnDisk(thread), [6])
  await persistence.flush()
  assert.equal(stateHash((await openMember(db)).store.view), stateHash(store.view))
})

test('a large flush that fails at any write has no effect, and the next one replaces it', async (t) => {
  const { thread, db } = await openDatabase(t)
  const first = await openMember(db)
  await createMany(first.store, 'old', 700)
  await first.persistence.flush()
  const before = stateHash(first.store.view)
  await first.store.update((tx) => {
    for (let at = 0; at < 200; at++) tx.remove('services', `old${at}`)
  })
  await createMany(first.store, 'new', 600)
  for (const writes of [0, 1, 2]) {
    db.writesLeft = writes
    await assert.rejects(first.persistence.flush(), /disk is full/)
    db.writesLeft = Infinity
    const { objects } = await loadObjects(thread, sealer)
    const { store } = memoryStore(new SimulatedEnv())
    store.restore(1, objects)
    assert.equal(stateHash(store.view), before, `after ${writes} writes`)
  }
  await first.persistence.flush()
  const second = await openMember(db)
  assert.equal(stateHash(second.store.view), stateHash(first.store.view))
})

test('incomplete segments of a crash are replaced by the next flush', async (t) => {
  const { thread, db } = await openDatabase(t)
  const first = await openMember(db)
  await createMany(first.store, 's', 600)
  db.writesLeft = 1
  await assert.rejects(first.persistence.flush())
  db.writesLeft = Infinity
  assert.deepEqual(await flushesOnDisk(thread), [1])
  const second = await openMember(db, first.log.entries)
  assert.deepEqual(await flushesOnDisk(thread), [1], 'a start deletes nothing')
  assert.equal(second.loadedIndex, 0)
  await second.persistence.flush()
  assert.equal(stateHash((await openMember(db)).store.view), stateHash(first.store.view))
})

test('tasks share their spec with their service after a restart', async (t) => {
  const { db } = await openDatabase(t)
  const { store, persistence } = await openMember(db)
  await store.update((tx) => {
    tx.create('services', newObject(aService({ id: 's' })))
    const spec = tx.services.get('s')?.spec.TaskTemplate ?? {}
    for (const id of ['t', 'u']) tx.create('tasks', newObject(aTask({ id, serviceId: 's', spec })))
  })
  await persistence.stop()
  const { view } = (await openMember(db)).store
  assert.equal(view.tasks.get('t')?.spec, view.services.get('s')?.spec.TaskTemplate)
  assert.equal(view.tasks.get('u')?.spec, view.tasks.get('t')?.spec)
})

test('tasks share equal labels after a restart, and keep different ones', async (t) => {
  const { db } = await openDatabase(t)
  const { store, persistence } = await openMember(db)
  const spec = {}
  await store.update((tx) => {
    for (const [at, team] of ['a', 'a', 'a', 'b', 'b'].entries()) {
      const serviceAnnotations = { name: 'web', labels: { team } }
      tx.create('tasks', newObject(aTask({ id: `t${at}`, spec, serviceAnnotations })))
    }
  })
  await persistence.stop()
  const { view } = (await openMember(db)).store
  assert.equal(stateHash(view), stateHash(store.view))
  assert.equal(new Set(view.tasks.list().map(({ serviceAnnotations }) => serviceAnnotations)).size, 2)
})

test('a hundred tasks with the same spec need little more space than one', async (t) => {
  const { thread, db } = await openDatabase(t)
  const { store, persistence } = await openMember(db)
  const spec = { ContainerSpec: { Env: ['x'.repeat(10_000)] } }
  await store.update((tx) => {
    for (let id = 0; id < 100; id++) tx.create('tasks', newObject(aTask({ id: `t${id}`, spec })))
  })
  await persistence.flush()
  const [sum] = await thread.read('SELECT sum(length(data)) AS bytes FROM segments')
  assert.ok(Number(sum?.['bytes']) < 100_000, String(sum?.['bytes']))
  assert.equal(stateHash((await openMember(db)).store.view), stateHash(store.view))
})

test('a staged snapshot takes effect once it is installed: in memory, on disk, and after a restart', async (t) => {
  const { thread, db } = await openDatabase(t)
  const leader = memoryStore(new SimulatedEnv())
  await createMany(leader.store, 's', 1100)
  await leader.store.update((tx) => tx.update('services', 's1', { specVersion: 1 }))
  const laggard = await openMember(db)
  await createServices(laggard.store, 's1', 'gone')
  await laggard.persistence.flush()
  await createServices(laggard.store, 'unwritten')
  const staged = await laggard.persistence.stage(50, encodeSnapshot(realEnv, leader.store.view))
  assert.equal(laggard.store.view.services.size, 3)
  assert.equal((await readSegmentState(thread, sealer)).appliedIndex, 1)
  await staged.install()
  assert.equal(laggard.store.appliedIndex, 50)
  assert.equal(stateHash(laggard.store.view), stateHash(leader.store.view))
  assert.deepEqual(laggard.persisted, [1, 50])
  assert.equal((await readSegmentState(thread, sealer)).entries, 1100)
  const restarted = await openMember(db)
  assert.equal(restarted.loadedIndex, 50)
  assert.equal(stateHash(restarted.store.view), stateHash(leader.store.view))
  assert.deepEqual(await flushesOnDisk(thread), [2])
  laggard.store.apply(51, new Uint8Array())
  await laggard.persistence.flush()
  assert.equal((await openMember(db)).loadedIndex, 51)
})

test('a discarded snapshot leaves nothing, and changes made meanwhile are written', async (t) => {
  const { thread, db } = await openDatabase(t)
  const leader = memoryStore(new SimulatedEnv())
  await createServices(leader.store, 'theirs')
  const { store, persistence } = await openMember(db)
  await createServices(store, 'mine')
  const staged = await persistence.stage(50, encodeSnapshot(realEnv, leader.store.view))
  const flushed = persistence.flush()
  staged.discard()
  staged.discard()
  await flushed
  assert.equal((await readSegmentState(thread, sealer)).entries, 1)
  assert.equal(stateHash((await openMember(db)).store.view), stateHash(store.view))
  await assert.rejects(staged.install(), /already/)
})

test('a snapshot that is cut off, or whose sender hangs while the manager stops, leaves nothing', async (t) => {
  const { thread, db } = await openDatabase(t)
  const leader = memoryStore(new SimulatedEnv())
  await createMany(leader.store, 's', 1100)
  const { store, persistence } = await openMember(db)
  await createServices(store, 'mine')
  const pieces: Uint8Array[] = []
  for await (const piece of encodeSnapshot(realEnv, leader.store.view)) pieces.push(piece)
  async function* cutOff() {
    yield* pieces.slice(0, -1)
  }
  await assert.rejects(persistence.stage(50, cutOff()), /snapshot/)
  async function* hanging() {
    yield* pieces.slice(0, -1)
    await new Promise(() => undefined)
  }
  const staging = assert.rejects(persistence.stage(50, hanging()), /stopping/)
  await eventually('segments of the snapshot', async () => (await flushesOnDisk(thread)).length > 0)
  await persistence.stop()
  await staging
  assert.equal((await readSegmentState(thread, sealer)).entries, 1)
  assert.equal(stateHash((await openMember(db)).store.view), stateHash(store.view))
})

test('a member that is killed at any moment returns to the state of its log', async (t) => {
  const seed = 7
  const random = seededRandom(seed)
  const below = (bound: number) => Math.floor(random() * bound)
  const { db } = await openDatabase(t)
  let member = await openMember(db)
  const change = (tx: Tx) => {
    const id = `s${below(900)}`
    const service = tx.services.get(id)
    if (service === undefined) tx.create('services', newObject(aService({ id })))
    else if (below(3) === 0) tx.remove('services', id)
    else tx.update('services', id, { spec: { ...largeSpec(id), TaskTemplate: { ForceUpdate: below(1000) } } })
    const taskId = `t${below(300)}`
    const spec = below(2) === 0 ? { ForceUpdate: below(9) } : (service?.spec.TaskTemplate ?? {})
    if (tx.tasks.get(taskId) === undefined) tx.create('tasks', newObject(aTask({ id: taskId, spec })))
    else if (below(3) === 0) tx.remove('tasks', taskId)
    else tx.update('tasks', taskId, { slot: below(9) })
  }
  for (let life = 0; life < 25; life++) {
    for (let round = below(4); round >= 0; round--) {
      for (let writes = below(6); writes >= 0; writes--)
        await member.store.update((tx) => {
          for (let changes = below(180); changes >= 0; changes--) change(tx)
        })
      db.writesLeft = below(3) === 0 ? below(9) : Infinity
      await member.persistence.flush().catch((error: unknown) => assert.match(String(error), /full/))
    }
    const { store, log } = member
    db.writesLeft = Infinity
    member = await openMember(db, log.entries)
    assert.equal(stateHash(member.store.view), stateHash(store.view), `seed ${seed}, life ${life}`)
  }
})

test('a flush that fails in the background is logged and retried, with the data of its companion', async (t) => {
  const { db } = await openDatabase(t)
  const companion = await aCompanion(db)
  const { env, store, persisted, errors } = await openMember(db, [], companion)
  await createServices(store, 'a')
  db.writesLeft = 0
  env.advance(5000)
  await eventually('the failure', () => errors.length > 0)
  assert.deepEqual([errors, companion.ops.length], [[{ err: 'the disk is full' }], 1])
  db.writesLeft = Infinity
  env.advance(5000)
  await eventually('the retry', () => persisted.length > 0)
  assert.deepEqual([await db.read('SELECT id FROM notes'), companion.ops], [[{ id: 1 }], []])
})

test('a flush without changes writes nothing, and no flush is due after a stop', async (t) => {
  const { db } = await openDatabase(t)
  const { env, store, persistence, persisted, errors } = await openMember(db)
  await createServices(store, 'a')
  await persistence.flush()
  assert.equal(env.nextDueMs(), undefined)
  await persistence.flush()
  assert.deepEqual(persisted, [1])

  await createServices(store, 'b')
  db.writesLeft = 0
  env.advance(5000)
  await assert.rejects(persistence.stop(), /disk is full/)
  assert.deepEqual([errors.length, env.nextDueMs()], [1, undefined])
})

test('a stop discards a staged snapshot, and refuses a new one', async (t) => {
  const { db } = await openDatabase(t)
  const { store, persistence } = await openMember(db)
  const staged = await persistence.stage(50, encodeSnapshot(realEnv, store.view))
  await persistence.stop()
  await assert.rejects(staged.install(), /discarded already/)
  await assert.rejects(persistence.stage(50, encodeSnapshot(realEnv, store.view)), /stopping/)
})

test('a stop during the last write of a snapshot discards it', async (t) => {
  const { db } = await openDatabase(t)
  let stopped: Promise<void> | undefined
  const { store, persistence } = await openMember({
    read: (...args) => db.read(...args),
    write: (...args) => {
      stopped ??= persistence.stop()
      return db.write(...args)
    },
  })
  const staged = await persistence.stage(50, encodeSnapshot(realEnv, store.view))
  await assert.rejects(staged.install(), /discarded already/)
  await stopped
})

test('after resealing, the objects and the data of a companion need only the new key', async (t) => {
  const { db } = await openDatabase(t)
  const companion = await aCompanion(db)
  const { env, store, persistence } = await openMember(db, [], companion)
  await createServices(store, 'a')
  await persistence.stop()
  const newKey = new Uint8Array(32).fill(8)
  const both = new Sealer(
    new Map([
      [sealer.currentKeyId, dataKey],
      [9, newKey],
    ]),
    9,
  )
  for (const along of [undefined, companion])
    await new ObjectPersistence(env, db, both, store, () => undefined, along).reseal(
      new AbortController().signal,
    )

  const onlyNew = new Sealer(new Map([[9, newKey]]), 9)
  const { objects, manifest } = await loadObjects(db, onlyNew)
  assert.deepEqual(objects, [{ table: 'services', object: store.view.services.get('a') }])
  assert.deepEqual(manifest, { name: 'object tables', summary: await readSegmentState(db, onlyNew) })
  const [note = {}] = await db.read('SELECT data FROM notes')
  assert.equal(Buffer.from(onlyNew.open(blobColumn(note, 'data'), 'note')).toString(), 'hello')
})

test('a load returns the tables of a newer build, and notices missing segments', async (t) => {
  const { db } = await openDatabase(t)
  const segments = new FlushSegments(sealer, await readSegmentState(db, sealer), false)
  const table = 'quotas' as TableName
  const object = { id: 'q', version: 1, createdAtMs: 0, updatedAtMs: 0 }
  await db.write([
    ...segments.put({ table, objects: [object], gone: [] }),
    ...putSegmentState(sealer, segments.stateAt(1)),
  ])
  assert.deepEqual((await loadObjects(db, sealer)).objects, [{ table, object }])
  await db.write([{ sql: 'DELETE FROM segments', params: [] }])
  await assert.rejects(loadObjects(db, sealer), /it has 0 of 1 stored objects/)
})

test('tasks share large labels after a replay of the log, and after a load', async (t) => {
  const { db } = await openDatabase(t)
  const leader = await openMember(db)
  const labels = { text: 'x'.repeat(100_000) }
  const TaskTemplate = { ContainerSpec: { Image: 'a' } }
  await leader.store.update((tx) => {
    tx.create('services', newObject(aService({ id: 's', spec: { Name: 's', Labels: labels, TaskTemplate } })))
    const fields = { serviceId: 's', spec: TaskTemplate, serviceAnnotations: { name: 's', labels } }
    for (const id of ['a', 'b', 'c']) tx.create('tasks', newObject(aTask({ id, ...fields })))
  })
  const countCopies = ({ view }: Store) =>
    new Set(view.tasks.list().map((task) => task.serviceAnnotations.labels)).size

  const { store: follower } = memoryStore(new SimulatedEnv())
  for (const { index, data } of leader.log.entries) follower.apply(index, data)
  assert.equal(countCopies(follower), 1)
  await leader.persistence.flush()
  assert.equal(countCopies((await openMember(db)).store), 1)
})
