import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { createRootCa, createSigner } from '../../../src/ca/index.js'
import { Sealer } from '../../../src/env/db/index.js'
import { EventLog } from '../../../src/manager/events/event-log.js'
import { Manager } from '../../../src/manager/manager.js'
import { epoch } from '../../../src/model/cluster/data-format.js'
import { aNode, newObject } from '../../lib/fakes/builders.js'
import { instantStore } from '../../lib/fakes/instant-store.js'
import { runFor } from '../../lib/fakes/run-for.js'
import { SimulatedEnv } from '../../lib/fakes/simulated-env.js'
import { newNode } from '../ca/helpers.js'
import { description, FakeAgent } from './dispatcher/fixture.js'
import { FakeRaft } from './fake-raft.js'

class ReadableRaft extends FakeRaft {
  canReadNow = false
}

/** The only manager of a swarm, on node `n1`, and the worker `n2`. It has just been started again. */
async function restarted(t: TestContext) {
  const env = new SimulatedEnv()
  const store = instantStore(env)
  await store.update((tx) => {
    for (const id of ['n1', 'n2']) tx.create('nodes', newObject(aNode({ id })))
  })
  const raft = new ReadableRaft()
  raft.voter('m1', 'n1')
  const root = createRootCa(env)
  const credentials = newNode(env, createSigner(root.certPem, root.keyPem))
  const agent = { isAlive: true }
  const nobody = () => Promise.reject(new Error('there is no other manager'))
  const sealer = Sealer.of(new Uint8Array(32))
  const manager = new Manager(env, store, {
    raft,
    web: env.web,
    node: {
      id: 'n1',
      availability: 'active',
      managerAddr: 'n1:2377',
      certificate: { role: 'manager', status: 'issued', certificatePem: credentials.certificatePem },
    },
    newCluster: undefined,
    forward: nobody,
    getCallee: () => assert.fail(),
    parts: [],
    workerParts: [],
    findLocalNetwork: () => Promise.resolve(undefined),
    leader: { dialSessions: nobody, logs: () => ({ [Symbol.asyncIterator]: () => ({ next: nobody }) }) },
    events: new EventLog(env, { read: () => Promise.resolve([]) }, sealer),
    credentials: () => credentials,
    isOwnAgentAlive: () => agent.isAlive,
    getProbe: () => undefined,
    whyUnreachable: () => Promise.resolve(undefined),
  })
  t.after(() => manager.stop())
  // Raft reports leadership in two steps: elected, then ready to lead.
  raft.leaderId = 'm1'
  raft.isLeader = false
  manager.onLeadership(false)
  raft.isLeader = true
  manager.onLeadership(true)
  const states: string[] = []
  store.watch(({ changes }) => {
    for (const { table, after } of changes)
      if (table === 'nodes' && after !== undefined) states.push(`${after.id} ${after.status.state}`)
  })
  const stateOf = (id: string) => store.view.nodes.get(id)?.status.state
  return { env, raft, manager, agent, states, stateOf }
}

test('requests skip the read barrier only while the manager serves and raft allows it', async (t) => {
  const { env, raft, manager } = await restarted(t)
  raft.canReadNow = true
  assert.equal(manager.canRespondNow, false)
  await runFor(env, 1000)
  assert.equal(manager.canRespondNow, true)
  raft.canReadNow = false
  assert.equal(manager.canRespondNow, false)
  raft.canReadNow = true
  const stopped = manager.stop()
  assert.equal(manager.canRespondNow, false)
  await stopped
})

test('a single manager does not count its own node as lost, however long its agent needs to start', async (t) => {
  const { env, manager, states, stateOf } = await restarted(t)
  await runFor(env, 10_000)
  assert.ok(!states.includes('n2 down'), 'a worker has its time, too')
  await runFor(env, 290_000)
  assert.ok(!states.includes('n1 down'))
  assert.ok(states.includes('n2 down'))
  const agent = new FakeAgent('n1')
  manager.dispatcher.accept(agent.far, { nodeId: 'n1' }, '10.0.0.1')
  agent.say({ type: 'hello', protocol: epoch, description })
  await runFor(env, 10)
  assert.equal(stateOf('n1'), 'ready')
  // The node also stays up if its connection breaks, as it may on a busy machine.
  agent.link.cut()
  await runFor(env, 60_000)
  assert.ok(!states.includes('n1 down'))
})

test('the node of a manager is down when it has no engine', async (t) => {
  const { env, agent, stateOf } = await restarted(t)
  agent.isAlive = false
  await runFor(env, 19_000)
  assert.equal(stateOf('n1'), 'unknown')
  await runFor(env, 2000)
  assert.equal(stateOf('n1'), 'down')
})
