import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { TaskStatus } from '../../../../src/model/objects.js'
import { simulatedNetwork } from '../../../../src/worker/agent/index.js'
import { sleep } from '../../../../src/env/env.js'
import { SwarmError } from '../../../../src/model/errors.js'
import { epoch } from '../../../../src/model/cluster/data-format.js'
import { TaskState } from '../../../../src/model/tasks/task-state.js'
import { FakeExecutor } from '../../../lib/fakes/fake-executor.js'
import { SimulatedEnv } from '../../../lib/fakes/simulated-env.js'
import { assignment, Fixture, secret, withSecret } from './fixture.js'

const running = `t ${TaskState.Running}`

test('an assigned task runs, with the secrets that it refers to and no others', async () => {
  const node = new Fixture()
  const manager = await node.open([secret('s1'), secret('s2'), assignment('t', withSecret('s2'))])
  assert.equal(manager.reported.at(-1), running)
  assert.deepEqual(node.engine.secretsSeen.get('t'), ['data of s2'])
  await node.stop()
})

test('the agent describes its node in the hello message, and again after a change', async () => {
  const node = new Fixture({
    describe: (description) => ({ ...description, Engine: { Labels: { a: 'b' } } }),
  })
  const { description, protocol } = (await node.open()).of('hello')[0] ?? {}
  assert.equal(protocol, epoch)
  assert.equal(description?.Hostname, 'host')
  assert.deepEqual(description?.Engine?.Labels, { a: 'b' })
  node.engine.description = { ...node.engine.description, Resources: { NanoCPUs: 1e9 } }
  await node.run(21_000)
  assert.deepEqual(node.manager.of('description').at(-1)?.description.Resources, { NanoCPUs: 1e9 })
  await node.run(60_000)
  assert.equal(node.manager.of('description').length, 1)
  await node.stop()
})

test('a running task that loses an interface is reported as isolated, once', async () => {
  const node = new Fixture()
  const manager = await node.open([assignment('t'), assignment('intact'), assignment('ended')])
  node.engine.ends('ended', 1)
  await node.run(2000)
  const earlier = manager.reported.length
  node.engine.lostInterfaces.add('t').add('ended')
  await node.run(60_000)
  assert.deepEqual(manager.reported.slice(earlier), [running])
  assert.equal(node.disk.rows.get('t')?.status.isolated, true)
  await node.stop()
})

test('templates of a task see the platform of the node', async () => {
  const node = new Fixture()
  node.engine.description = { Platform: { Architecture: 'x86_64', OS: 'linux' } }
  const seen: unknown[] = []
  const controller = node.engine.controller.bind(node.engine)
  node.engine.controller = (task, dependencies) => {
    seen.push(dependencies.node)
    return controller(task, dependencies)
  }
  await node.open([assignment('t')])
  assert.deepEqual(seen, [{ id: 'n1', hostname: 'host', platform: { Architecture: 'x86_64', OS: 'linux' } }])
  node.engine.description = {}
  await node.restart()
  assert.deepEqual(seen[1], { id: 'n1', hostname: 'host', platform: { Architecture: '', OS: '' } })
  await node.stop()
})

test('the agent finds the task of a container, and reports the states of its tasks', async () => {
  const node = new Fixture()
  assert.equal(node.agent.taskOfContainer('c'), undefined)
  assert.deepEqual(node.agent.diagnosis, { awaits: '', engineGone: '', hasSession: false, tasks: {} })
  const manager = await node.open([assignment('t'), assignment('u')])
  node.engine.ends('u', 1)
  await node.run(2000)
  const { containerId = '' } = node.engine.containers.get('t') ?? {}
  assert.equal(node.agent.taskOfContainer(containerId)?.task.id, 't')
  assert.equal(node.agent.taskOfContainer('another'), undefined)
  const tasks = { running: 1, failed: 1 }
  assert.deepEqual(node.agent.diagnosis, { awaits: '', engineGone: '', hasSession: true, tasks })
  manager.link.cut()
  await node.run(1)
  assert.deepEqual(node.agent.diagnosis, { awaits: '', engineGone: '', hasSession: false, tasks })
  await node.stop()
})

test('containers survive a stop, and the next start adopts them before a manager responds', async () => {
  const node = new Fixture()
  await node.open([assignment('t')])
  await node.stop()
  assert.equal(node.engine.stateOf('t'), 'running')
  node.engine.ends('t', 3)
  await node.restart()
  await node.run(2000)
  assert.equal(node.disk.rows.get('t')?.status.state, TaskState.Failed, 'noticed without a manager')
  node.manager.open()
  await node.run(10)
  assert.deepEqual(node.manager.reported, [`t ${TaskState.Failed}`])
  assert.equal(node.engine.made.length, 1)
  await node.stop()
})

test('every new session reports the statuses that no manager has acknowledged', async () => {
  const node = new Fixture()
  const first = await node.open()
  first.acknowledges = false
  first.assign('incremental', 1, 2, [assignment('t')])
  await node.run(100)
  assert.equal(first.reported.at(-1), running)
  first.link.cut()
  const second = await node.reconnect()
  second.open()
  await node.run(10)
  assert.deepEqual(second.reported, [running], 'only the newest')
  second.link.cut()
  const third = await node.reconnect()
  third.open()
  await node.run(10)
  assert.deepEqual(third.reported, [], 'it was acknowledged')
  third.assign('complete', 0, 1, [assignment('t')])
  await node.run(10)
  assert.deepEqual(third.reported, [running], 'these managers have never heard of it')
  await node.stop()
})

test('the agent does not report a lower state than a manager has written', async () => {
  const node = new Fixture()
  const manager = await node.open([assignment('t')])
  const status = { state: TaskState.Orphaned, timestampMs: 0, message: '' }
  const { length } = manager.reported
  manager.assign('complete', 0, 2, [assignment('t', { status })])
  await node.run(10)
  assert.equal(manager.reported.length, length)
  await node.stop()
})

test('after a gap in the assignments, the agent asks once for a complete set', async () => {
  const node = new Fixture()
  const manager = await node.open()
  manager.assign('incremental', 1, 2, [assignment('a')])
  manager.assign('incremental', 3, 4, [assignment('c')])
  manager.assign('incremental', 4, 5, [assignment('d')])
  await node.run(10)
  assert.equal(manager.of('resync').length, 1)
  assert.deepEqual([...node.disk.rows.keys()], ['a'])
  manager.assign('complete', 0, 6, [assignment('a'), assignment('b'), assignment('c'), assignment('d')])
  manager.assign('incremental', 6, 7, [assignment('e')])
  await node.run(10)
  assert.deepEqual([...node.disk.rows.keys()], ['a', 'b', 'c', 'd', 'e'])
  assert.equal(manager.of('resync').length, 1)
  await node.stop()
})

test('assignments that could not be stored are requested again', async () => {
  const node = new Fixture()
  const manager = await node.open()
  const putTasks = node.disk.putTasks.bind(node.disk)
  node.disk.putTasks = () => Promise.reject(new Error('disk full'))
  manager.assign('incremental', 1, 2, [assignment('t')])
  await node.run(500)
  assert.equal(node.engine.containers.size, 0)
  node.disk.putTasks = putTasks
  await node.run(1000)
  assert.equal(manager.of('resync').length, 1)
  manager.assign('complete', 0, 3, [assignment('t')])
  await node.run(10)
  assert.equal(node.engine.stateOf('t'), 'running')
  await node.stop()
})

test('a removed task leaves no container, even if the engine refuses for a while', async () => {
  const node = new Fixture()
  node.engine.behaviours.set('busybox', { removeFailures: 3 })
  const manager = await node.open([assignment('t')])
  manager.assign('incremental', 1, 2, [{ op: 'remove', kind: 'task', id: 't' }])
  await node.run(10)
  assert.equal(node.disk.rows.get('t')?.isAssigned, false)
  await node.run(30_000)
  assert.equal(node.engine.containers.size, 0)
  assert.equal(node.disk.rows.size, 0)
  await node.stop()
})

test('the container of a removed task is stopped if somebody starts it', async () => {
  const node = new Fixture()
  const manager = await node.open([assignment('replaced'), assignment('last')])
  node.engine.ends('replaced', 1)
  node.engine.ends('last', 1)
  await node.run(2000)
  manager.assign('incremental', 1, 2, [assignment('replaced', { desiredState: TaskState.Shutdown })])
  await node.run(10)
  for (const id of ['replaced', 'last']) node.engine.revive(id)
  await node.run(10)
  assert.equal(node.engine.stateOf('replaced'), 'exited')
  // This task has no replacement, so users may start its container to debug it.
  assert.equal(node.engine.stateOf('last'), 'running')
  assert.ok(!manager.reported.includes(`replaced ${TaskState.Shutdown}`))
  await node.stop()
})

test('a removal that a restart interrupts is finished after it', async () => {
  const node = new Fixture()
  node.engine.behaviours.set('busybox', { removeFailures: 1 })
  const manager = await node.open([assignment('t')])
  manager.assign('incremental', 1, 2, [{ op: 'remove', kind: 'task', id: 't' }])
  await node.run(10)
  await node.restart()
  assert.equal(node.engine.containers.size, 1)
  await node.run(5000)
  assert.equal(node.engine.containers.size, 0)
  assert.equal(node.disk.rows.size, 0)
  await node.stop()
})

test('containers of unknown tasks are removed at the start', async () => {
  const node = new Fixture()
  for (const [taskId, nodeId] of [
    ['lost', 'n1'],
    ['foreign', 'n2'],
  ] as const)
    node.engine.containers.set(taskId, {
      taskId,
      nodeId,
      containerId: `c-${taskId}`,
      state: 'running',
      exitCode: 0,
      startedAtMs: 0,
    })
  await node.start()
  assert.deepEqual([...node.engine.containers.keys()], ['foreign'])
  node.engine.revive('foreign')
  await node.run(10)
  assert.equal(node.engine.stateOf('foreign'), 'running')
  await node.stop()
})

test('after a restart a task waits for its secrets, which are never on disk', async () => {
  const node = new Fixture()
  node.engine.behaviours.set('busybox', { prepareMs: 1000 })
  await node.open([secret('s1'), assignment('t', withSecret('s1'))])
  await node.restart()
  assert.ok(!JSON.stringify([...node.disk.rows]).includes(Buffer.from('data of s1').toString('base64')))
  await node.run(4000)
  assert.notEqual(node.engine.stateOf('t'), 'running')
  node.manager.open()
  node.manager.assign('complete', 0, 1, [secret('s1'), assignment('t', withSecret('s1'))])
  await node.run(2000)
  assert.equal(node.manager.reported.at(-1), running)
  assert.deepEqual(node.engine.secretsSeen.get('t'), ['data of s1'])
  await node.stop()
})

test('credentials for a registry are never on disk', async () => {
  const node = new Fixture()
  node.engine.behaviours.set('busybox', { prepareMs: 1000 })
  await node.open([assignment('t', { registryAuth: 'hush' })])
  assert.ok(!JSON.stringify([...node.disk.rows]).includes('hush'))
  await node.restart()
  await node.run(4000)
  assert.notEqual(node.engine.stateOf('t'), 'running')
  node.manager.open()
  node.manager.assign('complete', 0, 1, [assignment('t', { registryAuth: 'hush' })])
  await node.run(2000)
  assert.equal(node.engine.stateOf('t'), 'running')
  await node.stop()
})

test('a task fails if even a complete set lacks its secret', async () => {
  const node = new Fixture()
  await node.open([assignment('t', withSecret('gone'))])
  assert.deepEqual(node.engine.secretsSeen.get('t'), ['missing'])
  await node.stop()
})

test('a leaving node notifies the managers, stops its tasks, reports their end, and removes their containers', async () => {
  const node = new Fixture()
  node.engine.behaviours.set('busybox', { stopMs: 2000 })
  const manager = await node.open([assignment('t')])
  const left = node.agent.leave()
  await node.run(20_000)
  await left
  assert.equal(manager.of('leave').length, 1)
  assert.equal(manager.reported.at(-1), `t ${TaskState.Shutdown}`)
  assert.equal(node.engine.containers.size, 0)
  assert.equal(node.disk.rows.size, 0)
  assert.equal(manager.near.closed?.code, 1001)
})

test('a node with a full disk can leave', async () => {
  const node = new Fixture()
  await node.open([assignment('t')])
  for (const write of ['putStatus', 'putTables', 'remove', 'clear'] as const)
    node.disk[write] = () => Promise.reject(new Error('the disk is full'))
  await Promise.all([node.agent.leave(), node.run(20_000)])
  assert.equal(node.engine.containers.size, 0)
})

test('leaving finishes in time even if tasks do not stop and no manager responds', async () => {
  const node = new Fixture()
  node.engine.behaviours.set('busybox', { stopMs: 60_000 })
  const manager = await node.open([assignment('t')])
  manager.link.freeze()
  let isLeft = false
  void node.agent.leave().then(() => {
    isLeft = true
  })
  await node.run(15_000)
  assert.ok(isLeft)
  assert.equal(node.engine.containers.size, 0)
})

test('a stop reports the last statuses first, and leaves no timer', async () => {
  const node = new Fixture()
  const manager = await node.open([assignment('t')])
  manager.acknowledges = false
  node.engine.ends('t', 0)
  await node.run(1000)
  const stopped = node.agent.stop()
  await node.run(10)
  manager.say({ type: 'status-ack', report: manager.of('status').at(-1)?.report ?? 0, refused: [] })
  await node.run(10)
  await stopped
  assert.equal(manager.reported.at(-1), `t ${TaskState.Complete}`)
  await node.run(60_000)
  assert.equal(node.env.nextDueMs(), undefined)
})

test('the agent notifies the daemon of the session, tunnels, and the removal of its node', async () => {
  const heard: string[] = []
  const node = new Fixture({
    onSession: ({ managers }) => heard.push(`${managers.length} managers`),
    onTunnel: ({ addr }) => heard.push(`a tunnel to ${addr}`),
    onRemoved: (reason) => heard.push(reason),
  })
  const manager = await node.open()
  manager.say({ type: 'tunnel', tunnelId: 't', addr: '10.0.0.1:2377', purpose: 'exec' })
  await node.run(10)
  manager.near.close(4410, 'node n1 was removed from swarm')
  await node.run(10)
  assert.deepEqual(heard, ['0 managers', 'a tunnel to 10.0.0.1:2377', 'node n1 was removed from swarm'])
  await node.stop()
})

test('an agent can be stopped while it starts', async () => {
  const node = new Fixture()
  const started = node.agent.start()
  const stopped = node.agent.stop()
  await node.run(60_000)
  await Promise.all([started, stopped])
  assert.equal(node.env.nextDueMs(), undefined)
  assert.ok(node.managers.every(({ near }) => near.closed !== undefined))
})

test('an agent starts while its engine hangs, and adopts its tasks when the engine responds', async () => {
  const node = new Fixture()
  const responses: (() => void)[] = []
  node.engine.listTaskContainers = () => new Promise((resolve) => responses.push(() => resolve([])))
  const started = node.agent.startInTime(true)
  await node.run(4000)
  await started
  assert.match(node.agent.waitReason, /engine is slow/)
  assert.equal(node.managers.length, 0)
  for (const respond of responses) respond()
  await node.run(2000)
  assert.equal(node.agent.waitReason, '')
  assert.equal(node.managers.length, 1)
  await node.stop()
})

test('an agent waits only briefly for an engine that starts after skepd', async () => {
  for (const isEngineQueued of [false, true]) {
    const node = new Fixture()
    node.engine.listTaskContainers = () => new Promise(() => undefined)
    let hasStarted = false
    void node.agent.startInTime(false, isEngineQueued).then(() => (hasStarted = true))
    await node.run(500)
    assert.equal(hasStarted, isEngineQueued)
  }
})

test('a node starts without its engine, and resumes its tasks when the engine is back', async () => {
  const node = new Fixture()
  const describe = node.engine.describe.bind(node.engine)
  node.engine.describe = () => Promise.reject(new SwarmError('Unavailable', 'no engine'))
  await assert.rejects(node.agent.startInTime(true), { code: 'Unavailable', message: 'no engine' })
  await node.agent.startInTime(false)
  await node.run(5000)
  assert.deepEqual(
    [node.agent.waitReason, node.agent.canRunTasks, node.managers.length],
    ['no engine', false, 0],
  )
  node.engine.describe = describe
  await node.run(1100)
  assert.deepEqual([node.agent.waitReason, node.agent.canRunTasks, node.managers.length], ['', true, 1])
  await node.stop()
  const other = new Fixture()
  other.engine.describe = () => Promise.reject(new Error('a fault of skepd'))
  await assert.rejects(other.agent.startInTime(false), /a fault of skepd/)
})

test('a stopped node no longer polls for its engine', async () => {
  const node = new Fixture()
  node.engine.describe = () => Promise.reject(new SwarmError('Unavailable', 'no engine'))
  await node.agent.startInTime(false)
  await node.run(2000)
  await node.stop()
  assert.equal(node.env.nextDueMs(), undefined)
})

test('a node reports why its containers cannot reach other nodes, until they can', async () => {
  const env = new SimulatedEnv(1)
  let problem: string | undefined = 'skepd has no network driver'
  let isStuck = true
  const executor = Object.assign(new FakeExecutor(env), {
    dataPathProblem: async (signal: AbortSignal) => {
      if (isStuck) await sleep(env, 60_000, signal)
      return problem
    },
  })
  const node = new Fixture({ executor, network: simulatedNetwork }, env)
  const started = node.agent.start()
  await node.run(3100)
  await started
  assert.match(
    node.manager.of('hello')[0]?.dataPath?.problem ?? '',
    /has not tried skepd's network driver yet/,
  )
  assert.equal(node.manager.of('hello')[0]?.dataPath?.cause, 'untried')
  node.manager.open()
  isStuck = false
  await node.run(21_000)
  assert.deepEqual(node.agent.dataPath, { ...simulatedNetwork.description, problem })
  problem = undefined
  await node.run(21_000)
  assert.deepEqual(node.manager.of('description').at(-1)?.dataPath, simulatedNetwork.description)
  isStuck = true
  await node.run(25_000)
  assert.deepEqual(node.agent.dataPath, simulatedNetwork.description, 'a slow engine changes nothing')
  await node.stop()
})

test('a node stays on the data path if its engine is slow after a restart', async () => {
  const env = new SimulatedEnv()
  const executor = Object.assign(new FakeExecutor(env), {
    dataPathProblem: (signal: AbortSignal) => sleep(env, 60_000, signal).then(() => undefined),
  })
  const node = new Fixture({ executor, network: simulatedNetwork }, env)
  const nodes = new Map([['n1', { id: 'n1', index: 1, addr: '10.0.0.1' }]])
  node.disk.tables = { nodeId: 'n1', port: 4789, nodes, networks: new Map() }
  const started = node.agent.start()
  await node.run(3100)
  await started
  assert.deepEqual(node.manager.of('hello')[0]?.dataPath, simulatedNetwork.description)
  await node.stop()
})

test('an agent stops and leaves while its engine hangs, and does nothing when the engine finally responds', async () => {
  for (const end of ['stop', 'leave'] as const) {
    for (const call of ['describe', 'listTaskContainers'] as const) {
      const before = new Fixture()
      await before.open([assignment('t')])
      await before.stop()
      const node = new Fixture(
        { executor: before.engine, openStorage: () => Promise.resolve(before.disk) },
        before.env,
      )
      let respond: () => void = () => undefined
      before.engine[call] = () => new Promise<never>((resolve) => (respond = resolve as () => void))
      void node.agent.startInTime(false)
      await node.run(4000)
      const ended = node.agent[end]()
      await node.run(30_000)
      await ended
      const calls = [...before.engine.calls]
      respond()
      await node.run(10_000)
      assert.deepEqual(before.engine.calls, calls, `${end} during ${call}`)
      assert.equal(node.agent.canRunTasks, false)
      assert.equal(node.managers.length, 0)
      assert.equal(node.env.nextDueMs(), undefined)
    }
  }
})

test('an agent that cannot read its tasks closes its database, and can start again', async () => {
  const node = new Fixture()
  let closed = 0
  node.disk.close = () => Promise.resolve(void closed++)
  const load = node.disk.load.bind(node.disk)
  node.disk.load = () => Promise.reject(new Error('the file is damaged'))
  await assert.rejects(node.agent.start(), /the file is damaged/)
  assert.equal(closed, 1)
  node.disk.load = load
  await node.open([assignment('t')])
  assert.equal(node.engine.stateOf('t'), 'running')
  await node.stop()
  assert.equal(closed, 2)
})

test('an agent can be stopped while its start fails', async () => {
  const node = new Fixture()
  node.engine.describe = () => Promise.reject(new SwarmError('Unavailable', 'no engine'))
  await node.agent.startInTime(false)
  let fail: (error: Error) => void = () => undefined
  node.engine.describe = () => new Promise((_resolve, reject) => (fail = reject))
  await node.run(1000)
  const stopped = node.agent.stop()
  fail(new Error('no engine'))
  await stopped
  assert.equal(node.env.nextDueMs(), undefined)
})

test('the agent retries if the engine temporarily cannot describe the node', async () => {
  const node = new Fixture()
  const manager = await node.open()
  const describe = node.engine.describe.bind(node.engine)
  node.engine.describe = () => Promise.reject(new Error('the engine is busy'))
  await node.run(21_000)
  node.engine.describe = describe
  node.engine.description = { Resources: { NanoCPUs: 1e9 } }
  await node.run(20_000)
  assert.deepEqual(
    manager.of('description').map(({ description }) => description),
    [{ Hostname: 'host', Resources: { NanoCPUs: 1e9 } }],
  )
  await node.stop()
})

test('a node that has left does not try the network driver again, which would create a network', async () => {
  const env = new SimulatedEnv(1)
  const happened: string[] = []
  const dataPathProblem = async () => void happened.push('tried')
  const executor = Object.assign(new FakeExecutor(env), { dataPathProblem })
  const node = new Fixture({ executor, network: simulatedNetwork }, env)
  await node.open([])
  executor.describe = () => sleep(env, 5000).then(() => ({}))
  await node.run(21_000)
  const left = node.agent.leave().then(() => happened.push('left'))
  await node.run(60_000)
  await left
  assert.deepEqual(happened, ['tried', 'tried', 'left'])
})

test('an agent does not start if it cannot determine whether its containers can reach other nodes', async () => {
  const env = new SimulatedEnv(1)
  const dataPathProblem = () => Promise.reject(new Error('a fault of skepd'))
  const executor = Object.assign(new FakeExecutor(env), { dataPathProblem })
  const node = new Fixture({ executor, network: simulatedNetwork }, env)
  await assert.rejects(node.agent.start(), /a fault of skepd/)
})

test('the containers of old tasks do not keep an agent from starting', async () => {
  const node = new Fixture()
  node.engine.listTaskContainers = () => Promise.reject(new Error('the engine is busy'))
  await node.open([assignment('t')])
  assert.equal(node.engine.stateOf('t'), 'running')
  await node.stop()
})

test('only a stable status is stored, and it is reported even if storing fails', async () => {
  const node = new Fixture()
  const stored: TaskState[] = []
  node.disk.putStatus = (_taskId, { state }) => {
    stored.push(state)
    return Promise.reject(new Error('disk full'))
  }
  const manager = await node.open([assignment('t')])
  assert.equal(manager.reported.at(-1), running)
  assert.deepEqual(stored, [TaskState.Running])
  await node.stop()
})

test('a status that the manager already has is not reported again', async () => {
  const node = new Fixture()
  const manager = await node.open([assignment('t')])
  const status = node.disk.rows.get('t')?.status
  assert.ok(status !== undefined)
  const { length } = manager.reported
  const applied = { ...status, applied: { atMs: 1, by: 'm1' } }
  manager.assign('incremental', 1, 2, [assignment('t', { status: applied })])
  await node.run(1000)
  assert.equal(manager.reported.length, length)
  manager.assign('incremental', 2, 3, [assignment('t', { status: { ...applied, message: 'other' } })])
  await node.run(1000)
  assert.deepEqual(manager.reported.slice(length), [running])
  await node.stop()
})

test('a secret that was removed from the node is not given to later tasks', async () => {
  const node = new Fixture()
  const manager = await node.open([secret('s1')])
  manager.assign('incremental', 1, 2, [
    { op: 'remove', kind: 'secret', id: 's1' },
    { op: 'remove', kind: 'task', id: 'unknown' },
  ])
  manager.assign('incremental', 2, 3, [assignment('t', withSecret('s1'))])
  await node.run(10)
  assert.deepEqual(node.engine.secretsSeen.get('t'), ['missing'])
  manager.assign('complete', 0, 4, [secret('s2')])
  manager.assign('complete', 0, 5, [assignment('u', withSecret('s2'))])
  await node.run(10)
  assert.deepEqual(node.engine.secretsSeen.get('u'), ['missing'], 'a complete set replaces all')
  await node.stop()
})

test('a task that waits for its secrets can be removed', async () => {
  const node = new Fixture()
  node.engine.behaviours.set('busybox', { prepareMs: 1000 })
  await node.open([secret('s1'), assignment('t', withSecret('s1'))])
  await node.restart()
  node.manager.open()
  node.manager.assign('complete', 0, 1, [])
  await node.run(10)
  assert.equal(node.disk.rows.size, 0)
  await node.stop()
})

test('a node leaves even if the engine fails to remove a container or to close a task', async () => {
  for (const end of ['stop', 'leave'] as const) {
    const node = new Fixture()
    const controller = node.engine.controller.bind(node.engine)
    const fail = () => Promise.reject(new Error('the engine is busy'))
    node.engine.controller = (...desired) =>
      Object.assign(controller(...desired), { remove: fail, close: fail })
    let isListening = true
    node.engine.onRunning = () => () => (isListening = false)
    await node.open([assignment('t')])
    const ended = node.agent[end]()
    await node.run(20_000)
    await ended
    assert.equal(isListening, false)
    const left = end === 'stop' ? 1 : 0
    assert.deepEqual([node.disk.rows.size, node.engine.containers.size], [left, left])
  }
})

test('a node can run tasks if its engine responds at once', async () => {
  const node = new Fixture()
  const started = node.agent.startInTime(true)
  await node.run(10)
  await started
  assert.deepEqual([node.agent.waitReason, node.agent.canRunTasks, node.managers.length], ['', true, 1])
  await node.stop()
})

test('a node that leaves without a session notifies the next manager', async () => {
  const node = new Fixture()
  const first = await node.open()
  first.link.cut()
  const left = node.agent.leave()
  const second = await node.reconnect()
  second.open()
  await node.run(100)
  await left
  assert.equal(second.of('leave').length, 1)
})

test('a node that the managers removed leaves at once', async () => {
  const node = new Fixture()
  const manager = await node.open()
  manager.near.close(4410, 'node n1 was removed from swarm')
  await node.run(10)
  const left = node.agent.leave()
  await node.run(100)
  await left
  assert.equal(node.env.nextDueMs(), undefined)
})

test('a stop does not wait for unavailable managers', async () => {
  const node = new Fixture()
  const manager = await node.open([assignment('t')])
  manager.link.cut()
  node.engine.ends('t', 1)
  const stopped = node.agent.stop()
  await node.run(10)
  await stopped
})

test('a stop schedules no further description after the one in progress', async () => {
  const node = new Fixture()
  await node.open()
  let respond: () => void = () => undefined
  node.engine.describe = () => new Promise((resolve) => (respond = () => resolve({})))
  await node.run(20_000)
  await node.stop()
  respond()
  await node.run(10)
  assert.equal(node.env.nextDueMs(), undefined)
})

test('a failed container removal is retried after 1 s, 2 s and so on, up to a minute', async () => {
  const node = new Fixture()
  const triedMs: number[] = []
  const controller = node.engine.controller.bind(node.engine)
  const remove = () => {
    triedMs.push(node.env.monotonicMs())
    return Promise.reject(new Error('the engine is busy'))
  }
  node.engine.controller = (...desired) => Object.assign(controller(...desired), { remove })
  const manager = await node.open([assignment('t')])
  manager.assign('incremental', 1, 2, [{ op: 'remove', kind: 'task', id: 't' }])
  await node.run(200_000)
  assert.deepEqual(
    triedMs.slice(1).map((ms, index) => ms - (triedMs[index] ?? 0)),
    [1000, 2000, 4000, 8000, 16_000, 32_000, 60_000, 60_000],
  )
  const left = node.agent.leave()
  await node.run(1000)
  await left
  assert.equal(node.engine.containers.size, 0, 'by force')
  assert.equal(node.env.nextDueMs(), undefined)
})

test('assignments that are still queued when the agent stops are skipped', async () => {
  const node = new Fixture()
  const manager = await node.open()
  const putTasks = node.disk.putTasks.bind(node.disk)
  const writes: (() => void)[] = []
  node.disk.putTasks = (tasks) => new Promise((resolve) => writes.push(() => resolve(putTasks(tasks))))
  manager.assign('incremental', 1, 2, [assignment('a')])
  manager.assign('incremental', 2, 3, [assignment('b')])
  await node.run(10)
  const stopped = node.agent.stop()
  await node.run(10)
  writes[0]?.()
  await node.run(10)
  await stopped
  assert.deepEqual([...node.disk.rows.keys()], ['a'])
  assert.equal(writes.length, 1)
})

test('a failed write causes no resync after the session ends, because the next session starts with a complete set', async () => {
  const node = new Fixture()
  const first = await node.open()
  node.disk.putTasks = () => Promise.reject(new Error('disk full'))
  first.assign('incremental', 1, 2, [assignment('t')])
  await node.run(10)
  first.link.cut()
  await node.run(2000)
  assert.deepEqual(node.manager.of('resync'), [])
  await node.stop()
})

test('a status report omits the fields that only managers write', async () => {
  const node = new Fixture()
  const status = {
    state: TaskState.Assigned,
    timestampMs: 0,
    message: '',
    applied: { atMs: 1, by: 'm1' },
  }
  const manager = await node.open([assignment('t', { spec: {}, status })])
  const { applied, state }: Partial<TaskStatus> = manager.of('status')[0]?.updates[0]?.status ?? {}
  assert.deepEqual([state, applied], [TaskState.Rejected, undefined])
  await node.stop()
})

test('a task that is no longer on the node is not reported to the next manager', async () => {
  const node = new Fixture()
  const first = await node.open()
  first.acknowledges = false
  first.assign('incremental', 1, 2, [assignment('t')])
  await node.run(10)
  first.assign('incremental', 2, 3, [{ op: 'remove', kind: 'task', id: 't' }])
  await node.run(10)
  first.link.cut()
  const second = await node.reconnect()
  second.open()
  await node.run(1000)
  assert.deepEqual(second.reported, [])
  await node.stop()
})

test('a leaving node also removes tasks that are just being assigned', async () => {
  const node = new Fixture()
  const manager = await node.open()
  const putTasks = node.disk.putTasks.bind(node.disk)
  let write: () => void = () => undefined
  node.disk.putTasks = (tasks) => new Promise((resolve) => (write = () => resolve(putTasks(tasks))))
  manager.assign('incremental', 1, 2, [assignment('t')])
  await node.run(10)
  const left = node.agent.leave()
  await node.run(10)
  write()
  await node.run(1000)
  await left
  assert.deepEqual([node.engine.containers.size, node.disk.rows.size], [0, 0])
})

test('a stop waits for a removal in progress', async () => {
  const node = new Fixture()
  const controller = node.engine.controller.bind(node.engine)
  let removed: () => void = () => undefined
  const remove = () => new Promise<void>((resolve) => (removed = resolve))
  node.engine.controller = (...desired) => Object.assign(controller(...desired), { remove })
  const manager = await node.open([assignment('t')])
  manager.assign('incremental', 1, 2, [{ op: 'remove', kind: 'task', id: 't' }])
  await node.run(10)
  let isStopped = false
  const stopped = node.agent.stop().then(() => (isStopped = true))
  await node.run(1000)
  assert.equal(isStopped, false)
  removed()
  await stopped
  assert.equal(node.disk.rows.size, 0)
})

test('a task waits for its credentials until a complete set is stored', async () => {
  const node = new Fixture()
  node.engine.behaviours.set('busybox', { prepareMs: 1000 })
  await node.open([assignment('t', { registryAuth: 'hush' })])
  await node.restart()
  const prepared = () => node.engine.calls.filter((call) => call === 't prepare').length
  assert.equal(prepared(), 1)
  const putTasks = node.disk.putTasks.bind(node.disk)
  node.disk.putTasks = () => Promise.reject(new Error('disk full'))
  node.manager.open()
  node.manager.assign('complete', 0, 1, [assignment('t', { registryAuth: 'hush' })])
  await node.run(10)
  node.disk.putTasks = putTasks
  node.manager.assign('incremental', 1, 2, [assignment('u')])
  await node.run(500)
  assert.equal(prepared(), 1)
  node.manager.assign('complete', 0, 3, [assignment('t', { registryAuth: 'hush' }), assignment('u')])
  await node.run(10)
  assert.equal(prepared(), 2)
  await node.stop()
})

test('a task with a volume waits until the abandoned container of its slot is gone', async () => {
  const node = new Fixture()
  const controller = node.engine.controller.bind(node.engine)
  node.engine.controller = (task, dependencies) =>
    Object.assign(controller(task, dependencies), { remove: () => sleep(node.env, 1000) })
  const spec = { ContainerSpec: { Image: 'busybox', Mounts: [{ Type: 'volume', Source: 'data' }] } }
  const manager = await node.open([assignment('old', { spec })])
  manager.assign('incremental', 1, 2, [assignment('t', { spec }), { op: 'remove', kind: 'task', id: 'old' }])
  await node.run(900)
  assert.equal(node.engine.containers.has('t'), false)
  await node.run(500)
  assert.equal(manager.reported.at(-1), running)
  await node.stop()
})

test('tasks can be stopped and removed while the disk is full', async () => {
  const node = new Fixture()
  const manager = await node.open([assignment('stopped'), assignment('gone')])
  node.disk.putTasks = node.disk.unassign = () => Promise.reject(new Error('disk full'))
  manager.assign('incremental', 1, 2, [
    assignment('new'),
    assignment('stopped', { desiredState: TaskState.Shutdown }),
    { op: 'remove', kind: 'task', id: 'gone' },
  ])
  await node.run(500)
  assert.equal(manager.reported.at(-1), `stopped ${TaskState.Shutdown}`)
  assert.deepEqual([...node.engine.containers.keys()], ['stopped'])
  await node.stop()
})
