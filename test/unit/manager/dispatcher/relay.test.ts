import assert from 'node:assert/strict'
import { test } from 'node:test'
import { epoch } from '../../../../src/model/cluster/data-format.js'
import { Agent } from '../../../../src/worker/agent/index.js'
import { Dispatcher } from '../../../../src/manager/dispatcher/index.js'
import { RelayLink } from '../../../../src/manager/dispatcher/relay/relay-link.js'
import { TaskState } from '../../../../src/model/tasks/task-state.js'
import type { Store } from '../../../../src/store/store.js'
import { CloseCode, encodeRelayFrame, type Connection } from '../../../../src/wire/index.js'
import { aNode, aTask, newObject } from '../../../lib/fakes/builders.js'
import { FakeExecutor } from '../../../lib/fakes/fake-executor.js'
import { instantStore } from '../../../lib/fakes/instant-store.js'
import { MemoryLink } from '../../../lib/fakes/memory-connection.js'
import { MemoryTaskStorage } from '../../../lib/fakes/memory-task-storage.js'
import { runFor } from '../../../lib/fakes/run-for.js'
import { SimulatedEnv } from '../../../lib/fakes/simulated-env.js'
import { FakeAgent, description } from './fixture.js'

/** Managers `m1` to `m3` on one store, and nodes `n1` and `n2`. */
class Managers {
  readonly env = new SimulatedEnv(1)
  readonly store: Store = instantStore(this.env)
  /** The relay connections between managers, newest last. */
  readonly links: MemoryLink[] = []
  readonly all: readonly Dispatcher[]
  leader: Dispatcher | undefined
  /** Managers that cannot reach the leader. */
  readonly cutOff = new Set<string>()

  private constructor() {
    this.all = ['m1', 'm2', 'm3'].map(
      (managerId) =>
        new Dispatcher(this.env, this.store, {
          managerId,
          dialLeader: () => Promise.resolve(this.#dial(managerId)),
        }),
    )
  }

  /** Starts the managers, with `m1` as the leader. */
  static async start(): Promise<Managers> {
    const managers = new Managers()
    await managers.store.update((tx) => {
      for (const id of ['n1', 'n2'])
        tx.create('nodes', newObject(aNode({ id, status: { state: 'unknown', message: '', addr: '' } })))
    })
    managers.lead(0)
    return managers
  }

  at(index: number): Dispatcher {
    const manager = this.all[index]
    assert.ok(manager)
    return manager
  }

  lead(index: number, formerLeaderId?: string): void {
    this.leader = this.at(index)
    this.leader.start(formerLeaderId)
  }

  /** Kills the leader without notifying the other managers. */
  async die(): Promise<void> {
    const dead = this.leader
    this.leader = undefined
    for (const link of this.links) link.freeze()
    await dead?.stop()
    for (const manager of this.all) manager.leaderChanged()
  }

  #dial(managerId: string) {
    if (this.leader === undefined || this.cutOff.has(managerId)) throw new Error('no leader')
    const link = new MemoryLink()
    this.links.push(link)
    this.leader.acceptRelay(link.ends[1], { nodeId: managerId })
    return link.ends[0]
  }

  run(ms: number): Promise<void> {
    return runFor(this.env, ms)
  }

  connect(index: number, nodeId = 'n1'): FakeAgent {
    const agent = new FakeAgent(nodeId)
    this.at(index).accept(agent.far, { nodeId }, `10.1.2.${index}`)
    return agent
  }

  async open(index: number, nodeId = 'n1'): Promise<FakeAgent> {
    const agent = this.connect(index, nodeId)
    agent.say({ type: 'hello', protocol: epoch, description })
    await this.run(300)
    return agent
  }

  async stop(): Promise<void> {
    const ended = Promise.all(this.all.map((manager) => manager.close()))
    await this.run(1000)
    await ended
    assert.equal(this.env.nextDueMs(), undefined)
  }

  state(nodeId = 'n1') {
    return this.store.view.nodes.get(nodeId)?.status.state
  }
}

test('a follower relays the whole session', async () => {
  const managers = await Managers.start()
  const agent = await managers.open(1)
  await managers.open(1, 'n2')
  assert.equal(managers.links.length, 1, 'all sessions share one connection')
  assert.equal(managers.store.view.nodes.get('n1')?.status.addr, '10.1.2.1', 'the node’s own address')
  assert.equal(agent.last('session').node.id, 'n1')

  const status = { state: TaskState.Assigned, timestampMs: 0, message: 'assigned' }
  await managers.store.update((tx) => {
    tx.create('tasks', newObject(aTask({ id: 't1', nodeId: 'n1', status })))
  })
  await managers.run(10)
  assert.deepEqual(
    agent.last('assignments').changes.map((change) => change.op === 'update' && change.kind),
    ['task'],
  )
  const running = { state: TaskState.Running, timestampMs: 5, message: 'started' }
  agent.say({ type: 'status', report: 3, updates: [{ taskId: 't1', status: running }] })
  agent.say({ type: 'heartbeat' })
  await managers.run(10)
  assert.deepEqual(agent.last('status-ack'), { type: 'status-ack', report: 3, refused: [] })
  assert.equal(managers.store.view.tasks.get('t1')?.status.state, TaskState.Running)
  assert.ok(agent.last('heartbeat').periodMs > 4000)

  agent.link.cut()
  await managers.run(10_000)
  assert.equal(managers.state(), 'disconnected')
  await managers.open(1, 'n2')
  await managers.run(5100)
  assert.equal(managers.state(), 'down')
  assert.equal(managers.state('n2'), 'ready')
  await managers.stop()
})

test("an agent receives the leader's refusal through the relay", async () => {
  const managers = await Managers.start()
  const stranger = await managers.open(1, 'nobody')
  assert.deepEqual(stranger.near.closed, { code: 4404, reason: 'node nobody not found' })
  const agent = await managers.open(1)
  await managers.store.update((tx) => tx.remove('nodes', 'n1'))
  await managers.run(10)
  assert.equal(agent.near.closed?.code, 4410)
  await managers.stop()
})

test('when the leader dies, sessions continue with the next one on the same connections', async () => {
  const managers = await Managers.start()
  const agents = [await managers.open(1), await managers.open(2, 'n2')]
  const ids = agents.map((agent) => agent.last('session').sessionId)
  await managers.die()
  await managers.run(1500)
  // Heartbeats get no response while there is no leader, but no agent is disconnected.
  for (const agent of agents) assert.equal(agent.near.closed, undefined)
  managers.lead(2, 'm1')
  await managers.run(300)
  for (const [index, agent] of agents.entries()) {
    assert.equal(agent.near.closed, undefined)
    assert.notEqual(agent.last('session').sessionId, ids[index])
    assert.equal(agent.last('assignments').kind, 'complete')
  }
  assert.equal(managers.state('n1'), 'ready')
  assert.equal(managers.state('n2'), 'ready')
  await managers.stop()
})

test('a change of leader leaves the tasks of an agent as they are, and loses no status', async () => {
  const managers = await Managers.start()
  const executor = new FakeExecutor(managers.env)
  const agent = new Agent(managers.env, {
    nodeId: 'n1',
    hostname: 'host-1',
    executor,
    openStorage: () => Promise.resolve(new MemoryTaskStorage()),
    dial: () => {
      const { ends } = new MemoryLink()
      managers.at(1).accept(ends[1], { nodeId: 'n1' }, '10.0.0.1')
      return Promise.resolve(ends[0])
    },
  })
  const starting = agent.start()
  await managers.run(500)
  await starting
  executor.behaviours.set('job', { exit: { code: 0, afterMs: 2000 } })
  const status = { state: TaskState.Assigned, timestampMs: 0, message: 'assigned' }
  const spec = { ContainerSpec: { Image: 'job' } }
  await managers.store.update((tx) => {
    tx.create('tasks', newObject(aTask({ id: 'long', nodeId: 'n1', status })))
    tx.create('tasks', newObject(aTask({ id: 'short', nodeId: 'n1', status, spec })))
  })
  await managers.run(500)
  const before = managers.store.view.tasks.get('long')
  assert.equal(before?.status.state, TaskState.Running)
  await managers.die()
  // The job ends while there is no leader.
  await managers.run(3000)
  managers.lead(2)
  await managers.run(1000)
  assert.equal(managers.store.view.tasks.get('short')?.status.state, TaskState.Complete)
  assert.deepEqual(managers.store.view.tasks.get('long'), before)
  assert.equal(executor.containers.size, 2)
  const stopping = agent.stop()
  await managers.run(2000)
  await stopping
  await managers.stop()
})

test('a manager that becomes the leader serves the sessions that it relayed', async () => {
  const managers = await Managers.start()
  const agent = await managers.open(1)
  const waiting = managers.connect(1, 'n2')
  await managers.die()
  managers.lead(1, 'm1')
  await managers.run(300)
  assert.equal(agent.of('session').length, 2)
  assert.equal(managers.state(), 'ready')
  // The agent that has not sent its `hello` yet sends it now.
  waiting.say({ type: 'hello', protocol: epoch, description })
  agent.say({ type: 'heartbeat' })
  await managers.run(300)
  assert.equal(managers.state('n2'), 'ready')
  assert.equal(agent.of('heartbeat').length, 1)
  await managers.stop()
})

test('the new leader waits only briefly for a node whose connection broke just before the old one died', async () => {
  const managers = await Managers.start()
  const [lost] = [await managers.open(1), await managers.open(2, 'n2')]
  await managers.die()
  lost.link.cut()
  await managers.run(1400)
  managers.lead(2, 'm1')
  await managers.run(300)
  assert.equal(managers.state(), 'disconnected')
  await managers.run(13_500)
  assert.equal(managers.state(), 'down')
  assert.equal(managers.state('n2'), 'ready')
  await managers.stop()
})

test('a node that leaves a manager without a leader does not count as lost', async () => {
  const managers = await Managers.start()
  const agent = await managers.open(1)
  await managers.die()
  agent.near.close(4408, 'the manager is silent')
  await managers.run(500)
  managers.lead(2, 'm1')
  await managers.run(6000)
  assert.equal(managers.state(), 'unknown')
  await managers.stop()
})

test('when the host of a manager dies, its nodes have time to connect to another one', async () => {
  const managers = await Managers.start()
  await managers.open(1)
  await managers.open(1, 'n2')
  managers.cutOff.add('m2')
  managers.links[0]?.cut()
  await managers.run(2000)
  assert.deepEqual([managers.state(), managers.state('n2')], ['ready', 'ready'])
  await managers.run(8000)
  assert.deepEqual([managers.state(), managers.state('n2')], ['disconnected', 'disconnected'])
  await managers.open(2)
  await managers.run(10_000)
  assert.deepEqual([managers.state(), managers.state('n2')], ['ready', 'down'])
  await managers.stop()
})

test('a manager that dies is disconnected at once, but not another one whose session it has relayed', async () => {
  const managers = await Managers.start()
  for (const id of ['m2', 'm3']) {
    await managers.store.update((tx) =>
      tx.create('nodes', newObject(aNode({ id, managerAddr: '10.1.2.9:2377' }))),
    )
    await managers.open(1, id)
  }
  managers.cutOff.add('m2')
  managers.links[0]?.cut()
  await managers.run(100)
  assert.deepEqual([managers.state('m2'), managers.state('m3')], ['disconnected', 'ready'])
  await managers.stop()
})

test('a node that has connected to another manager does not count as lost', async () => {
  const managers = await Managers.start()
  const first = await managers.open(1)
  await managers.die()
  first.link.cut()
  await managers.open(2)
  await managers.run(1000)
  managers.lead(2)
  await managers.run(10_000)
  assert.equal(managers.state(), 'ready')
  await managers.stop()
})

test('agents are disconnected after a long time without a leader', async () => {
  const managers = await Managers.start()
  const agent = await managers.open(1)
  const isWaiting = () => agent.near.closed === undefined
  await managers.die()
  await managers.run(4000)
  assert.ok(isWaiting())
  await managers.run(2000)
  assert.ok(!isWaiting())
  const late = managers.connect(1, 'n2')
  await managers.run(1000)
  assert.equal(late.near.closed?.code, undefined, 'it is waited for anew')
  await managers.stop()
})

test('a leader whose write fails closes one session, and the node reconnects', async () => {
  const managers = await Managers.start()
  const agent = await managers.open(1)
  // The leader steps down and closes its sessions, but the managers can still reach each other.
  const dead = managers.leader
  managers.leader = undefined
  await dead?.stop()
  managers.lead(0)
  await managers.run(2000)
  assert.equal(agent.near.closed, undefined)
  assert.equal(agent.of('session').length, 2)
  assert.equal(managers.state(), 'ready')
  await managers.stop()
})

test('the leader waits for a slow worker behind another manager', async () => {
  const managers = await Managers.start()
  const agent = await managers.open(1)
  agent.far.bufferedAmount = 2 * 1024 * 1024
  const status = { state: TaskState.Assigned, timestampMs: 0, message: 'assigned' }
  const addTask = async (id: string) => {
    await managers.store.update((tx) => {
      tx.create('tasks', newObject(aTask({ id, nodeId: 'n1', status })))
    })
    await managers.run(20)
  }
  // Sending the first message makes the relay report that the worker is slow.
  await addTask('t1')
  const before = agent.of('assignments').length
  await addTask('t2')
  await addTask('t3')
  assert.equal(agent.of('assignments').length, before)
  agent.far.bufferedAmount = 0
  await managers.run(1000)
  assert.equal(agent.of('assignments').length, before + 1)
  assert.equal(agent.last('assignments').kind, 'complete')
  assert.equal(agent.last('assignments').changes.length, 3)
  await managers.stop()
})

test('a malformed frame closes the connection between managers, which is opened again', async () => {
  const managers = await Managers.start()
  const agent = await managers.open(1)
  managers.links[0]?.ends[0].send(Buffer.from([1]))
  await managers.run(1000)
  assert.equal(managers.links.length, 2)
  assert.equal(managers.links[0]?.ends[0].closed?.code, 4400)
  assert.equal(agent.near.closed, undefined)
  assert.equal(agent.of('session').length, 2)
  await managers.stop()
})

test('a manager does not relay a malformed or oversized first message', async () => {
  const managers = await Managers.start()
  const honest = await managers.open(1, 'n2')
  const Labels = { long: 'x'.repeat(300_000) }
  const greedy = managers.connect(1)
  greedy.say({ type: 'hello', protocol: epoch, description: { Engine: { Labels } } })
  const binary = managers.connect(1)
  binary.near.send(Buffer.alloc(10))
  const silent = managers.connect(1)
  await managers.run(5100)
  assert.deepEqual(
    [greedy, binary, silent].map(({ near }) => near.closed?.code),
    [4400, 4400, 4408],
  )
  const passedOn = managers.links[0]?.ends[0].sent.filter((frame) => Buffer.isBuffer(frame) && frame[0] === 1)
  assert.equal(passedOn?.length, 1, 'the leader heard of the honest node only')
  assert.equal(honest.near.closed, undefined)
  await managers.stop()
})

test('a node that is too slow for its messages loses its session, and the others keep theirs', async () => {
  const { ends } = new MemoryLink()
  const relayed: Connection[] = []
  const host = {
    relayId: 'm2',
    accept: (each: Connection) => relayed.push(each),
    onLost: () => undefined,
    onClosed: () => undefined,
  }
  const link = new RelayLink(new SimulatedEnv(1), ends[1], host)
  for (const channel of [1, 2])
    ends[0].send(encodeRelayFrame({ kind: 'open', channel, peer: { nodeId: `n${channel}`, addr: '' } }))
  await Promise.resolve()
  const [greedy, honest] = relayed
  const codes: number[] = []
  greedy?.onClose((code) => codes.push(code))
  honest?.onClose((code) => codes.push(code))
  greedy?.send(Buffer.alloc(97 * 1024 * 1024))
  assert.deepEqual(codes, [1009])
  assert.equal(ends[1].closed, undefined)
  link.close(1001, 'the test is over')
  assert.deepEqual(codes, [1009, CloseCode.RelayGone])
})
