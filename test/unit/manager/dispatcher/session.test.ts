import assert from 'node:assert/strict'
import { test } from 'node:test'
import { epoch } from '../../../../src/model/cluster/data-format.js'
import { TaskState } from '../../../../src/model/tasks/task-state.js'
import { Store } from '../../../../src/store/store.js'
import { description, type FakeAgent, Fixture } from './fixture.js'

const running = { state: TaskState.Running, timestampMs: 7, message: 'started' }

test('a session starts with the session message, followed by all assignments', async () => {
  const cluster = await Fixture.start()
  await cluster.addTask('t1')
  await cluster.store.update((tx) => void tx.update('nodes', 'n2', { managerAddr: '10.0.0.2:2377' }))
  const agent = await cluster.open()
  const [session, assignments] = agent.messages
  assert.ok(session?.type === 'session' && assignments?.type === 'assignments')
  assert.equal(session.node.id, 'n1')
  assert.deepEqual(session.managers, [{ nodeId: 'n2', addr: '10.0.0.2:2377', weight: 10 }])
  assert.equal(assignments.kind, 'complete')
  assert.equal(assignments.changes.length, 1)
  await cluster.dispatcher.stop()
})

test('a node is notified when it or the managers change, but not of its own reports', async () => {
  const cluster = await Fixture.start()
  const agent = await cluster.open()
  agent.say({ type: 'description', description: { Hostname: 'renamed' } })
  await cluster.run(10)
  assert.equal(cluster.node()?.description?.Hostname, 'renamed')
  assert.equal(agent.of('session').length, 1)
  const spec = { Labels: {}, Role: 'manager', Availability: 'active' }
  await cluster.store.update((tx) => void tx.update('nodes', 'n1', { spec }))
  await cluster.store.update((tx) => void tx.update('nodes', 'n2', { managerAddr: '10.0.0.2:2377' }))
  await cluster.run(10)
  assert.equal(agent.of('session').length, 2, 'both changes in one')
  assert.equal(agent.last('session').node.spec.Role, 'manager')
  assert.equal(agent.last('session').managers.length, 1)
  await cluster.dispatcher.stop()
})

test('changes in one turn are sent as one message, which applies to the previous one', async () => {
  const cluster = await Fixture.start()
  const agent = await cluster.open()
  await Promise.all([cluster.addTask('t1'), cluster.addTask('t2'), cluster.addTask('other', 'n2')])
  await cluster.run(10)
  await cluster.addTask('t3')
  await cluster.run(10)
  const sets = agent.of('assignments')
  assert.deepEqual(
    sets.map(({ kind, appliesTo, resultsIn, changes }) => [kind, appliesTo, resultsIn, changes.length]),
    [
      ['complete', 0, 1, 0],
      ['incremental', 1, 2, 2],
      ['incremental', 2, 3, 1],
    ],
  )
  await cluster.dispatcher.stop()
})

test('after messages to many nodes, the next changes are sent together', async () => {
  const cluster = await Fixture.start()
  await cluster.addNodes(20)
  const agents: FakeAgent[] = []
  for (let at = 0; at < 20; at++) agents.push(await cluster.open(`crowd${at}`))
  await cluster.run(100)
  for (const agent of agents) agent.messages.length = 0
  for (let round = 0; round < 5; round++) {
    await Promise.all(agents.map(({ nodeId }) => cluster.addTask(`${nodeId}-${round}`, nodeId)))
    await cluster.run(1)
  }
  await cluster.run(20)
  for (const agent of agents)
    assert.deepEqual(
      agent.of('assignments').map(({ changes }) => changes.length),
      [1, 4],
    )
  await cluster.dispatcher.stop()
})

test('a node that missed a message gets a complete set', async () => {
  const cluster = await Fixture.start()
  const agent = await cluster.open()
  await cluster.addTask('t1')
  await cluster.run(10)
  agent.say({ type: 'resync' })
  await cluster.run(10)
  assert.equal(agent.last('assignments').kind, 'complete')
  assert.equal(agent.last('assignments').changes.length, 1)
  await cluster.addTask('t2')
  await cluster.run(10)
  assert.equal(agent.last('assignments').appliesTo, agent.of('assignments').at(-2)?.resultsIn)
  await cluster.dispatcher.stop()
})

test('a slow worker gets one complete set instead of a growing queue', async () => {
  const cluster = await Fixture.start()
  const agent = await cluster.open()
  agent.far.bufferedAmount = 2 * 1024 * 1024
  for (let number = 0; number < 5; number++) {
    await cluster.addTask(`t${number}`)
    await cluster.run(300)
  }
  assert.equal(agent.of('assignments').length, 1)
  agent.far.bufferedAmount = 0
  await cluster.run(300)
  assert.equal(agent.of('assignments').length, 2)
  assert.equal(agent.last('assignments').kind, 'complete')
  assert.equal(agent.last('assignments').changes.length, 5)
  await cluster.dispatcher.stop()
})

test('a node that keeps asking and never reads is disconnected', async () => {
  const cluster = await Fixture.start()
  const agent = await cluster.open()
  agent.far.bufferedAmount = 129 * 1024 * 1024
  agent.say({ type: 'heartbeat' })
  await cluster.run(10)
  assert.equal(agent.near.closed?.code, 4408)
  await cluster.dispatcher.stop()
})

test('a report is acknowledged only when it is committed', async () => {
  let release: (() => void)[] = []
  const cluster = await Fixture.start({
    store: (env) => {
      let index = 0
      const store: Store = new Store(env, {
        propose: (data) => {
          const at = ++index
          release.push(() => store.apply(at, data))
          if (index <= 3) queueMicrotask(() => release.shift()?.())
          return at
        },
      })
      return store
    },
  })
  const created = cluster.addTask('t')
  await cluster.run(10)
  await created
  const agent = await cluster.open()
  agent.say({ type: 'status', report: 5, updates: [{ taskId: 't', status: running }] })
  await cluster.run(1000)
  assert.equal(release.length, 1, 'it waits for the log')
  assert.equal(agent.of('status-ack').length, 0)
  release.shift()?.()
  release = []
  await cluster.run(10)
  assert.deepEqual(agent.last('status-ack'), { type: 'status-ack', report: 5, refused: [] })
  assert.deepEqual(cluster.store.view.tasks.get('t')?.status, {
    ...running,
    applied: { atMs: cluster.store.view.tasks.get('t')?.updatedAtMs, by: 'm1' },
  })
  await cluster.dispatcher.stop()
})

test('a report that is too long for one entry of the log takes several', async () => {
  const cluster = await Fixture.start()
  const ids = Array.from({ length: 100 }, (_, index) => `t${index}`)
  for (const id of ids) await cluster.addTask(id)
  const agent = await cluster.open()
  const long = { ...running, message: '€'.repeat(3000), err: '€'.repeat(3000) }
  agent.say({ type: 'status', report: 1, updates: ids.map((taskId) => ({ taskId, status: long })) })
  await cluster.run(10)
  assert.deepEqual(agent.last('status-ack').refused, [])
  assert.ok(cluster.store.view.tasks.list().every(({ status }) => status.err === long.err))
  await cluster.dispatcher.stop()
})

test('a status that is too large for the log is refused, so that the node does not repeat it', async () => {
  const cluster = await Fixture.start()
  await cluster.addTask('t')
  await cluster.addTask('u')
  const agent = await cluster.open()
  const ports = Array.from({ length: 30 }, () => ({ Name: 'x'.repeat(60_000) }))
  const updates = [
    { taskId: 't', status: { ...running, ports } },
    { taskId: 'u', status: running },
  ]
  agent.say({ type: 'status', report: 1, updates })
  await cluster.run(10)
  assert.deepEqual(
    agent.last('status-ack').refused.map(({ taskId }) => taskId),
    ['t'],
  )
  assert.equal(cluster.store.view.tasks.get('u')?.status.state, TaskState.Running)
  assert.equal(agent.near.closed, undefined)
  await cluster.dispatcher.stop()
})

test('task states never regress, duplicates are not written, and unknown tasks are skipped', async () => {
  const cluster = await Fixture.start()
  await cluster.addTask('t')
  const agent = await cluster.open()
  const report = async (number: number, taskId: string, status: typeof running | object) => {
    const whole = { ...running, ...status }
    agent.say({ type: 'status', report: number, updates: [{ taskId, status: whole }] })
    await cluster.run(10)
    assert.equal(agent.last('status-ack').report, number)
  }
  await report(1, 't', {})
  const { appliedIndex } = cluster.store
  await report(2, 't', {})
  await report(3, 't', { state: TaskState.Preparing, message: 'preparing' })
  await report(4, 'nobody', {})
  assert.equal(cluster.store.appliedIndex, appliedIndex)
  assert.equal(cluster.store.view.tasks.get('t')?.status.state, TaskState.Running)
  await report(5, 't', { err: 'the same state may say more' })
  assert.equal(cluster.store.view.tasks.get('t')?.status.err, 'the same state may say more')
  await cluster.dispatcher.stop()
})

test("the manager that accepts the report measures a task's start time, once", async () => {
  const cluster = await Fixture.start()
  const measuredMs: unknown[] = []
  cluster.env.measure = (...[name, ms]: readonly unknown[]) => {
    if (name === 'scheduling') measuredMs.push(ms)
  }
  await cluster.addTask('t')
  const agent = await cluster.open()
  const report = async (number: number, state: TaskState, message: string) => {
    const updates = [{ taskId: 't', status: { ...running, state, message } }]
    agent.say({ type: 'status', report: number, updates })
    await cluster.run(10)
  }
  await cluster.run(1000)
  await report(1, TaskState.Starting, 'starting')
  await report(2, TaskState.Running, 'started')
  await report(3, TaskState.Running, 'healthy')
  assert.equal(measuredMs.length, 1)
  assert.ok(Number(measuredMs[0]) >= 1000 && Number(measuredMs[0]) < 1100, `${String(measuredMs[0])} ms`)
  await cluster.dispatcher.stop()
})

test("a status for another node's task is refused, and the rest of the report is accepted", async () => {
  const cluster = await Fixture.start()
  await cluster.addTask('own')
  await cluster.addTask('foreign', 'n2')
  const agent = await cluster.open()
  agent.say({
    type: 'status',
    report: 1,
    updates: [
      { taskId: 'foreign', status: running },
      { taskId: 'own', status: running },
    ],
  })
  await cluster.run(10)
  assert.deepEqual(agent.last('status-ack').refused, [
    { taskId: 'foreign', reason: 'cannot update a task not assigned this node' },
  ])
  assert.equal(cluster.store.view.tasks.get('foreign')?.status.state, TaskState.Assigned)
  assert.equal(cluster.store.view.tasks.get('own')?.status.state, TaskState.Running)
  await cluster.dispatcher.stop()
})

test('a node that is refused learns why', async () => {
  const cluster = await Fixture.start()
  const refused = async (nodeId: string, first: Parameters<typeof agent.say>[0]) => {
    const other = cluster.accept(nodeId)
    other.say(first)
    await cluster.run(10)
    return other.near.closed
  }
  const agent = cluster.accept()
  assert.deepEqual(await refused('n9', { type: 'hello', protocol: epoch, description }), {
    code: 4404,
    reason: 'node n9 not found',
  })
  assert.deepEqual(await refused('n1', { type: 'hello', protocol: 1, description }), {
    code: 4426,
    reason:
      'this node runs an earlier build of skepd, which cannot work with this swarm: install the build of the managers',
  })
  assert.equal((await refused('n1', { type: 'heartbeat' }))?.code, 4400)
  const noise = cluster.accept()
  noise.near.send('"noise"')
  await cluster.run(10)
  assert.equal(noise.near.closed?.code, 4400)
  await cluster.run(6000)
  assert.equal(agent.near.closed?.code, 4408, 'one that never said hello')
  await cluster.dispatcher.stop()
  const late = cluster.accept()
  await cluster.run(10)
  assert.equal(late.near.closed?.code, 4503, 'nobody leads here')
})

test('a second session of a node replaces the first', async () => {
  const cluster = await Fixture.start()
  const first = await cluster.open()
  const second = await cluster.open()
  assert.equal(first.near.closed?.code, 4409)
  await cluster.addTask('t')
  await cluster.run(10)
  assert.equal(second.of('assignments').length, 2)
  assert.equal(cluster.node()?.status.state, 'ready')
  await cluster.dispatcher.stop()
})

test('a node that registers repeatedly is rate-limited', async () => {
  const cluster = await Fixture.start()
  const codes: (number | undefined)[] = []
  for (let number = 0; number < 10; number++) {
    const agent = await cluster.open()
    codes.push(agent.near.closed?.code)
  }
  assert.deepEqual(codes, [...Array.from({ length: 8 }, () => undefined), 4429, 4429])
  await cluster.run(8000)
  assert.equal((await cluster.open()).near.closed, undefined)
  await cluster.dispatcher.stop()
})

test('a removed node is disconnected, and cannot connect again', async () => {
  const cluster = await Fixture.start()
  await cluster.store.update((tx) => {
    tx.create('clusters', {
      id: 'c',
      spec: {},
      rootCa: { certPem: 'PEM', lastForcedRotation: 0 },
      joinTokens: { worker: '', manager: '' },
      defaultAddressPools: null,
      subnetSize: 24,
      dataPathPort: 4789,
      blacklistedCertificates: {},
    })
  })
  const agent = await cluster.open()
  assert.equal(agent.last('session').rootCaPem, 'PEM')
  await cluster.store.update((tx) => {
    tx.update('clusters', 'c', { blacklistedCertificates: { n1: 1 } })
    tx.remove('nodes', 'n1')
  })
  await cluster.run(10)
  assert.deepEqual(agent.near.closed, { code: 4410, reason: 'node n1 was removed from swarm' })
  assert.equal((await cluster.open()).near.closed?.code, 4410)
  await cluster.run(60_000)
  assert.equal(cluster.node(), undefined)
  await cluster.dispatcher.stop()
})

test('open sessions follow a change of the heartbeat period, down to a second', async () => {
  const cluster = await Fixture.start()
  await cluster.store.update((tx) => {
    tx.create('clusters', {
      id: 'c',
      spec: { Dispatcher: { HeartbeatPeriod: 2e9 } },
      rootCa: { certPem: 'PEM', lastForcedRotation: 0 },
      joinTokens: { worker: '', manager: '' },
      defaultAddressPools: null,
      subnetSize: 24,
      dataPathPort: 4789,
      blacklistedCertificates: {},
    })
  })
  const agent = await cluster.open()
  assert.equal(agent.last('session').heartbeatPeriodMs, 2000)
  await cluster.store.update(
    (tx) => void tx.update('clusters', 'c', { spec: { Dispatcher: { HeartbeatPeriod: 1 } } }),
  )
  agent.say({ type: 'heartbeat' })
  await cluster.run(10)
  assert.equal(agent.last('session').heartbeatPeriodMs, 1000)
  const { periodMs } = agent.last('heartbeat')
  assert.ok(periodMs >= 900 && periodMs <= 1100)
  await cluster.run(3500)
  assert.equal(cluster.node()?.status.state, 'down')
  await cluster.dispatcher.stop()
})

test('a tunnel is requested on the session of its node, or the caller learns why not', async () => {
  const cluster = await Fixture.start()
  const agent = await cluster.open('n1')
  cluster.accept('n2')
  const tunnel = { type: 'tunnel', tunnelId: 't', addr: '10.0.0.1:2377', purpose: 'exec' } as const
  cluster.dispatcher.openTunnel('n1', tunnel)
  await cluster.run(10)
  assert.deepEqual(agent.last('tunnel'), tunnel)
  assert.throws(() => cluster.dispatcher.openTunnel('n2', tunnel), /node n2 is not available/)
  await cluster.dispatcher.stop()
  assert.throws(() => cluster.dispatcher.openTunnel('n1', tunnel), /this manager does not lead the swarm/)
})

test('resyncs and descriptions are throttled to one per second each, and the last one wins', async () => {
  const cluster = await Fixture.start()
  const agent = await cluster.open()
  for (let turn = 0; turn < 100; turn++) {
    agent.say({ type: 'resync' })
    agent.say({ type: 'description', description: { Hostname: `h${turn}` } })
  }
  await cluster.run(10)
  const seen = () => [agent.of('assignments').length, cluster.node()?.description?.Hostname]
  assert.deepEqual(seen(), [5, 'h3'])
  await cluster.run(1100)
  assert.deepEqual(seen(), [6, 'h99'])
  await cluster.dispatcher.stop()
})
