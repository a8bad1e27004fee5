import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Service, Task } from '../../../src/model/objects.js'
import { tableNames } from '../../../src/model/objects.js'
import { TaskState } from '../../../src/model/tasks/task-state.js'
import { decodeActions, encodeActions, type Patch } from '../../../src/store/action.js'
import { lostLeadershipText, Store, type Commit, type Tx } from '../../../src/store/store.js'
import { aCluster, aNode, aService, aTask, newObject } from '../../lib/fakes/builders.js'
import { inventFeature } from '../../lib/fakes/invented-feature.js'
import { memoryStore } from '../../lib/fakes/memory-log.js'
import { seededRandom, settle, SimulatedEnv, withWallClock } from '../../lib/fakes/simulated-env.js'
import { stateHash } from '../../lib/cluster/state-hash.js'

function open() {
  const env = new SimulatedEnv()
  return { env, ...memoryStore(env) }
}

const service = (id: string, fields: Partial<Service> = {}) => newObject(aService({ id, ...fields }))
const labelled = (id: string, labels: Record<string, string>) =>
  service(id, { spec: { Name: id, Labels: labels, TaskTemplate: { ContainerSpec: { Image: 'i' } } } })

/** Creates a follower's store that applies copies of the same entries. */
function follower(log: {
  readonly entries: readonly { readonly index: number; readonly data: Uint8Array }[]
}) {
  const { store } = open()
  for (const { index, data } of log.entries) store.apply(index, Uint8Array.from(data))
  return store
}

test('writes are visible when their transaction resolves, with index and time, and not before', async () => {
  const { env, store, log } = open()
  log.held = true
  env.advance(1000)
  const created = store.update((tx) => tx.create('services', service('s')))
  assert.equal(store.view.services.get('s'), undefined)
  assert.equal(store.appliedIndex, 0)
  log.commit()
  const result = await created
  assert.equal(store.view.services.get('s'), result)
  assert.deepEqual([result.version, result.createdAtMs, result.updatedAtMs], [1, env.nowMs(), env.nowMs()])
  assert.equal(store.appliedIndex, 1)
})

test('an update changes the given fields, removes those given as undefined, and shares the others', async () => {
  const { env, store, log } = open()
  await store.update((tx) => tx.create('services', service('s', { specVersion: 3, previousSpecVersion: 2 })))
  const before = store.view.services.get('s')
  env.advance(5)
  await store.update((tx) => tx.update('services', 's', { specVersion: 4, previousSpecVersion: undefined }))
  const after = store.view.services.get('s')
  assert.equal(after?.specVersion, 4)
  assert.equal('previousSpecVersion' in after, false)
  assert.equal(after.spec, before?.spec)
  assert.deepEqual([after.version, after.updatedAtMs - after.createdAtMs], [2, 5])
  assert.equal(before?.specVersion, 3)
  const fields = { set: { specVersion: 4 }, unset: ['previousSpecVersion'] }
  assert.deepEqual(decodeActions(log.entries[1]?.data ?? assert.fail()), [
    { op: 'update', table: 'services', id: 's', updatedAtMs: env.nowMs(), ...fields },
  ])
})

test('transactions build on those in flight, and each gets its own entry', async () => {
  const { store, log } = open()
  log.held = true
  const all = [
    store.update((tx) => void tx.create('services', service('s'))),
    store.update((tx) => void tx.update('services', 's', { specVersion: 1 })),
    store.update((tx) => tx.services.get('s')?.specVersion),
    store.update((tx) => tx.remove('services', 's')),
  ]
  assert.equal(store.view.services.size, 0)
  log.commit(1)
  assert.equal(store.view.services.get('s')?.specVersion, 0)
  log.commit(1)
  assert.equal(store.view.services.get('s')?.specVersion, 1)
  log.commit()
  assert.equal((await Promise.all(all))[2], 1)
  assert.equal(store.view.services.size, 0)
  assert.equal(log.entries.length, 3)
})

test('a transaction that throws leaves no trace', async () => {
  const { store, log } = open()
  await store.update((tx) => tx.create('services', service('s')))
  await assert.rejects(
    store.update((tx) => {
      tx.create('services', service('t'))
      tx.update('services', 's', { specVersion: 9 })
      tx.update('services', 't', { specVersion: 9 })
      tx.remove('services', 's')
      throw new Error('changed my mind')
    }),
    /changed my mind/,
  )
  const seen = await store.update((tx) => tx.services.list().map(({ id, specVersion }) => [id, specVersion]))
  assert.deepEqual(seen, [['s', 0]])
  assert.equal(log.entries.length, 1)
  await store.update((tx) => tx.create('services', service('t')))
})

test('completers add to new tasks and services in the transaction that creates them, one after the other', async () => {
  const { store, log } = open()
  const remove = store.addCompleter({
    completeService: (_, given) => ({ ...given, registryAuth: 'first' }),
    completeTask: (tx, task) => ({
      ...task,
      requested: { stopReason: tx.services.get('s')?.registryAuth ?? 'none' },
    }),
  })
  store.addCompleter({
    completeService: (_, given) => ({ ...given, registryAuth: `${given.registryAuth}, second` }),
  })
  await store.update((tx) => {
    tx.create('services', service('s'))
    tx.create('tasks', newObject(aTask({ id: 't', serviceId: 's' })))
    tx.create('nodes', newObject(aNode({ id: 'n' })))
  })
  assert.equal(store.view.tasks.get('t')?.requested?.stopReason, 'first, second')
  assert.equal(log.entries.length, 1)
  assert.equal(stateHash(follower(log).view), stateHash(store.view))
  remove()
  await store.update((tx) => tx.create('services', service('r')))
  assert.equal(store.view.services.get('r')?.registryAuth, 'undefined, second')
})

test('completers are notified when an object is discarded, and add nothing to one that cannot be created', async () => {
  const { store, log } = open()
  const given: string[] = []
  const discarded: string[] = []
  store.addCompleter({
    completeService: (_, object) => {
      given.push(object.id)
      if (object.id === 'bad') throw new Error('cannot complete')
      return object
    },
    discarded: (id) => discarded.push(id),
  })
  await store.update((tx) => tx.create('services', service('s')))
  const create = (id: string, fields: Partial<Service> = {}) =>
    store.update((tx) => {
      tx.create('services', service('new'))
      tx.create('services', service(id, fields))
    })
  await assert.rejects(create('s'), { code: 'AlreadyExists' })
  await assert.rejects(create('t', { spec: { Name: 'S' } }), { code: 'AlreadyExists' })
  await assert.rejects(create('bad'), /cannot complete/)
  log.leads = false
  await assert.rejects(create('t'), { code: 'Unavailable' })
  assert.deepEqual(given, ['s', 'new', 'new', 'new', 'bad', 'new', 't'])
  assert.deepEqual(discarded, ['new', 'new', 'new', 'bad', 'new', 't'])
})

test('a transaction that only reads waits for the writes that it has seen', async () => {
  const { store, log } = open()
  log.held = true
  let done = false
  const written = store.update((tx) => void tx.create('services', service('s')))
  const read = store.update((tx) => tx.services.size).then((size) => ((done = true), size))
  await new Promise((resolve) => setImmediate(resolve))
  assert.equal(done, false)
  log.commit()
  assert.equal(await read, 1)
  await written
})

test('a refusal waits for the writes that it has seen, so that a read after it shows them', async () => {
  const { store, log } = open()
  log.held = true
  const create = () => store.update((tx) => void tx.create('services', service('s')))
  const written = create()
  const shownAfterRefusal = assert
    .rejects(create(), { code: 'AlreadyExists' })
    .then(() => store.view.services.size)
  await settle()
  log.commit()
  assert.equal(await shownAfterRefusal, 1)
  await written
})

test('a refusal is not sent if the write behind it is lost', async () => {
  const { store, log } = open()
  log.held = true
  const all = [1, 2].map(() => store.update((tx) => void tx.create('services', service('s'))))
  store.leadershipLost()
  for (const write of all)
    await assert.rejects(write, {
      code: 'Unknown',
      message: lostLeadershipText,
      details: { reason: 'lost-leadership' },
    })
})

test('any number of transactions can wait for one write', async () => {
  const { store, log } = open()
  log.held = true
  const written = store.update((tx) => void tx.create('services', service('s')))
  const reads = Array.from({ length: 20_000 }, () => store.update((tx) => tx.services.size))
  log.commit()
  await Promise.all([written, ...reads])
})

test('a transaction changes nothing if the log refuses its entry', async () => {
  const { store, log } = open()
  log.leads = false
  await assert.rejects(
    store.update((tx) => tx.create('services', service('s'))),
    { code: 'Unavailable' },
  )
  log.leads = true
  await store.update((tx) => tx.create('services', service('s')))
  assert.equal(store.view.services.size, 1)
})

test('an entry may have 1.5 MiB, and a larger one is refused', async () => {
  const { store, log } = open()
  const create = (id: string, length: number) =>
    store.update((tx) => tx.create('services', labelled(id, { text: 'x'.repeat(length) })))
  await create('a', 0)
  const room = 1_572_864 - (log.entries[0]?.data.length ?? 0)
  await create('b', room)
  await assert.rejects(create('c', room + 1), { code: 'InvalidArgument' })
  assert.equal(await store.update((tx) => tx.services.size), 2)
})

test('names are unique whatever their case, also among writes in flight, and free after a removal', async () => {
  const { store, log } = open()
  const named = (id: string, Name: string) => service(id, { spec: { Name } })
  log.held = true
  const first = store.update((tx) => void tx.create('services', named('a', 'web')))
  const second = assert.rejects(
    store.update((tx) => tx.create('services', named('b', 'WEB'))),
    {
      message:
        'rpc error: code = AlreadyExists desc = name conflicts with an existing object: service WEB already exists',
    },
  )
  log.held = false
  log.commit()
  await Promise.all([first, second])
  await store.update((tx) => tx.create('services', named('b', 'db')))
  await assert.rejects(
    store.update((tx) => tx.update('services', 'b', { spec: { Name: 'Web' } })),
    { code: 'AlreadyExists' },
  )
  await store.update((tx) => tx.update('services', 'a', { spec: { Name: 'Web' } }))
  await store.update((tx) => {
    tx.remove('services', 'a')
    tx.update('services', 'b', { spec: { Name: 'web' } })
  })
  assert.deepEqual(
    store.view.services.by('name', 'web').map(({ id }) => id),
    ['b'],
  )
})

test('nodes may have the same name', async () => {
  const { store } = open()
  const description = { Hostname: 'twin' }
  await store.update((tx) => {
    for (const id of ['a', 'b'])
      tx.create('nodes', newObject(aNode({ id, description, spec: { Name: 'twin' } })))
  })
  assert.equal(store.view.nodes.by('name', 'twin').length, 2)
})

test('existing objects cannot be created, and missing ones cannot be changed', async () => {
  const { store } = open()
  await store.update((tx) => tx.create('services', service('s')))
  await assert.rejects(
    store.update((tx) => tx.create('services', service('s', { spec: { Name: 'x' } }))),
    {
      message: 'rpc error: code = AlreadyExists desc = service s already exists',
    },
  )
  await assert.rejects(
    store.update((tx) => tx.update('services', 'x', {})),
    { code: 'NotFound' },
  )
  await assert.rejects(
    store.update((tx) => tx.remove('services', 'x')),
    { code: 'NotFound' },
  )
})

test('a transaction ends with its callback, and cannot start another one', async () => {
  const { store } = open()
  let kept: Tx | undefined
  await store.update((tx) => void (kept = tx))
  assert.throws(() => kept?.remove('services', 's'), /over/)
  const removeCompleter = store.addCompleter({ completeService: () => assert.fail('completed too late') })
  assert.throws(() => kept?.create('services', service('s')), /over/)
  removeCompleter()
  let inner: Promise<unknown> = Promise.resolve()
  await store.update(() => {
    inner = store.update(() => undefined)
  })
  await assert.rejects(inner, /another/)
  await store.update((tx) => tx.create('services', service('s')))
})

test('a new task with the spec object of its service is logged without it, and shares it everywhere', async () => {
  const { store, log } = open()
  await store.update((tx) => {
    tx.create('services', labelled('s', {}))
    const spec = tx.services.get('s')?.spec.TaskTemplate ?? {}
    tx.create('tasks', newObject(aTask({ id: 't', serviceId: 's', spec })))
    tx.create('tasks', newObject(aTask({ id: 'u', serviceId: 's', spec: { ...spec } })))
  })
  const [entry] = log.entries
  const actions = decodeActions(entry?.data ?? new Uint8Array())
  assert.deepEqual(
    actions.map(({ op }) => op),
    ['create', 'create-sharing', 'create'],
  )
  for (const member of [store, follower(log)])
    assert.equal(member.view.tasks.get('t')?.spec, member.view.services.get('s')?.spec.TaskTemplate)
})

test('a spec that changes later in the same transaction does not reach earlier tasks', async () => {
  const { store, log } = open()
  await store.update((tx) => {
    tx.create('services', labelled('s', {}))
    tx.create(
      'tasks',
      newObject(aTask({ id: 't', serviceId: 's', spec: tx.services.get('s')?.spec.TaskTemplate ?? {} })),
    )
    tx.update('services', 's', { spec: { Name: 's', TaskTemplate: { ForceUpdate: 1 } } })
  })
  assert.equal(store.view.tasks.get('t')?.spec.ContainerSpec?.Image, 'i')
  assert.equal(stateHash(follower(log).view), stateHash(store.view))
})

test('leader and follower have the same state, whatever is written', async () => {
  const seed = 42
  const random = seededRandom(seed)
  const below = (bound: number) => Math.floor(random() * bound)
  const { env, store, log } = open()
  const change = (tx: Tx) => {
    const id = `s${below(20)}`
    const taskId = `t${below(60)}`
    if (tx.services.get(id) === undefined)
      tx.create('services', labelled(id, { '10': 'b', '9': 'a', x: 'ü' }))
    else if (below(8) === 0) tx.remove('services', id)
    else if (below(2) === 0)
      tx.update('services', id, { previousSpecVersion: below(2) === 0 ? undefined : below(9) })
    else tx.update('services', id, { spec: { Name: id, TaskTemplate: { ForceUpdate: below(99) } } })
    if (tx.tasks.get(taskId) !== undefined) tx.remove('tasks', taskId)
    else {
      const spec = tx.services.get(id)?.spec.TaskTemplate ?? {}
      tx.create('tasks', newObject(aTask({ id: taskId, serviceId: id, spec })))
      if (below(2) === 0) tx.update('tasks', taskId, { desiredState: TaskState.Shutdown, nodeId: undefined })
    }
  }
  for (let round = 0; round < 60; round++) {
    env.advance(below(100))
    const writes = Array.from({ length: 1 + below(5) }, () =>
      store.update((tx) => {
        for (let changes = below(4); changes >= 0; changes--) change(tx)
        if (below(5) === 0) throw new Error('undone')
      }),
    )
    await Promise.allSettled(writes)
  }
  const other = follower(log)
  assert.equal(stateHash(other.view), stateHash(store.view), `seed ${seed}`)
  for (const table of tableNames) assert.deepEqual(other.view[table].list(), store.view[table].list())
  const head = await store.update((tx) => stateHash(tx))
  assert.equal(head, stateHash(store.view), 'head and committed objects')
})

test('watchers get each entry in the same turn, with the objects before and after', async () => {
  const { store, log } = open()
  const heard: Commit[] = []
  const unwatch = store.watch((commit) => {
    assert.equal(store.appliedIndex, commit.index)
    heard.push(commit)
  })
  log.held = true
  void store.update((tx) => tx.create('services', service('s')))
  const updated = store.update((tx) => tx.update('services', 's', { specVersion: 1 }))
  log.commit()
  const [first, second] = heard
  assert.deepEqual(
    first?.changes.map(({ before, after }) => [before, after?.version]),
    [[undefined, 1]],
  )
  assert.equal(second?.changes[0]?.before, first?.changes[0]?.after)
  unwatch()
  log.held = false
  await updated
  await store.update((tx) => tx.remove('services', 's'))
  assert.equal(heard.length, 2)
})

test('after a loss of leadership, writes in flight fail as unknown, and transactions build on committed objects', async () => {
  const { store, log } = open()
  await store.update((tx) => tx.create('services', service('s')))
  log.held = true
  const lost = [
    store.update((tx) => tx.update('services', 's', { specVersion: 7 })),
    store.update((tx) => tx.create('services', service('t'))),
    store.update((tx) => tx.remove('services', 's')),
    store.update((tx) => tx.services.size),
  ]
  store.leadershipLost()
  for (const write of lost) await assert.rejects(write, { code: 'Unknown' })
  log.lose()
  log.held = false
  const seen = await store.update((tx) => tx.services.list().map(({ id, specVersion }) => [id, specVersion]))
  assert.deepEqual(seen, [['s', 0]])
})

test("lost entries that are committed later are applied like another leader's entries", async () => {
  const { store, log } = open()
  log.held = true
  const write = store.update((tx) => tx.create('services', service('s')))
  store.leadershipLost()
  await assert.rejects(write, { code: 'Unknown' })
  log.commit()
  assert.equal(store.view.services.get('s')?.version, 1)
  assert.equal(await store.update((tx) => tx.services.get('s')?.version), 1)
})

test('a write in flight is lost if the entry of another leader takes its place', async () => {
  const { env, store, log } = open()
  log.held = true
  const write = store.update((tx) => tx.create('services', service('mine')))
  log.lose()
  const object = { ...service('theirs'), createdAtMs: env.nowMs(), updatedAtMs: env.nowMs() }
  log.receive(encodeActions([{ op: 'create', table: 'services', object }]))
  await assert.rejects(write, { code: 'Unknown' })
  assert.deepEqual(
    store.view.services.list().map(({ id }) => id),
    ['theirs'],
  )
  assert.deepEqual(await store.update((tx) => tx.services.list().map(({ id }) => id)), ['theirs'])
})

test('an empty entry advances the index and does not affect writes in flight', async () => {
  const { store, log } = open()
  log.held = true
  log.receive(new Uint8Array())
  const write = store.update((tx) => tx.create('services', service('s')))
  log.commit()
  assert.equal((await write).version, 2)
})

test('an entry has its own memory, so that the log retains nothing else', () => {
  const actions = [{ op: 'remove', table: 'services', id: 'größe' }] as const
  const data = encodeActions(actions)
  assert.equal(data.buffer.byteLength, data.byteLength)
  assert.deepEqual(decodeActions(data), actions)
})

test('an entry that is inconsistent with the state stops the process', () => {
  const { store } = open()
  assert.throws(() => store.apply(1, encodeActions([{ op: 'remove', table: 'services', id: 's' }])))
  store.apply(2, new Uint8Array())
  assert.throws(() => store.apply(2, new Uint8Array()), /already applied/)
})

test('a restore replaces everything, and watchers get the difference', async () => {
  const source = open()
  await source.store.update((tx) => {
    for (const id of ['same', 'changed', 'new']) tx.create('services', service(id))
  })
  const { store } = open()
  for (const { index, data } of source.log.entries) store.apply(index, data)
  await source.store.update((tx) => tx.update('services', 'changed', { specVersion: 5 }))
  const { store: laggard, log } = open()
  await laggard.update((tx) => {
    tx.create('services', service('same'))
    tx.create('services', service('changed'))
    tx.create('services', service('gone'))
  })
  log.held = true
  const inFlight = laggard.update((tx) => tx.remove('services', 'same'))
  const heard: Commit[] = []
  laggard.watch((commit) => heard.push(commit))
  const objects = source.store.view.services.list().map((object) => ({ table: 'services', object }) as const)
  laggard.restore(10, objects)
  await assert.rejects(inFlight, { code: 'Unknown' })
  assert.equal(stateHash(laggard.view), stateHash(source.store.view))
  assert.equal(laggard.appliedIndex, 10)
  assert.deepEqual(
    heard[0]?.changes.map(({ id, before, after }) => [id, before?.version, after?.version]),
    [
      ['changed', 1, 2],
      ['new', undefined, 1],
      ['gone', 1, undefined],
    ],
  )
  assert.equal(await laggard.update((tx) => stateHash(tx)), stateHash(source.store.view))
})

test('reads resolve in a store without any writes', async () => {
  assert.equal(await new Store(new SimulatedEnv(), { propose: () => assert.fail() }).update(() => 7), 7)
})

test('a completer needs none of its methods', async () => {
  const { store } = memoryStore(new SimulatedEnv())
  store.addCompleter({})
  const refusal = new Error('refused')
  const refused = store.update((tx) => {
    tx.create('services', newObject(aService({ id: 's' })))
    tx.create('tasks', newObject(aTask({ id: 't' })))
    tx.create('nodes', newObject(aNode({ id: 'n' })))
    throw refusal
  })
  await assert.rejects(refused, refusal)
})

test('an own entry that returns at another index stops the process', () => {
  const proposed: Uint8Array[] = []
  const store = new Store(new SimulatedEnv(), { propose: (data) => proposed.push(data) })
  void store.update((tx) => tx.create('nodes', newObject(aNode({ id: 'n' }))))
  assert.throws(() => store.apply(2, proposed[0] ?? assert.fail()), /entry 1 came back as 2/)
})

test('an object lists the last 16 versions that had its spec, if both users and managers write it', async () => {
  const { store } = open()
  const versions = () => store.view.services.get('s')?.sameSpecVersions
  await store.update((tx) => {
    tx.create('services', service('s'))
    tx.create('tasks', newObject(aTask({ id: 't' })))
    tx.update('services', 's', {})
  })
  assert.deepEqual(versions(), [], 'no client has seen the service before its update')
  assert.deepEqual((await store.update((tx) => tx.update('services', 's', {}))).sameSpecVersions, [1])
  for (let index = 3; index <= 19; index++) await store.update((tx) => tx.update('services', 's', {}))
  assert.deepEqual(versions(), [3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18])
  await store.update((tx) => tx.update('services', 's', { spec: { Name: 's' } }))
  assert.deepEqual(versions(), [])
  assert.equal('sameSpecVersions' in (await store.update((tx) => tx.update('tasks', 't', {}))), false)
})

test('a revision is logged without its spec only if the service has that spec', async () => {
  const { store, log } = open()
  await store.update((tx) => {
    const { spec } = tx.create('services', service('s'))
    const fields = { number: 1, specVersion: 0, setAtMs: 0, replacedBy: 'update' } as const
    tx.create('revisions', { ...fields, id: 'current', serviceId: 's', spec })
    tx.create('revisions', { ...fields, id: 'older', serviceId: 's', spec: { Name: 'older' } })
    tx.create('revisions', { ...fields, id: 'orphan', serviceId: 'gone', spec })
  })
  assert.deepEqual(
    log.entries.flatMap(({ data }) => decodeActions(data)).map(({ op }) => op),
    ['create', 'create-sharing', 'create', 'create'],
  )
  assert.deepEqual(
    follower(log)
      .view.revisions.list()
      .map(({ spec }) => spec.Name),
    ['s', 'older', 's'],
  )
})

test('a task cannot share the spec of a missing service', () => {
  const object = aTask({ id: 't', serviceId: 'gone' })
  const entry = encodeActions([{ op: 'create-sharing', table: 'tasks', object }])
  assert.throws(() => open().store.apply(1, entry), /service gone not found/)
})

test("an update of a task's group keeps its other fields, and removes an empty group", async () => {
  const { store } = open()
  const request = (requested: Patch<Task>['requested']) =>
    store.update((tx) => tx.update('tasks', 't', { requested }))
  await store.update((tx) => tx.create('tasks', newObject(aTask({ id: 't', requested: { restart: true } }))))
  await request({ retry: true })
  assert.deepEqual(store.view.tasks.get('t')?.requested, { restart: true, retry: true })
  await request({ restart: undefined })
  assert.deepEqual(store.view.tasks.get('t')?.requested, { retry: true })
  await request({ retry: undefined })
  assert.equal(store.view.tasks.get('t')?.requested, undefined)
})

test('objects without a name do not conflict', async () => {
  const { store } = open()
  await store.update((tx) => {
    for (const id of ['a', 'b']) tx.create('clusters', newObject(aCluster({ id, spec: {} })))
  })
  assert.equal(store.view.clusters.size, 2)
})

test('a table cannot be written before the cluster version has its feature', async (t) => {
  inventFeature(t, { tables: ['localImages'] })
  const { store } = open()
  await store.update((tx) => tx.create('clusters', newObject(aCluster())))
  await assert.rejects(
    store.update((tx) =>
      tx.create('localImages', {
        id: 'i',
        platform: {},
        storedOn: [],
        cachedOn: [],
        transfers: {},
        failures: {},
      }),
    ),
    /an invented feature needs cluster version/,
  )
})

test('completers add to new nodes, but not to objects of other tables', async () => {
  const { store } = open()
  store.addCompleter({ completeNode: (_, node) => ({ ...node, witness: true }) })
  const created = await store.update((tx) => [
    tx.create('nodes', newObject(aNode({ id: 'n' }))),
    tx.create('configs', { id: 'c', spec: { Name: 'c' } }),
  ])
  assert.deepEqual(
    created.map((object) => 'witness' in object),
    [true, false],
  )
})

test('an empty entry ends a write in flight only if it takes the place of that write', async () => {
  const store = new Store(new SimulatedEnv(), { propose: () => 2 })
  let isLost = false
  store.update((tx) => tx.create('services', service('s'))).catch(() => (isLost = true))
  store.apply(1, new Uint8Array())
  await settle()
  assert.equal(isLost, false)
  store.apply(2, new Uint8Array())
  await settle()
  assert.equal(isLost, true)
})

test("a write in flight is lost if another leader's entry precedes it", async () => {
  const store = new Store(new SimulatedEnv(), { propose: () => 2 })
  const write = store.update((tx) => tx.create('services', service('mine')))
  store.apply(1, encodeActions([{ op: 'create', table: 'services', object: aService({ id: 'theirs' }) }]))
  await assert.rejects(write, { code: 'Unknown' })
})

test('a member learns the cluster time from restored objects and from entries', () => {
  const { store } = open()
  store.restore(1, [{ table: 'tasks', object: aTask({ id: 't', clusterMs: 1000 }) }])
  assert.equal(store.clock.nowMs(), 1000)
  store.apply(
    2,
    encodeActions([{ op: 'create', table: 'tasks', object: aTask({ id: 'u', clusterMs: 2000 }) }]),
  )
  assert.equal(store.clock.nowMs(), 2000)
})

test('the time from a proposal to its commit is measured', async () => {
  const env = new SimulatedEnv()
  const measured: unknown[] = []
  const { store } = memoryStore({
    ...withWallClock(env, { aheadMs: 0 }),
    measure: (name, ms) => void measured.push([name, ms]),
  })
  env.advance(100)
  const write = store.update((tx) => tx.create('services', service('s')))
  env.advance(7)
  await write
  assert.deepEqual(measured, [['transaction', 7]])
})

test('states that differ in one field have different hashes', () => {
  const hashOf = (specVersion: number) => {
    const { store } = open()
    store.restore(1, [{ table: 'services', object: aService({ id: 's', specVersion }) }])
    return stateHash(store.view)
  }
  assert.notEqual(hashOf(1), hashOf(2))
})
