import assert from 'node:assert/strict'
import { test } from 'node:test'
import { NetworkFeed } from '../../../../../src/manager/dispatcher/networks/network-feed.js'
import type { Service } from '../../../../../src/model/objects.js'
import { TaskState } from '../../../../../src/model/tasks/task-state.js'
import { newObject } from '../../../../lib/fakes/builders.js'
import { instantStore } from '../../../../lib/fakes/instant-store.js'
import { settle, SimulatedEnv } from '../../../../lib/fakes/simulated-env.js'
import { Fixture, type FakeAgent } from '../fixture.js'
import { balanced, nodeWithDataPath, overlay, runs } from './objects.js'

const dataPath = { addr: '' }

/**
 * `web` runs as t1 on n1 and as t2 on n2, in network `front`; n3 is in `back`. All nodes can carry traffic and have
 * sessions.
 */
async function cluster(labels: NonNullable<Service['spec']['Labels']> = {}) {
  const fixture = await Fixture.start()
  const web = balanced('web', ['front'])
  await fixture.store.update((tx) => {
    for (const id of ['n1', 'n2']) tx.update('nodes', id, { index: Number(id.slice(1)) })
    tx.create('nodes', newObject(nodeWithDataPath('n3', 3)))
    tx.create('networks', newObject(overlay('ingress', 0, { Ingress: true })))
    tx.create('networks', newObject(overlay('front', 1)))
    tx.create('networks', newObject(overlay('back', 2)))
    tx.create('services', newObject({ ...web, spec: { ...web.spec, Labels: labels } }))
    tx.create('tasks', newObject(runs('t1', 'n1', ['front'])))
    tx.create('tasks', newObject(runs('t2', 'n2', ['front'])))
    tx.create('tasks', newObject(runs('t3', 'n3', ['back'], { serviceId: 'other' })))
  })
  const [n1, n2, n3] = [
    await fixture.open('n1', dataPath),
    await fixture.open('n2', dataPath),
    await fixture.open('n3', dataPath),
  ]
  await fixture.run(500)
  const stop = (id: string) =>
    fixture.store.update((tx) => void tx.update('tasks', id, { desiredState: TaskState.Shutdown }))
  return { fixture, n1, n2, n3, stop }
}

/** Each agent reports that it has applied all the tables that it received. */
function acknowledge(...agents: readonly FakeAgent[]): void {
  for (const agent of agents)
    agent.say({ type: 'network-ack', revision: agent.last('network-tables').revision })
}

/** Returns the desired state that the agent last received for a task. */
function desired(agent: FakeAgent, taskId: string): TaskState | undefined {
  const changes = agent.of('assignments').flatMap((message) => message.changes)
  const tasks = changes.flatMap((change) =>
    'task' in change && change.task.id === taskId ? [change.task] : [],
  )
  return tasks.at(-1)?.desiredState
}

test('a node gets the tables of its own networks, and the nodes in them', async () => {
  const { n1, n3 } = await cluster()
  const first = n1.of('network-tables')[0]
  assert.equal(first?.kind, 'complete')
  assert.deepEqual(
    first.networks.map(({ id }) => id),
    ['front', 'ingress'],
  )
  assert.deepEqual(
    first.networks[0]?.endpoints.map(({ id }) => id),
    ['t1', 't2'],
  )
  const nodes = new Set(
    n1.of('network-tables').flatMap((message) => message.nodes.map(({ id, addr }) => `${id} ${addr}`)),
  )
  assert.deepEqual([...nodes].sort(), ['n1 10.1.2.3', 'n2 10.1.2.4'])
  assert.deepEqual(
    n3.last('network-tables').nodes.map(({ id }) => id),
    ['n3'],
  )
})

test('all nodes learn a change of the data path port', async () => {
  const { fixture, n1, n3 } = await cluster()
  await fixture.store.update((tx) => {
    tx.create('clusters', {
      id: 'cluster',
      spec: {},
      rootCa: { certPem: '', lastForcedRotation: 0 },
      joinTokens: { worker: '', manager: '' },
      defaultAddressPools: null,
      subnetSize: 24,
      dataPathPort: 7777,
      blacklistedCertificates: {},
    })
  })
  await fixture.run(500)
  for (const agent of [n1, n3]) {
    const { kind, port } = agent.last('network-tables')
    assert.deepEqual([kind, port], ['complete', 7777])
  }
})

test('a node that cannot use the data path gets no tables', async () => {
  const { fixture } = await cluster()
  const old = await fixture.open('n2')
  const unable = await fixture.open('n1', { addr: '', problem: 'no nft' })
  await fixture.run(500)
  assert.deepEqual([...old.of('network-tables'), ...unable.of('network-tables')], [])
  assert.equal(fixture.node('n2')?.dataPath, undefined)
  assert.equal(fixture.node('n1')?.dataPath?.problem, 'no nft')
})

test('an update of a service sends nothing to nodes outside its networks', async () => {
  const { fixture, n1, n3, stop } = await cluster()
  const before = [n1, n3].map((agent) => agent.messages.length)
  await stop('t1')
  await fixture.store.update((tx) => tx.create('tasks', newObject(runs('t4', 'n2', ['front']))))
  await fixture.run(2000)
  assert.equal(n3.messages.length, before[1])
  const sent = n1.messages.slice(before[0])
  assert.ok(sent.some(({ type }) => type === 'network-tables'))
})

test('all nodes learn about published ports, and the nodes that serve them learn about all others', async () => {
  const { fixture, n1, n3 } = await cluster()
  await fixture.store.update((tx) => tx.remove('tasks', 't3'))
  await fixture.run(500)
  await fixture.store.update((tx) => {
    tx.create('services', newObject(balanced('public', ['ingress'])))
    tx.create('tasks', newObject(runs('t5', 'n1', ['ingress'], { serviceId: 'public' })))
  })
  await fixture.run(500)
  const { networks, nodes } = n3.last('network-tables')
  assert.deepEqual(
    networks.map(({ id, services }) => [id, services[0]?.ports[0]?.PublishedPort]),
    [['ingress', 8080]],
  )
  assert.deepEqual(
    nodes.map(({ id }) => id),
    ['n1'],
  )
  assert.deepEqual(
    n1
      .last('network-tables')
      .nodes.map(({ id }) => id)
      .sort(),
    ['n1', 'n2', 'n3'],
  )
  await fixture.store.update((tx) => tx.remove('services', 'public'))
  await fixture.run(500)
  assert.deepEqual(n3.last('network-tables').removedNetworks, ['ingress'])
})

test('a container stops once no node sends it new connections', async () => {
  const { fixture, n1, n2, stop } = await cluster()
  await stop('t1')
  await fixture.run(100)
  for (const agent of [n1, n2])
    assert.equal(agent.last('network-tables').networks[0]?.endpoints[0]?.serving, false)
  assert.equal(desired(n1, 't1'), TaskState.Running)
  acknowledge(n1)
  await fixture.run(100)
  assert.equal(desired(n1, 't1'), TaskState.Running, 'n2 has not answered yet')
  acknowledge(n2)
  await fixture.run(10)
  assert.equal(desired(n1, 't1'), TaskState.Shutdown)
})

test('unresponsive nodes delay the stop of a container by 5 s, and nodes that are down do not delay it', async () => {
  const { fixture, n1, n2, stop } = await cluster()
  await stop('t1')
  await fixture.run(4900)
  assert.equal(desired(n1, 't1'), TaskState.Running)
  await fixture.run(200)
  assert.equal(desired(n1, 't1'), TaskState.Shutdown)
  await fixture.store.update((tx) => tx.create('tasks', newObject(runs('t5', 'n1', ['front']))))
  await stop('t5')
  await fixture.run(100)
  acknowledge(n1)
  await fixture.run(10)
  assert.equal(desired(n1, 't5'), TaskState.Running)
  n2.say({ type: 'leave' })
  await fixture.run(100)
  assert.equal(desired(n1, 't5'), TaskState.Shutdown)
  await fixture.store.update((tx) => tx.create('tasks', newObject(runs('t6', 'n1', ['front']))))
  await stop('t6')
  await fixture.run(100)
  acknowledge(n1)
  await fixture.run(10)
  assert.equal(desired(n1, 't6'), TaskState.Shutdown)
})

test('a service can set a drain delay to finish open requests', async () => {
  const { fixture, n1, n2, stop } = await cluster({ 'skep.drain-delay': '5s' })
  await stop('t1')
  await fixture.run(100)
  acknowledge(n1, n2)
  await fixture.run(4900)
  assert.equal(desired(n1, 't1'), TaskState.Running)
  await fixture.run(200)
  assert.equal(desired(n1, 't1'), TaskState.Shutdown)
})

test('a container that is not serving stops immediately', async () => {
  const { fixture, n1, stop } = await cluster()
  await fixture.store.update((tx) => {
    const starting = { state: TaskState.Starting, timestampMs: 0, message: '' }
    tx.create('tasks', newObject(runs('t7', 'n1', [])))
    tx.create('tasks', newObject(runs('t8', 'n1', ['front'], { status: starting })))
    tx.create('tasks', newObject(runs('t9', 'n1', ['front'], { serviceId: 'removed' })))
  })
  await fixture.run(100)
  for (const id of ['t7', 't8', 't9']) await stop(id)
  await fixture.run(10)
  for (const id of ['t7', 't8', 't9']) assert.equal(desired(n1, id), TaskState.Shutdown, id)
})

test('the container of a stopped service waits for no node', async () => {
  const { fixture, n1, stop } = await cluster()
  const serviceId = fixture.store.view.tasks.get('t1')?.serviceId ?? ''
  await fixture.store.update((tx) => tx.update('services', serviceId, { isStopped: true }))
  await stop('t1')
  await fixture.run(10)
  assert.equal(desired(n1, 't1'), TaskState.Shutdown)
})

test('a new leader continues a drain', async () => {
  const { fixture, stop } = await cluster()
  await stop('t1')
  await fixture.changeLeader()
  const [n1, n2] = [await fixture.open('n1', dataPath), await fixture.open('n2', dataPath)]
  await fixture.run(100)
  assert.equal(desired(n1, 't1'), TaskState.Running)
  acknowledge(n1, n2)
  await fixture.run(10)
  assert.equal(desired(n1, 't1'), TaskState.Shutdown)
})

test('changes while a connection is slow are sent later as one message', async () => {
  const { fixture, n1 } = await cluster()
  const before = n1.of('network-tables').length
  n1.far.bufferedAmount = 2 * 1024 * 1024
  for (let at = 0; at < 20; at++) {
    await fixture.store.update((tx) => tx.create('tasks', newObject(runs(`x${at}`, 'n2', ['front']))))
    await fixture.run(20)
  }
  assert.equal(n1.of('network-tables').length, before)
  n1.far.bufferedAmount = 0
  await fixture.run(300)
  const sent = n1.of('network-tables').slice(before)
  assert.deepEqual(
    sent.map(({ kind, networks }) => [kind, networks[0]?.endpoints.length]),
    [['incremental', 20]],
  )
})

test('a node that was down gets the new tables before it stops replaced containers', async () => {
  const { fixture, n1, stop } = await cluster()
  n1.say({ type: 'leave' })
  await fixture.run(100)
  assert.equal(fixture.node('n1')?.status.state, 'down')
  await stop('t1')
  const again = await fixture.open('n1', dataPath)
  await fixture.run(500)
  assert.equal(again.last('network-tables').networks[0]?.endpoints[0]?.serving, false)
  assert.equal(desired(again, 't1'), TaskState.Running)
  acknowledge(again)
  await fixture.run(10)
  assert.equal(desired(again, 't1'), TaskState.Shutdown)
})

test('containers that end while a new leader reads the cluster are not held back', async () => {
  /** A clock so slow that the feed reads only one object per event-loop turn. */
  class SlowEnv extends SimulatedEnv {
    override monotonicMs(): number {
      this.jump(4)
      return super.monotonicMs()
    }
  }
  const env = new SlowEnv()
  const store = instantStore(env)
  const tasks = ['stopping', 'ended', 'removed'].map((id) => runs(id, 'n1', ['front']))
  await store.update((tx) => {
    tx.create('networks', newObject(overlay('front', 1)))
    tx.create('services', newObject(balanced('web', ['front'])))
    for (const id of ['n1', 'n2', 'n3'])
      tx.create('nodes', newObject(nodeWithDataPath(id, Number(id.slice(1)))))
    for (const task of tasks) tx.create('tasks', newObject(task))
  })
  const feed = new NetworkFeed(env, store, {
    onTables: () => undefined,
    onDrained: () => undefined,
    onRepaired: () => undefined,
  })
  store.watch((commit) => feed.onCommit(commit))
  const desiredState = TaskState.Shutdown
  await store.update((tx) => {
    for (const { id } of tasks) tx.update('tasks', id, { desiredState })
  })
  const stopping = store.view.tasks.list()
  assert.deepEqual(
    stopping.map((task) => feed.holds(task)),
    [true, true, true],
  )
  await store.update((tx) => {
    tx.update('tasks', 'ended', { status: { state: TaskState.Failed, timestampMs: 0, message: '' } })
    tx.remove('tasks', 'removed')
  })
  for (let turn = 0; turn < 20; turn++) await settle()
  assert.deepEqual(
    stopping.filter((task) => feed.holds(task)).map(({ id }) => id),
    ['stopping'],
  )
  feed.stop()
})
