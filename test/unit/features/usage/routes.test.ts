import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { silentLog } from '../../../../src/env/log.js'
import { systemEnv } from '../../../../src/env/system.js'
import { formatUsage } from '../../../../src/features/usage/cli/command.js'
import { registerUsageRoutes } from '../../../../src/features/usage/routes.js'
import type { Node, Task } from '../../../../src/model/objects.js'
import { TaskState } from '../../../../src/model/tasks/task-state.js'
import type { Usage } from '../../../../src/routes/schema/usage.js'
import { handle } from '../../../../src/wire/rpc/index.js'
import { usageCall, type UsageReport } from '../../../../src/features/usage/calls.js'
import { aNode, aService, aTask } from '../../../lib/fakes/builders.js'
import { testApp } from '../../routes/fake-backend.js'
import { calleeServing, unreachableCallee } from '../../../lib/fakes/calls.js'

const mib = 2 ** 20
const Resources = {
  Reservations: { NanoCPUs: 5e8, MemoryBytes: 100 * mib },
  Limits: { MemoryBytes: 200 * mib },
}

function running(serviceId: string, slot: number, nodeId: string, fields: Partial<Task> = {}): Task {
  const status = { state: TaskState.Running, timestampMs: 0, message: '' }
  const spec = serviceId === 'web' ? { Resources } : {}
  return aTask({ id: `${serviceId}${slot}`, serviceId, slot, nodeId, spec, status, ...fields })
}

/** Each task uses a tenth of a CPU and 50 MiB. */
const reportOf = (taskIds: string[], series: number[]): UsageReport => ({
  node: { nanoCpus: 1e9, memoryBytes: 1024 * mib },
  tasks: taskIds.map((id) => ({ id, nanoCpus: 1e8, memoryBytes: 50 * mib })),
  disk: { freeBytes: 1024 * mib, totalBytes: 4096 * mib },
  history: { nanoCpus: series.map((value) => value * 1e8), memoryBytes: series.map((value) => value * mib) },
})

/** A swarm in which `a` runs web.1 and db.1, and `b` runs web.2. */
function setUp(t: TestContext, more: { nodes?: Node[]; tasks?: Task[] } = {}) {
  const { app, store, swarm } = testApp(systemEnv(silentLog), { routes: [registerUsageRoutes] })
  t.after(() => app.close())
  const nodes = [aNode({ id: 'b' }), aNode({ id: 'a' }), ...(more.nodes ?? [])]
  const tasks = [running('web', 2, 'b'), running('web', 1, 'a'), running('db', 1, 'a'), ...(more.tasks ?? [])]
  store.restore(1, [
    ...nodes.map((object) => ({ table: 'nodes' as const, object })),
    ...['web', 'db'].map((id) => ({ table: 'services' as const, object: aService({ id }) })),
    ...tasks.map((object) => ({ table: 'tasks' as const, object })),
  ])
  const reports = new Map([
    ['a', reportOf(['web1', 'db1'], [1, 1, 1, 1, 1])],
    ['b', reportOf(['web2'], [7])],
  ])
  const asked: string[] = []
  swarm.getCallee = (nodeId) => {
    const report = reports.get(nodeId)
    if (report === undefined) return unreachableCallee(nodeId, 'it has no session')
    const handler = handle(usageCall, ({ serviceIds = ['all'] }) => {
      asked.push(`${nodeId}: ${serviceIds.join()}`)
      return report
    })
    return calleeServing(nodeId, [handler])
  }
  async function top(name = '', node = '') {
    const reply = await app.inject(`/skep/v1/usage?name=${name}&node=${node}`)
    assert.equal(reply.statusCode, 200, reply.body)
    const usage = reply.json<Usage>()
    return { ...usage, lines: formatUsage(usage, { name, node }).split('\n') }
  }
  return { app, reports, asked, top }
}

test('skep usage shows nodes and services beside their reservations and limits, and the sum of the histories', async (t) => {
  const { lines, tasks, history } = await setUp(t).top()
  assert.deepEqual(lines, [
    'NODE   CPUS   RESERVED   TOTAL   MEMORY   RESERVED   TOTAL   FREE DISK',
    'a      1.00   0.50       4.00    1 GiB    100 MiB    8 GiB   1 GiB of 4 GiB',
    'b      1.00   0.50       4.00    1 GiB    100 MiB    8 GiB   1 GiB of 4 GiB',
    '',
    'SERVICE   TASKS   CPUS   RESERVED   LIMIT   MEMORY    RESERVED   LIMIT',
    'db        1       0.10   -          -       50 MiB    -          -',
    'web       2       0.20   1.00       -       100 MiB   200 MiB    400 MiB',
    '',
    '         PEAK    LAST 2 MIN',
    'CPUs     0.80    ▂█',
    'Memory   8 MiB   ▂█',
  ])
  assert.deepEqual([tasks, history.nanoCpus], [[], [1e8, 1e8, 1e8, 1e8, 8e8]])
})

test('a service selects its tasks and its history, and a node is the only one that is asked', async (t) => {
  const { app, asked, top } = setUp(t)
  assert.deepEqual((await top('web')).lines.slice(3, 7), [
    'TASK    NODE   CPUS   RESERVED   LIMIT   MEMORY   RESERVED   LIMIT',
    'web.1   a      0.10   0.50       -       50 MiB   100 MiB    200 MiB',
    'web.2   b      0.10   0.50       -       50 MiB   100 MiB    200 MiB',
    '',
  ])
  assert.deepEqual(asked.splice(0).sort(), ['a: web', 'b: web'])
  const { tasks } = await top('', 'a')
  assert.deepEqual([tasks.map(({ taskName }) => taskName), asked], [['db.1', 'web.1'], ['a: all']])
  for (const query of ['name=other', 'node=other'])
    assert.equal((await app.inject(`/skep/v1/usage?${query}`)).statusCode, 404)
})

test('a node without a report has no values, and a warning says why', async (t) => {
  const { warnings, nodes, tasks, services } = await setUp(t, {
    nodes: [
      aNode({ id: 'down', status: { state: 'down', message: '', addr: '' } }),
      aNode({ id: 'silent' }),
      aNode({ id: 'witness', witness: true }),
    ],
    tasks: [
      running('web', 3, 'down', { desiredState: TaskState.Shutdown }),
      running('web', 4, 'silent', { spec: {} }),
    ],
  }).top('web')
  assert.deepEqual(warnings, ['down is down', 'silent cannot be reached: it has no session'])
  assert.deepEqual(nodes.at(-1)?.memoryBytes, { reserved: 0, limit: 8192 * mib })
  assert.deepEqual(tasks.map(({ taskName, nanoCpus }) => `${taskName} ${nanoCpus.used}`).slice(2), [
    'web.4 undefined',
  ])
  assert.deepEqual(services[0]?.memoryBytes, { used: 100 * mib, reserved: 200 * mib }, 'web.4 has no limit')
})

test('a node cannot report on the tasks of another node, or send impossible values', async (t) => {
  const { reports, top } = setUp(t)
  reports.set('a', reportOf(['web1'], [-1]))
  reports.set('b', reportOf(['web1', 'web2'], []))
  const { tasks, warnings } = await top('web')
  assert.deepEqual(warnings, ['a cannot be reached: its reply to read-usage is malformed'])
  assert.deepEqual(
    tasks.map(({ nanoCpus }) => nanoCpus.used),
    [undefined, 1e8],
  )
})

test('on request, each node has its own last hour, with the average of each minute', async (t) => {
  const { app, reports, top } = setUp(t)
  reports.set('a', { ...reportOf([], [9, 1, 1, 3, 3]), diskHistory: [5, 6] })
  const { nodes } = (await app.inject('/skep/v1/usage?lastHour=true')).json<Usage>()
  assert.deepEqual(nodes[0]?.lastHour, {
    nanoCpus: [9e8, 2e8],
    memoryBytes: [9 * mib, 2 * mib],
    diskBytes: [5, 6],
  })
  assert.equal((await top()).nodes[0]?.lastHour, undefined)
})
