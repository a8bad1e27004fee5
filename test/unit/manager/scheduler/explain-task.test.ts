import assert from 'node:assert/strict'
import { test } from 'node:test'
import { wireGuardRemedy } from '../../../../src/model/networks/encryption.js'
import type { Task } from '../../../../src/model/objects.js'
import { TaskState } from '../../../../src/model/tasks/task-state.js'
import { explainTask } from '../../../../src/manager/scheduler/explain-task.js'
import { emptyTables } from '../../../../src/store/schema.js'
import { aNetwork, aNode, aService, aTask, timed } from '../../../lib/fakes/builders.js'
import { SimulatedEnv } from '../../../lib/fakes/simulated-env.js'

const GiB = 2 ** 30
const running = { state: TaskState.Running, timestampMs: 0, message: 'started' }
const never = new AbortController().signal
const env = new SimulatedEnv()

function explain(tables: ReturnType<typeof emptyTables>, task: Task) {
  return explainTask(env, timed(tables), task, never)
}

test('the explanation lists what each node lacks, with numbers and names', async () => {
  const tables = emptyTables()
  const node = (id: string, fields: Partial<Parameters<typeof aNode>[0]> = {}) =>
    tables.nodes.set(id, aNode({ ...fields, id }))
  const endpoint = {
    spec: {},
    virtualIPs: [],
    ports: [{ Protocol: 'tcp', TargetPort: 80, PublishedPort: 8080, PublishMode: 'host' }],
  }
  const platform = { Platform: { Architecture: 'aarch64', OS: 'linux' } }
  node('a')
  node('b', { spec: { Labels: { zone: 'us' } } })
  node('c', { spec: { Labels: { zone: 'eu' } }, description: { Hostname: 'c', ...platform } })
  node('d', { spec: { Availability: 'drain', Labels: { zone: 'us' } } })
  node('e', { spec: { Labels: { zone: 'us' } } })
  const db = aService({ id: 'db' })
  const web = aService({
    id: 'web',
    spec: { Name: 'web', Labels: { 'skep.anti-affinity': 'db', 'skep.affinity': 'cache' } },
  })
  for (const service of [db, web, aService({ id: 'cache' })]) tables.services.set(service.id, service)
  const put = (fields: Partial<Task> & { id: string }) =>
    tables.tasks.set(fields.id, aTask({ status: running, ...fields }))
  const reserving = (MemoryBytes: number) => ({ Resources: { Reservations: { MemoryBytes } } })
  put({ id: 'x', serviceId: 'db', nodeId: 'b', spec: reserving(6.8 * GiB) })
  put({ id: 'y', serviceId: 'db', nodeId: 'e', slot: 2, endpoint })
  put({ id: 'z', serviceId: 'cache', nodeId: 'e' })
  const task = aTask({
    id: 't',
    serviceId: 'web',
    endpoint,
    spec: {
      ...reserving(4 * GiB),
      Placement: {
        Constraints: ['node.labels.zone == us'],
        Platforms: [{ OS: 'linux', Architecture: 'amd64' }],
      },
    },
  })
  tables.tasks.set('t', task)
  const { nodes, strategy, summary } = await explain(tables, task)
  assert.equal(strategy, 'swarm')
  assert.equal(summary, 'waits for a node')
  assert.deepEqual(
    nodes.map(({ hostname, reasons }) => [hostname, reasons.map(({ text }) => text)]),
    [
      ['a', ['label zone is not set, wanted us', 'runs no task of cache']],
      [
        'b',
        ['needs 4 GiB of memory, has 1.2 GiB free of 8 GiB', 'runs no task of cache', 'runs a task of db'],
      ],
      [
        'c',
        [
          'needs 4 GiB of memory, has 0 B free of 0 B',
          'label zone is eu, wanted us',
          'platform is linux/aarch64, wanted linux/amd64',
          'runs no task of cache',
        ],
      ],
      ['d', ['availability is drain', 'runs no task of cache']],
      ['e', ['port 8080/tcp is in use by db.2.y', 'runs a task of db']],
    ],
  )
  assert.deepEqual(nodes[1]?.memoryBytes, { total: 8 * GiB, reserved: 6.8 * GiB, free: 8 * GiB - 6.8 * GiB })
})

test("the explanation says why a node cannot use a task's networks", async () => {
  const tables = emptyTables()
  const options = { encrypted: '' }
  tables.networks.set('vault', aNetwork({ id: 'vault', driverState: { name: 'overlay', options } }))
  for (const [id, dataPath] of Object.entries({
    a: { addr: '', publicKey: 'k' },
    b: { addr: '', problem: 'this kernel has no VXLAN' },
    c: { addr: '' },
  }))
    tables.nodes.set(id, aNode({ id, dataPath }))
  tables.nodes.set('d', aNode({ id: 'd' }))
  const task = aTask({ id: 't', networks: [{ networkId: 'vault', addresses: [], aliases: [] }] })
  const { nodes } = await explain(tables, task)
  assert.deepEqual(
    nodes.map(({ reasons }) => reasons.map(({ text }) => text)),
    [
      [],
      ['cannot use overlay networks: this kernel has no VXLAN'],
      [`cannot use encrypted networks: ${wireGuardRemedy}`],
      ['cannot use overlay networks: it has reported no data path'],
    ],
  )
})

test('a task that has a node is not counted against itself', async () => {
  const tables = emptyTables()
  tables.nodes.set('n', aNode({ id: 'n' }))
  tables.services.set('s', aService({ id: 's' }))
  const task = aTask({
    id: 't',
    serviceId: 's',
    nodeId: 'n',
    status: running,
    spec: { Resources: { Reservations: { NanoCPUs: 3e9 } }, Placement: { MaxReplicas: 1 } },
  })
  tables.tasks.set('t', task)
  const { nodes, summary } = await explain(tables, task)
  assert.equal(summary, 'runs on n')
  assert.deepEqual([nodes[0]?.fits, nodes[0]?.nanoCpus.free], [true, 4e9])
})

test('the explanation says when and why a delayed task starts', async () => {
  const tables = emptyTables()
  tables.nodes.set('n', aNode({ id: 'n' }))
  tables.services.set('s', aService({ id: 's' }))
  const ofSlot = { serviceId: 's', nodeId: 'n', slot: 1 }
  const failed = {
    state: TaskState.Failed,
    timestampMs: 0,
    message: 'started',
    err: 'task: non-zero exit (3)',
  }
  const ready = { state: TaskState.Ready, timestampMs: 0, message: 'prepared' }
  tables.tasks.set('a', aTask({ ...ofSlot, id: 'a', status: { ...failed, err: 'older' }, createdAtMs: 1 }))
  tables.tasks.set('b', aTask({ ...ofSlot, id: 'b', status: failed, createdAtMs: 2 }))
  const waiting = { ...ofSlot, desiredState: TaskState.Ready, status: ready, createdAtMs: 3 }
  const delayed = aTask({ ...waiting, id: 'c', notBeforeMs: env.nowMs() + 4500 })
  tables.tasks.set('c', delayed)
  assert.equal(
    (await explain(tables, delayed)).summary,
    'is ready on n and starts in 5 s, since the task before it ended with: task: non-zero exit (3)',
  )
  assert.equal(
    (await explain(tables, aTask({ ...waiting, id: 'c' }))).summary,
    'is ready on n and starts when the task before it has stopped',
  )
})

test('a task of a global service has only one node, and missing named resources are counted', async () => {
  const tables = emptyTables()
  const description = {
    Resources: { GenericResources: [{ NamedResourceSpec: { Kind: 'gpu', Value: 'g1' } }] },
  }
  tables.nodes.set('m', aNode({ id: 'm', description }))
  tables.nodes.set('n', aNode({ id: 'n' }))
  tables.services.set('s', aService({ id: 's', spec: { Name: 's', Mode: { Global: {} } } }))
  const GenericResources = [
    { DiscreteResourceSpec: { Kind: 'gpu', Value: 2 } },
    { DiscreteResourceSpec: { Kind: 'ssd', Value: 1 } },
  ]
  const spec = { Resources: { Reservations: { GenericResources } } }
  const { nodes } = await explain(tables, aTask({ id: 't', serviceId: 's', slot: 0, nodeId: 'm', spec }))
  assert.equal(nodes.length, 1)
  assert.deepEqual(
    nodes[0]?.reasons.map(({ text }) => text),
    ['needs 2 gpu, has 1 free of 1', 'needs 1 ssd, has none'],
  )
  assert.deepEqual(nodes[0]?.genericResources, [{ kind: 'gpu', total: 1, reserved: 0, free: 1 }])
})

test('the summary says where a task is, or what keeps it from running', async () => {
  const tables = emptyTables()
  tables.nodes.set('n', aNode({ id: 'n', description: { Hostname: 'host' } }))
  tables.services.set('s', aService({ id: 's' }))
  const say = async (state: TaskState, more: object = {}, fields: Partial<Task> = {}) => {
    const status = { state, timestampMs: 0, message: 'started', ...more }
    return (await explain(tables, aTask({ id: 't', serviceId: 's', nodeId: 'n', status, ...fields }))).summary
  }
  const { New, Pending, Assigned, Running, Failed, Shutdown } = TaskState
  assert.equal(await say(New), 'waits for its addresses and ports')
  assert.equal(await say(New, { err: 'none left' }), 'waits for its addresses and ports: none left')
  assert.equal(await say(Pending, { err: 'no suitable node' }), 'waits for a node: no suitable node')
  assert.equal(await say(Pending, {}, { desiredState: Shutdown }), 'is not to run any more')
  assert.equal(await say(Running), 'runs on host')
  assert.equal(await say(Running, {}, { nodeId: 'gone' }), 'runs on gone')
  assert.equal(await say(Assigned, { message: 'scheduled' }), 'is assigned on host (scheduled)')
  assert.equal(await say(Failed, { err: 'exit 1' }), 'is failed on host (exit 1)')
  assert.equal(
    await say(Failed, { message: 'starting', err: 'exit 1', failure: 'start' }),
    'is failed on host (starting: exit 1)',
  )
  tables.services.set('s', aService({ id: 's', waitsFor: 'waits for db', specVersion: 1 }))
  assert.equal(await say(Pending), 'waits for db')
  assert.equal(await say(Running), 'runs on host, and its update waits for db')
  assert.equal(await say(Running, {}, { specVersion: 1 }), 'runs on host')
})

test("a failed constraint shows the node's value and the required one", async () => {
  const tables = emptyTables()
  const description = { Hostname: 'h', Engine: { Labels: { disk: 'hdd' } } }
  tables.nodes.set('n', aNode({ id: 'n', description, spec: { Labels: { zone: 'eu' } } }))
  const why = async (...Constraints: readonly string[]) => {
    const { nodes } = await explain(tables, aTask({ id: 't', spec: { Placement: { Constraints } } }))
    return nodes[0]?.reasons.map(({ text }) => text)
  }
  assert.deepEqual(await why('node.labels.zone==eu', 'engine.labels.disk==hdd', 'node.role==worker'), [])
  assert.deepEqual(await why('node.labels.zone!=eu'), ['label zone is eu, wanted other than eu'])
  assert.deepEqual(await why('engine.labels.disk==ssd'), ['engine label disk is hdd, wanted ssd'])
  assert.deepEqual(await why('node.role==manager'), ['role is worker, wanted manager'])
  assert.deepEqual(await why('node.colour==red'), [
    'nothing is called node.colour, which is wanted to be red',
  ])
})

test('reports of lost packets count against a returned node only once they have lasted', async () => {
  const tables = emptyTables()
  const lost = (peerId: string) => ({ addr: '', faults: [{ peerId, text: 'packets get lost' }] })
  const status = { state: 'ready', message: '', addr: '', sinceMs: 0 } as const
  tables.nodes.set('a', aNode({ id: 'a', dataPath: lost('b') }))
  tables.nodes.set('b', aNode({ id: 'b', dataPath: lost('a'), status }))
  tables.networks.set('net', aNetwork({ id: 'net', driverState: { name: 'overlay', options: {} } }))
  const task = aTask({ id: 'web', networks: [{ networkId: 'net', addresses: [], aliases: [] }] })
  const fitsAt = async (nowMs: number) =>
    (await explainTask(env, timed(tables, nowMs), task, never)).nodes[1]?.fits
  assert.deepEqual([await fitsAt(1000), await fitsAt(61_000)], [true, false])
})
