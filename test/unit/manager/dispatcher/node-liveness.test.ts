import assert from 'node:assert/strict'
import { test } from 'node:test'
import { TaskState } from '../../../../src/model/tasks/task-state.js'
import { CloseCode } from '../../../../src/wire/index.js'
import { Fixture } from './fixture.js'

const hourMs = 3_600_000

test('a session makes its node READY, with address and description', async () => {
  const cluster = await Fixture.start()
  await cluster.open()
  const node = cluster.node()
  assert.equal(node?.status.state, 'ready')
  assert.equal(node?.status.addr, '10.1.2.3')
  assert.equal(node?.description?.Hostname, 'h')
  assert.equal(cluster.node('n2')?.status.state, 'unknown')
  await cluster.dispatcher.stop()
})

test('a node whose connection died is DISCONNECTED at once, and DOWN after three periods', async () => {
  const cluster = await Fixture.start()
  const agent = await cluster.open()
  agent.link.cut()
  await cluster.run(10)
  assert.equal(cluster.node()?.status.state, 'disconnected')
  await cluster.run(14_900)
  assert.equal(cluster.node()?.status.state, 'disconnected')
  await cluster.run(200)
  assert.equal(cluster.node()?.status.state, 'down')
  assert.equal(cluster.node()?.status.message, 'heartbeat failure')
  await cluster.dispatcher.stop()
})

test('a longer heartbeat period gives a crashed daemon more time', async () => {
  const cluster = await Fixture.start()
  await cluster.store.update((tx) => {
    tx.create('clusters', {
      id: 'c',
      spec: { Dispatcher: { HeartbeatPeriod: 20e9 } },
      rootCa: { certPem: 'PEM', lastForcedRotation: 0 },
      joinTokens: { worker: '', manager: '' },
      defaultAddressPools: null,
      subnetSize: 24,
      dataPathPort: 4789,
      blacklistedCertificates: {},
    })
  })
  const agent = await cluster.open()
  agent.link.cut()
  await cluster.run(59_900)
  assert.equal(cluster.node()?.status.state, 'disconnected')
  await cluster.run(200)
  assert.equal(cluster.node()?.status.state, 'down')
  await cluster.dispatcher.stop()
})

test('a node that changes its manager within 3 s stays READY, and nothing is written', async () => {
  const cluster = await Fixture.start()
  const agent = await cluster.open()
  const { version } = cluster.node() ?? {}
  agent.near.close(CloseCode.Silent, 'the manager is silent')
  await cluster.run(2500)
  const next = await cluster.open()
  await cluster.run(3000)
  assert.equal(cluster.node()?.status.state, 'ready')
  assert.equal(cluster.node()?.version, version)
  assert.equal(next.near.closed, undefined)
  await cluster.dispatcher.stop()
})

test('a silent node is DOWN after three periods; its session ends', async () => {
  const cluster = await Fixture.start()
  const agent = await cluster.open()
  await cluster.run(14_000)
  assert.equal(cluster.node()?.status.state, 'ready')
  await cluster.run(2000)
  assert.equal(cluster.node()?.status.state, 'down')
  assert.equal(agent.near.closed?.code, 4408)
  await cluster.dispatcher.stop()
})

test('with many nodes, heartbeats are rarer and the timeout is longer', async () => {
  const cluster = await Fixture.start()
  const agent = await cluster.open()
  agent.say({ type: 'heartbeat' })
  await cluster.run(10)
  const alone = agent.last('heartbeat').periodMs
  assert.ok(alone >= 4500 && alone <= 5500, `${alone} ms`)
  await cluster.addNodes(9998)
  agent.say({ type: 'heartbeat' })
  await cluster.run(10)
  const crowded = agent.last('heartbeat').periodMs
  assert.ok(crowded >= 22_500 && crowded <= 27_500, `${crowded} ms`)
  await cluster.run(2.5 * crowded)
  assert.equal(cluster.node()?.status.state, 'ready')
  await cluster.run(crowded)
  assert.equal(cluster.node()?.status.state, 'down')
  await cluster.dispatcher.stop()
})

test('a node that sends heartbeats stays READY, and heartbeats are not written', async () => {
  const cluster = await Fixture.start()
  const agent = await cluster.open()
  const { appliedIndex } = cluster.store
  for (let beat = 0; beat < 20; beat++) {
    agent.say({ type: 'heartbeat' })
    await cluster.run(10)
    const { periodMs } = agent.last('heartbeat')
    assert.ok(periodMs >= 4500 && periodMs <= 5500, `${periodMs}`)
    await cluster.run(periodMs)
  }
  assert.equal(cluster.node()?.status.state, 'ready')
  await cluster.run(1)
  // The only write marked the other node as down.
  assert.equal(cluster.store.appliedIndex, appliedIndex + 1)
  assert.equal(cluster.node('n2')?.status.message, 'heartbeat failure for node in "unknown" state')
  await cluster.dispatcher.stop()
})

test('a new leader gives all nodes time to connect', async () => {
  const cluster = await Fixture.start()
  await cluster.open('n1')
  await cluster.open('n2')
  await cluster.changeLeader()
  await cluster.run(10)
  assert.equal(cluster.node('n1')?.status.state, 'unknown')
  assert.match(cluster.node('n1')?.status.message ?? '', /due to leadership change/)
  await cluster.open('n1')
  await cluster.run(10_000)
  assert.equal(cluster.node('n1')?.status.state, 'ready')
  assert.equal(cluster.node('n2')?.status.state, 'unknown')
  await cluster.run(10_000)
  assert.equal(cluster.node('n2')?.status.state, 'down')
  await cluster.dispatcher.stop()
})

test('tasks of a node that was down for 24 h are ORPHANED, even if the leader changed', async () => {
  const cluster = await Fixture.start()
  const agent = await cluster.open()
  await cluster.addTask('runs')
  await cluster.addTask('ended')
  await cluster.store.update((tx) => {
    tx.update('tasks', 'runs', { status: { state: TaskState.Running, timestampMs: 0, message: 'started' } })
    tx.update('tasks', 'ended', { status: { state: TaskState.Failed, timestampMs: 0, message: 'started' } })
  })
  agent.link.cut()
  await cluster.run(20 * hourMs)
  await cluster.changeLeader()
  await cluster.run(3.9 * hourMs)
  assert.equal(cluster.store.view.tasks.get('runs')?.status.state, TaskState.Running)
  await cluster.run(0.2 * hourMs)
  assert.equal(cluster.store.view.tasks.get('runs')?.status.state, TaskState.Orphaned)
  assert.equal(cluster.store.view.tasks.get('ended')?.status.state, TaskState.Failed)
  await cluster.dispatcher.stop()
})

test('the 24 h do not depend on the wall clock', async () => {
  for (const stepMs of [-48 * hourMs, 48 * hourMs]) {
    const cluster = await Fixture.start()
    const agent = await cluster.open()
    await cluster.addTask('t')
    agent.link.cut()
    await cluster.run(10 * hourMs)
    cluster.env.stepClock(stepMs)
    await cluster.changeLeader()
    await cluster.run(13.9 * hourMs)
    assert.equal(cluster.store.view.tasks.get('t')?.status.state, TaskState.Assigned)
    await cluster.run(0.2 * hourMs)
    assert.equal(cluster.store.view.tasks.get('t')?.status.state, TaskState.Orphaned)
    await cluster.dispatcher.stop()
  }
})

test('a node that returns in time keeps its tasks', async () => {
  const cluster = await Fixture.start()
  const agent = await cluster.open()
  await cluster.addTask('t')
  agent.link.cut()
  await cluster.run(23 * hourMs)
  const next = await cluster.open()
  for (let minute = 0; minute < 120; minute++) {
    next.say({ type: 'description', description: { Hostname: 'h' } })
    for (let beat = 0; beat < 12; beat++) {
      next.say({ type: 'heartbeat' })
      await cluster.run(5000)
    }
  }
  assert.equal(cluster.store.view.tasks.get('t')?.status.state, TaskState.Assigned)
  await cluster.dispatcher.stop()
})

test('a node that leaves is DOWN at once and may still report', async () => {
  const cluster = await Fixture.start()
  const agent = await cluster.open()
  await cluster.addTask('t')
  agent.say({ type: 'leave' })
  await cluster.run(10)
  assert.equal(cluster.node()?.status.state, 'down')
  assert.equal(cluster.node()?.status.message, 'the node left the swarm')
  const status = { state: TaskState.Shutdown, timestampMs: 1, message: 'shutdown' }
  agent.say({ type: 'status', report: 1, updates: [{ taskId: 't', status }] })
  await cluster.run(10)
  assert.equal(cluster.store.view.tasks.get('t')?.status.state, TaskState.Shutdown)
  await cluster.dispatcher.stop()
})

test('after a stop, nothing is written and no timer is left', async () => {
  const cluster = await Fixture.start()
  const agent = await cluster.open()
  agent.link.cut()
  await cluster.dispatcher.stop()
  const { appliedIndex } = cluster.store
  await cluster.run(100_000)
  assert.equal(cluster.store.appliedIndex, appliedIndex)
  assert.equal(cluster.env.nextDueMs(), undefined)
})

test('a manager that was suspended does not count its nodes as down', async () => {
  const cluster = await Fixture.start()
  const agent = await cluster.open('n1')
  await cluster.open('n2')
  cluster.env.jump(3_600_000)
  await cluster.run(1000)
  agent.say({ type: 'heartbeat' })
  await cluster.run(5000)
  assert.equal(cluster.node('n1')?.status.state, 'ready')
  assert.equal(cluster.node('n2')?.status.state, 'down')
  await cluster.dispatcher.stop()
})

test("the leader's own node is not DOWN without a session while its agent works", async () => {
  let isAlive = true
  const dispatcher = { managerId: 'n1', isOwnAgentAlive: () => isAlive }
  const cluster = await Fixture.start({ dispatcher })
  const own = await cluster.open('n1')
  const other = await cluster.open('n2')
  own.link.cut()
  other.link.cut()
  await cluster.run(200_000)
  assert.equal(cluster.node('n1')?.status.state, 'disconnected')
  assert.equal(cluster.node('n2')?.status.state, 'down')
  isAlive = false
  await cluster.run(3000)
  assert.equal(cluster.node('n1')?.status.state, 'down')
  await cluster.dispatcher.stop()
})

test('heartbeats of all nodes are due at the same tenths of a second, so that the leader wakes up less often', async () => {
  const cluster = await Fixture.start()
  const agent = await cluster.open()
  for (const waitMs of [1, 33, 70]) {
    await cluster.run(waitMs)
    const atMs = cluster.env.monotonicMs()
    agent.say({ type: 'heartbeat' })
    await cluster.run(10)
    assert.equal((atMs + agent.last('heartbeat').periodMs) % 100, 0)
  }
  await cluster.dispatcher.stop()
})

for (const [until, patch] of Object.entries({
  'the task is shut down, as by a drain': { desiredState: TaskState.Shutdown },
  'the task has run': { status: { state: TaskState.Running, timestampMs: 0, message: 'started' } },
})) {
  test(`a node whose task awaits its migration is not DOWN until ${until}`, async () => {
    const cluster = await Fixture.start()
    await cluster.addTask('t')
    await cluster.store.update((tx) => void tx.update('tasks', 't', { migrated: { volumes: [] } }))
    await cluster.run(150_000)
    await cluster.changeLeader()
    await cluster.run(60_000)
    assert.equal(cluster.node('n2')?.status.state, 'down')
    assert.notEqual(cluster.node()?.status.state, 'down')
    await cluster.store.update((tx) => void tx.update('tasks', 't', patch))
    await cluster.run(30_000)
    assert.equal(cluster.node()?.status.state, 'down')
    await cluster.dispatcher.stop()
  })
}
