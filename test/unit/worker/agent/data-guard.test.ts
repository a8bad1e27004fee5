import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { TaskStatus } from '../../../../src/model/objects.js'
import { TaskState } from '../../../../src/model/task-state.js'
import { DataGuard, type Inspector } from '../../../../src/worker/agent/data-guard.js'
import { TaskManager } from '../../../../src/worker/agent/task-manager.js'
import type { AssignedTask } from '../../../../src/worker/executor/interface.js'
import type { InspectedData } from '../../../../src/worker/transfer/index.js'
import { aTask } from '../../../lib/builders.js'
import { FakeExecutor } from '../../../lib/fake-executor.js'
import { runFor } from '../../../lib/run-for.js'
import { SimulatedEnv } from '../../../lib/simulated-env.js'

const node = { id: 'n1', hostname: 'h', platform: { Architecture: 'x86_64', OS: 'linux' } }
const recorded = { id: 'a', atMs: 100 }
const right: InspectedData = { isLocal: true, exists: true, hasFiles: true, stamp: recorded }

/** A task that mounts a path on NFS, and a volume with the facts in `disk.data`. Each stamp adds 1 to `disk.atMs`. */
function setUp(data: InspectedData, fields: Partial<AssignedTask> = {}) {
  const env = new SimulatedEnv(1)
  const executor = new FakeExecutor(env)
  const disk = { data, atMs: recorded.atMs, asked: '' }
  const stamp = () => Promise.resolve({ id: 'a', atMs: ++disk.atMs })
  const inspector: Inspector = {
    inspect(names) {
      disk.asked = names.map(({ source }) => source).join()
      return Promise.resolve([{ isLocal: false, exists: true }, disk.data])
    },
    stamp,
    renew: stamp,
  }
  const Mounts = [
    { Type: 'bind', Source: '/nfs' },
    { Type: 'volume', Source: 'db-{{.Node.Hostname}}' },
  ]
  const status: TaskStatus = { state: TaskState.Assigned, timestampMs: 0, message: 'assigned' }
  const task: AssignedTask = {
    ...aTask({
      id: 't',
      nodeId: 'n1',
      slot: 1,
      status,
      spec: { ContainerSpec: { Image: 'busybox', Mounts } },
    }),
    networks: [],
    expectedData: [{ index: 1, stamp: recorded }],
    ...fields,
  }
  const stored: TaskStatus[] = []
  const manager = new TaskManager(
    env,
    {
      controller: (assigned) =>
        executor.controller(assigned, { secret: () => undefined, config: () => undefined, node }),
      dataGuard: (assigned) => new DataGuard(env, inspector, node, assigned, () => false),
      onStatus: (_id, reported, isTransient) => isTransient || stored.push(reported),
      whenReady: () => Promise.resolve(),
    },
    task,
    task.status,
  )
  manager.start()
  return {
    env,
    executor,
    disk,
    task,
    manager,
    stored,
    lastStamp: () => manager.status.stamps?.[0]?.stamp.atMs,
  }
}

test('a task stores its local mounts and stamps before it starts, and stamps again at its end', async () => {
  const { env, disk, task, manager, stored, lastStamp } = setUp(right)
  await runFor(env, 1000)
  const [first] = stored
  assert.deepEqual(
    [first?.state, first?.localMounts, first?.stamps, disk.asked],
    [TaskState.Starting, [1], [{ index: 1, stamp: { id: 'a', atMs: 101 } }], '/nfs,db-h'],
  )
  manager.update({ ...task, desiredState: TaskState.Shutdown })
  await runFor(env, 600_000)
  assert.deepEqual([manager.status.state, lastStamp(), disk.atMs], [TaskState.Shutdown, 102, 102])
})

test('a running task stamps often at first, and then every five minutes', async () => {
  const { env, manager, lastStamp } = setUp(right)
  await runFor(env, 21_000)
  const { timestampMs } = manager.status
  assert.equal(lastStamp(), 105)
  await runFor(env, 3_600_000)
  const before = lastStamp() ?? 0
  await runFor(env, 3_600_000)
  assert.deepEqual([(lastStamp() ?? 0) - before, manager.status.timestampMs], [12, timestampMs])
  await manager.close()
})

for (const [name, wrong, dataFault] of [
  ['a missing volume', { isLocal: true, exists: false }, { index: 1 }],
  ['another writer', { ...right, writer: 'box' }, { index: 1, writer: 'box' }],
] as const) {
  test(`${name} keeps the container from being created, until it is repaired`, async () => {
    const { env, executor, disk, manager } = setUp(wrong)
    await runFor(env, 60_000)
    assert.deepEqual([manager.status.state, manager.status.dataFault], [TaskState.Preparing, dataFault])
    assert.deepEqual([executor.containers.size, disk.atMs], [0, recorded.atMs])
    disk.data = right
    await runFor(env, 60_000)
    assert.deepEqual([manager.status.state, manager.status.dataFault], [TaskState.Running, undefined])
    await manager.close()
  })
}

test('a task checks its data again after it has waited to start', async () => {
  const { env, disk, task, manager } = setUp(right, { desiredState: TaskState.Ready })
  await runFor(env, 1000)
  disk.data = { ...right, stamp: { id: 'a', atMs: 1 } }
  manager.update({ ...task, desiredState: TaskState.Running })
  await runFor(env, 1000)
  assert.match(manager.status.err ?? '', /has data from/)
  await manager.close()
})

test('a running task reports a writer that starts later, for as long as it runs', async () => {
  const { env, disk, manager } = setUp(right)
  await runFor(env, 3_600_000)
  disk.data = { ...right, writer: 'box' }
  await runFor(env, 300_000)
  assert.deepEqual(manager.status.dataFault, { index: 1, writer: 'box' })
  disk.data = right
  await runFor(env, 5000)
  assert.deepEqual([manager.status.state, manager.status.dataFault], [TaskState.Running, undefined])
  await manager.close()
})

test('a host that was restored from a snapshot does not stamp its old data as new', async () => {
  const stamps = [{ index: 1, stamp: recorded }]
  const status = { state: TaskState.Running, timestampMs: 5, message: 'started', localMounts: [1], stamps }
  const { env, disk, manager } = setUp(right, { status })
  await runFor(env, 60_000)
  assert.deepEqual([manager.status.state, disk.atMs], [TaskState.Failed, recorded.atMs])
  await manager.close()
})

test('a task that expects new data refuses a copy with an earlier stamp, but not that of a task beside it', async () => {
  const { env, disk, manager } = setUp(right, { expectedData: [{ index: 1, mustBeNew: true }] })
  await runFor(env, 1000)
  assert.match(manager.status.err ?? '', /is an old copy from/)
  disk.data = { ...right, stamp: { id: 'a', atMs: env.nowMs() } }
  await runFor(env, 5000)
  assert.equal(manager.status.state, TaskState.Running)
  await manager.close()
})

test('a running task has an error while its container is paused, whatever its stamps do', async () => {
  const { env, executor, manager } = setUp(right)
  await runFor(env, 1000)
  const { timestampMs } = manager.status
  const statusLater = async () => {
    await runFor(env, 20_000)
    return [manager.status.state, manager.status.timestampMs, manager.status.err]
  }
  executor.paused.add('t')
  const error = "the container is paused: run 'docker unpause' on its node"
  assert.deepEqual(await statusLater(), [TaskState.Running, timestampMs, error])
  executor.paused.clear()
  assert.deepEqual(await statusLater(), [TaskState.Running, timestampMs, undefined])
  await manager.close()
})
