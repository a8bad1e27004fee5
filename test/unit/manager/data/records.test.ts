import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseVolumeName } from '../../../../src/model/volumes/local-volumes.js'
import type { LocalVolume, Service, Task, VolumeMove } from '../../../../src/model/objects.js'
import type { ServiceSpec } from '../../../../src/model/spec/index.js'
import { TaskState } from '../../../../src/model/tasks/task-state.js'
import {
  listCopies,
  findCopy,
  findReplicaCopy,
  ensureCopy,
  findLock,
  getCopyHostname,
  listTasksUsing,
} from '../../../../src/manager/data/copies.js'
import {
  followsData,
  hasStarted,
  inheritsData,
  isNonLocal,
  isUnrecorded,
} from '../../../../src/manager/data/mounts.js'
import { abandonMove, findActiveMove, completeMove, lockVolumes } from '../../../../src/manager/data/moves.js'
import { aNode, aService, aTask, newObject } from '../../../lib/fakes/builders.js'
import { instantStore } from '../../../lib/fakes/instant-store.js'
import { SimulatedEnv } from '../../../lib/fakes/simulated-env.js'

const data = { type: 'volume', source: 'data' } as const
const spec = { ContainerSpec: { Mounts: ['data', 'logs'].map((Source) => ({ Type: 'volume', Source })) } }
const status = (state: TaskState, localMounts?: number[]) => ({
  status: { state, timestampMs: 0, message: '', ...(localMounts && { data: { localMounts } }) },
})
const dbTask = (fields: Partial<Task> = {}) =>
  aTask({ id: 't', serviceId: 'db', spec, data: { expected: [{ index: 0 }] }, ...fields })
const db = (fields: ServiceSpec) => aService({ id: 'db', spec: { Name: 'db', ...fields } })

interface Contents {
  readonly services?: readonly Service[]
  readonly tasks?: readonly Task[]
  /** Copies of the volume `data`, by node ID. */
  readonly copies?: Readonly<Record<string, Partial<LocalVolume>>>
}

/** Only the node `a` exists. Its host name is `anna`. */
async function aStore({ services = [], tasks = [], copies = {} }: Contents = {}) {
  const store = instantStore(new SimulatedEnv())
  await store.update((tx) => {
    tx.create('nodes', newObject(aNode({ id: 'a', description: { Hostname: 'anna' } })))
    for (const service of services) tx.create('services', newObject(service))
    for (const task of tasks) tx.create('tasks', newObject(task))
    for (const [nodeId, fields] of Object.entries(copies))
      tx.update('localVolumes', ensureCopy(tx, data, nodeId).id, fields)
  })
  return store
}

test('a volume has one record for each node, with the host name if it is known', async () => {
  const store = await aStore({ copies: { a: { users: ['db.1'] }, b: {} } })
  await store.update((tx) => ensureCopy(tx, data, 'a'))
  const records = listCopies(store.view, data).map(({ hostname, users }) => [hostname, users])
  assert.deepEqual(
    new Set(records),
    new Set([
      ['anna', ['db.1']],
      ['b', []],
    ]),
  )
  assert.equal(findCopy(store.view, { ...data, type: 'bind' }, 'a'), undefined)
})

test('a task uses a volume on its node from its assignment until it ends', async () => {
  const { Pending, Assigned, Running, Complete } = TaskState
  const tasks = Object.entries({ Pending, Assigned, Running, Complete }).map(([id, state]) =>
    dbTask({ id, nodeId: 'a', ...status(state) }),
  )
  const { view } = await aStore({ tasks })
  assert.deepEqual(
    listTasksUsing(view, data, 'a').map(({ id }) => id),
    ['Assigned', 'Running'],
  )
  assert.deepEqual(listTasksUsing(view, data, 'b'), [])
})

test('a copy on a node without a description is named by the node ID', async () => {
  const store = await aStore()
  await store.update((tx) => tx.update('nodes', 'a', { description: undefined }))
  const copy = await store.update((tx) => ensureCopy(tx, data, 'a'))
  assert.equal(getCopyHostname(store.view, copy), 'a')
})

test('the ID of a copy is the same in every build', async () => {
  const { view } = await aStore({ copies: { a: {} } })
  // The start of the SHA-256 of `a volume data`.
  assert.equal(findCopy(view, data, 'a')?.id, '84edc6e87be036d497798125d')
})

test('the volumes of a task need a record once it may have written to them', async () => {
  const { view } = await aStore()
  const { Pending, Assigned, Running, Complete, Failed } = TaskState
  const tasks = [
    ...[Pending, Assigned, Running, Complete, Failed].map((one) => status(one)),
    status(Failed, []),
  ]
  assert.deepEqual(tasks.map(dbTask).map(hasStarted), [false, false, true, true, false, true])
  assert.deepEqual(
    tasks.map((fields) => isUnrecorded(view, dbTask(fields))),
    [false, true, true, true, false, true],
  )
  assert.equal(
    isUnrecorded(view, dbTask({ ...status(Running), data: { expected: [{ index: 0 }], isRecorded: true } })),
    false,
  )
  assert.equal(isUnrecorded(view, dbTask({ ...status(Running), slot: 0 })), false)
})

test('a volume is not local if a node has reported that, and no node has a copy', async () => {
  const isShared = async (localMounts?: number[], copies = {}) => {
    const tasks = [dbTask(status(TaskState.Running, localMounts)), dbTask({ id: 'new' })]
    return isNonLocal((await aStore({ tasks, copies })).view, 'volume data')
  }
  assert.deepEqual(
    await Promise.all([isShared([1]), isShared([]), isShared([0]), isShared(), isShared([1], { a: {} })]),
    [true, true, false, false, false],
  )
})

test('a replica follows the copy that it uses', async () => {
  const { view } = await aStore({ copies: { a: { users: ['db.0', 'db.1'] } } })
  assert.deepEqual(
    [0, 1, 2].map((slot) => followsData(view, dbTask({ slot }))),
    [false, true, false],
  )
  assert.equal(findReplicaCopy(view, 'db.1', 'volume data')?.nodeId, 'a')
  assert.equal(findReplicaCopy(view, 'db.1', 'volume logs'), undefined)
})

test('the first replica inherits the data of a replica that scaling has removed', async () => {
  const { view } = await aStore({
    services: [db({ Mode: { Replicated: { Replicas: 2 } } })],
    tasks: [dbTask({ slot: 3 }), dbTask({ id: 'u', slot: 4, desiredState: TaskState.Shutdown })],
  })
  assert.deepEqual(
    ['db.2', 'db.3', 'db.4', 'db.5', 'web.5', 'db'].filter((user) => inheritsData(view, dbTask(), user)),
    ['db.4', 'db.5'],
  )
  assert.equal(inheritsData((await aStore({ services: [db({ Mode: {} })] })).view, dbTask(), 'db.5'), false)
  assert.equal(inheritsData(view, dbTask({ slot: 2 }), 'db.5'), false)
  assert.equal(inheritsData((await aStore()).view, dbTask(), 'db.5'), false)
  assert.equal(inheritsData((await aStore({ services: [db({})] })).view, dbTask(), 'db.5'), false)
})

/** Starts to move `data` from `a` to `b`. */
async function aMove(copies: NonNullable<Contents['copies']>) {
  const store = await aStore({ copies })
  await store.update((tx) => {
    const created = tx.create('volumeMoves', {
      id: 'm',
      volumes: ['data'],
      from: { nodeId: 'a', hostname: 'anna' },
      to: { nodeId: 'b', hostname: 'bert' },
      replace: false,
      state: 'checking',
      totalBytes: 0,
      copiedBytes: 0,
      placeholders: [],
      setAsideVolumes: [],
      isCleanedUp: false,
    })
    lockVolumes(tx, created)
  })
  const move = (): VolumeMove => store.view.volumeMoves.get('m') ?? assert.fail()
  const records = () =>
    Object.fromEntries(listCopies(store.view, data).map(({ nodeId, users, lock }) => [nodeId, [users, lock]]))
  return { store, move, records }
}

test('a move holds the volume on both nodes, and then gives its users to the target', async () => {
  const { store, move, records } = await aMove({
    a: { users: ['db.1'] },
    b: { users: ['db.2'] },
  })
  const lock = { volume: data, lock: { kind: 'move', ownerId: 'm', target: 'bert' } }
  assert.deepEqual(
    ['a', 'b', 'c'].map((nodeId) => findLock(store.view, dbTask(), nodeId)),
    [lock, lock, undefined],
  )
  assert.deepEqual([findActiveMove(store.view, 'data')?.state, move().placeholders], ['stopping', []])
  assert.equal(findActiveMove(store.view, 'logs'), undefined)
  await store.update((tx) => completeMove(tx, move(), ['saved']))
  assert.deepEqual(records(), { a: [[], undefined], b: [['db.2', 'db.1'], undefined] })
  assert.deepEqual([move().state, move().setAsideVolumes], ['done', ['saved']])
  assert.equal(findActiveMove(store.view, 'data'), undefined)
})

test('a move releases only its own locks', async () => {
  const { store, move, records } = await aMove({ a: {} })
  const lock = { kind: 'backup', ownerId: 'db.1' } as const
  await store.update((tx) => {
    tx.update('localVolumes', ensureCopy(tx, data, 'a').id, { lock })
    abandonMove(tx, move())
  })
  assert.deepEqual(records(), { a: [[], lock] })
})

test('an abandoned move releases the volume, and deletes the unused records that it has created', async () => {
  const failed = await aMove({ a: {} })
  assert.deepEqual(failed.move().placeholders, [findCopy(failed.store.view, data, 'b')?.id])
  await failed.store.update((tx) => abandonMove(tx, failed.move(), 'disk full'))
  assert.deepEqual(failed.records(), { a: [[], undefined] })
  assert.deepEqual([failed.move().state, failed.move().error], ['failed', 'disk full'])

  const { store, move, records } = await aMove({})
  await store.update((tx) => {
    tx.update('localVolumes', ensureCopy(tx, parseVolumeName('data'), 'a').id, { users: ['db.1'] })
    tx.remove('localVolumes', ensureCopy(tx, data, 'b').id)
    abandonMove(tx, move())
  })
  assert.deepEqual([records(), move().state], [{ a: [['db.1'], undefined] }, 'cancelled'])
})
