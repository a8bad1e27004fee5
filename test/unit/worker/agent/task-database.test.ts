import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { TaskDatabase } from '../../../../src/worker/agent/task-database.js'
import type { AssignedTask } from '../../../../src/worker/executor/interface.js'
import { TaskState } from '../../../../src/model/tasks/task-state.js'
import { aTask } from '../../../lib/fakes/builders.js'
import { csiVolume } from '../../../lib/fakes/fake-csi-plugin.js'
import { SimulatedEnv } from '../../../lib/fakes/simulated-env.js'

const status = { state: TaskState.Assigned, timestampMs: 1, message: 'assigned' }
const clusterVolumes = { attached: [{ ...csiVolume, secrets: { token: 'hush-hush' }, publishContext: {} }] }
const task = (id: string, fields: Partial<AssignedTask> = {}): AssignedTask => ({
  ...aTask({ id, nodeId: 'n1', status }),
  networks: [],
  ...fields,
})

test('tasks, statuses and pending removals survive a restart; credentials do not', async (context) => {
  const directory = mkdtempSync(join(tmpdir(), 'skep-agent-'))
  context.after(() => rmSync(directory, { recursive: true }))
  const env = new SimulatedEnv(1)
  const path = join(directory, 'worker.db')
  const db = await TaskDatabase.open(env, path)
  const running = {
    ...status,
    state: TaskState.Running,
    container: { containerId: 'c', pid: 1, exitCode: 0 },
  }
  await db.putTasks([
    task('b', { registryAuth: 'hush-hush', clusterVolumes }),
    task('a'),
    task('c'),
    task('d'),
  ])
  await db.putStatus('a', running)
  await db.putStatus('nobody', running)
  await db.putTasks([task('a', { desiredState: TaskState.Shutdown })])
  await db.unassign(['c'])
  await db.remove('d')
  await db.close()
  for (const file of readdirSync(directory))
    assert.ok(!readFileSync(join(directory, file)).includes('hush-hush'))

  const again = await TaskDatabase.open(env, path)
  const stored = await again.load()
  assert.deepEqual(
    stored.map(({ task: { id, desiredState }, status: { state }, isAssigned, lacksRegistryAuth }) => [
      id,
      desiredState,
      state,
      isAssigned,
      lacksRegistryAuth,
    ]),
    [
      ['a', TaskState.Shutdown, TaskState.Running, true, false],
      ['b', TaskState.Running, TaskState.Assigned, true, true],
      ['c', TaskState.Running, TaskState.Assigned, false, false],
    ],
  )
  assert.deepEqual(stored[0]?.status, running)
  await again.clear()
  assert.deepEqual(await again.load(), [])
  await again.close()
})

test('network tables survive a restart, and are deleted when the node leaves', async (context) => {
  const directory = mkdtempSync(join(tmpdir(), 'skep-agent-'))
  context.after(() => rmSync(directory, { recursive: true }))
  const env = new SimulatedEnv(1)
  const path = join(directory, 'worker.db')
  const network = {
    id: 'a',
    name: 'a',
    vxlanId: 4096,
    subnets: [],
    ingress: false,
    internal: false,
    encrypted: false,
  }
  const endpoint = { id: 't', nodeId: 'n1', addresses: ['10.0.1.5'], names: [], serving: true }
  const table = (id: string) => ({
    network: { ...network, id },
    endpoints: new Map([[endpoint.id, endpoint]]),
    services: new Map(),
  })
  const node = { id: 'n1', index: 1, addr: '192.0.2.1' }
  const head = { nodeId: 'n1', port: 4789, nodes: new Map([[node.id, node]]) }
  const [a, b, c] = [table('a'), table('b'), table('c')]
  const db = await TaskDatabase.open(env, path)
  assert.equal(await db.loadTables(), undefined)
  await db.putTables({
    ...head,
    networks: new Map([
      ['a', a],
      ['b', b],
    ]),
  })
  await db.putTables({
    ...head,
    networks: new Map([
      ['a', a],
      ['c', c],
    ]),
  })
  await db.close()

  const again = await TaskDatabase.open(env, path)
  assert.deepEqual(await again.loadTables(), {
    ...head,
    networks: new Map([
      ['a', a],
      ['c', c],
    ]),
  })
  await again.clear()
  assert.equal(await again.loadTables(), undefined)
  const whole = { ...head, networks: new Map([['a', a]]) }
  await again.putTables(whole)
  await again.clear()
  await again.putTables(whole)
  assert.deepEqual(await again.loadTables(), whole, 'nothing counts as stored after the deletion')
  await again.close()
})

test('a task that a development build has stored still says what the node must find', async (context) => {
  const directory = mkdtempSync(join(tmpdir(), 'skep-agent-'))
  context.after(() => rmSync(directory, { recursive: true }))
  const db = await TaskDatabase.open(new SimulatedEnv(1), join(directory, 'worker.db'))
  const stamps = [{ index: 0, stamp: { id: 'm', atMs: 5 } }]
  const old = { ...task('a'), data: { expected: stamps }, status: { ...status, stamps } }
  await db.putTasks([old])
  const [stored] = await db.load()
  await db.close()
  const markers = [{ index: 0, marker: { id: 'm', atMs: 5 } }]
  assert.deepEqual([stored?.task.data?.expected, stored?.status.data?.markers], [markers, markers])
})
