import assert from 'node:assert/strict'
import { test } from 'node:test'
import { brakeWarnings } from '../../../../src/model/brake.js'
import { aNode, newObject } from '../../../lib/fakes/builders.js'
import { Fixture, type FakeAgent } from './fixture.js'
import { checkLabels } from '../../../../src/model/labels/index.js'

/** Nine nodes, all with a session. */
async function nine(labels?: Readonly<Record<string, string>>) {
  const cluster = await Fixture.start()
  const ids = Array.from({ length: 9 }, (_, index) => `n${index + 1}`)
  await cluster.store.update((tx) => {
    for (const id of ids.slice(2))
      tx.create('nodes', newObject(aNode({ id, status: { state: 'unknown', message: '', addr: '' } })))
    if (labels === undefined) return
    tx.create('clusters', {
      id: 'c',
      spec: { Name: 'default', Labels: labels },
      rootCa: { certPem: '', lastForcedRotation: 0 },
      joinTokens: { worker: '', manager: '' },
      defaultAddressPools: [],
      subnetSize: 24,
      dataPathPort: 4789,
      blacklistedCertificates: {},
    })
  })
  const agents = new Map<string, FakeAgent>()
  for (const id of ids) agents.set(id, await cluster.open(id))
  const status = (id: string) => cluster.node(id)?.status
  return {
    cluster,
    ids,
    comeBack: async (id: string) => void agents.set(id, await cluster.open(id)),
    cut: (...some: readonly string[]) => some.forEach((id) => agents.get(id)?.link.cut()),
    /** Sends heartbeats for `ms` from all nodes except the given ones. */
    beatFor: async (ms: number, ...except: readonly string[]) => {
      for (let leftMs = ms; leftMs > 0; leftMs -= 2000) {
        for (const id of ids) if (!except.includes(id)) agents.get(id)?.say({ type: 'heartbeat' })
        await cluster.run(Math.min(2000, leftMs))
      }
    },
    status,
    held: () => ids.filter((id) => status(id)?.tasksHeldUntilMs !== undefined),
    down: () => ids.filter((id) => status(id)?.state === 'down'),
    warnings: () => brakeWarnings(cluster.store.view.nodes.list()),
  }
}

test('the brake does not act if a third of the nodes vanish', async () => {
  const nodes = await nine()
  nodes.cut('n1', 'n2', 'n3')
  await nodes.beatFor(16_000, 'n1', 'n2', 'n3')
  assert.deepEqual(nodes.down(), ['n1', 'n2', 'n3'])
  assert.deepEqual(nodes.held(), [])
  assert.deepEqual(nodes.warnings(), [])
  await nodes.cluster.dispatcher.stop()
})

test('an update of a down node does not change the reported end of the brake', async () => {
  const nodes = await nine()
  const gone = ['n1', 'n2', 'n3', 'n4']
  nodes.cut(...gone)
  await nodes.beatFor(16_000, ...gone)
  const before = nodes.warnings()
  assert.equal(before.length, 1)
  await nodes.beatFor(10_000, ...gone)
  await nodes.cluster.store.update((tx) => tx.update('nodes', 'n1', { spec: { Availability: 'drain' } }))
  assert.deepEqual(nodes.warnings(), before)
  await nodes.cluster.dispatcher.stop()
})

test('if more than a third of the nodes vanish at once, their tasks stay for a minute', async () => {
  const nodes = await nine()
  const gone = ['n1', 'n2', 'n3', 'n4']
  nodes.cut(...gone)
  await nodes.beatFor(16_000, ...gone)
  assert.deepEqual(nodes.down(), gone)
  assert.deepEqual(nodes.held(), gone, 'also the first one')
  const [warning = ''] = nodes.warnings()
  assert.match(
    warning,
    /^WARNING: 4 of 9 nodes vanished at once\. Their tasks stay where they are until 2026-/,
  )
  // One node returns, and another vanishes while the brake is engaged.
  await nodes.comeBack('n1')
  nodes.cut('n5')
  const stillGone = ['n2', 'n3', 'n4', 'n5']
  await nodes.beatFor(16_000, ...stillGone)
  assert.deepEqual(nodes.held(), stillGone)
  await nodes.beatFor(36_000, ...stillGone)
  assert.deepEqual(nodes.held(), stillGone)
  await nodes.beatFor(8000, ...stillGone)
  assert.deepEqual(nodes.held(), [])
  assert.deepEqual(nodes.warnings(), [])
  assert.equal(nodes.status('n2')?.state, 'down')
  await nodes.cluster.dispatcher.stop()
})

test('nodes that fall silent together are recognised when the first one times out', async () => {
  const nodes = await nine()
  const gone = ['n1', 'n2', 'n3', 'n4']
  await nodes.beatFor(14_000, ...gone)
  for (let leftMs = 8000; leftMs > 0 && nodes.down().length < 4; leftMs -= 2000)
    await nodes.beatFor(2000, ...gone)
  assert.deepEqual(nodes.held(), gone)
  await nodes.cluster.dispatcher.stop()
})

test('the brake does not act if nodes vanish one after the other', async () => {
  const nodes = await nine()
  const gone: string[] = []
  for (const id of ['n1', 'n2', 'n3', 'n4', 'n5']) {
    gone.push(id)
    nodes.cut(id)
    await nodes.beatFor(16_000, ...gone)
  }
  assert.deepEqual(nodes.down(), gone)
  assert.deepEqual(nodes.held(), [])
  await nodes.cluster.dispatcher.stop()
})

test('nodes that leave do not count as vanished', async () => {
  const nodes = await nine()
  for (const id of nodes.ids.slice(0, 5)) {
    const agent = await nodes.cluster.open(id)
    agent.say({ type: 'leave' })
  }
  await nodes.cluster.run(10)
  assert.equal(nodes.down().length, 5)
  assert.deepEqual(nodes.held(), [])
  await nodes.cluster.dispatcher.stop()
})

test('daemons that restart do not delay the tasks of a node that vanishes', async () => {
  const nodes = await nine()
  for (const id of nodes.ids.slice(1, 5)) {
    const agent = await nodes.cluster.open(id)
    agent.say({ type: 'stopping', scope: 'daemon' })
  }
  nodes.cut('n1')
  await nodes.beatFor(16_000)
  assert.deepEqual(nodes.down(), ['n1'])
  assert.deepEqual(nodes.held(), [])
  await nodes.cluster.dispatcher.stop()
})

test('a label of the swarm sets the delay of the brake, and 0s turns it off', async () => {
  const gone = ['n1', 'n2', 'n3', 'n4']
  const short = await nine({ 'skep.brake.delay': '10s' })
  short.cut(...gone)
  await short.beatFor(16_000, ...gone)
  assert.deepEqual(short.held(), gone)
  await short.beatFor(10_000, ...gone)
  assert.deepEqual(short.held(), [])
  await short.cluster.dispatcher.stop()

  const none = await nine({ 'skep.brake.delay': '0s' })
  none.cut(...gone)
  await none.beatFor(16_000, ...gone)
  assert.deepEqual(none.down(), gone)
  assert.deepEqual(none.held(), [])
  await none.cluster.dispatcher.stop()

  for (const value of ['soon', '-1s', '25h', ''])
    assert.throws(() => checkLabels('swarm', { 'skep.brake.delay': value }), {
      message: `invalid label skep.brake.delay=${value}: want a duration from 0s to 24h, such as 10m`,
    })
  checkLabels('swarm', { 'skep.brake.delay': '1h30m' })
})

test('the next leader keeps the delay of the brake, whatever its clock says', async () => {
  const nodes = await nine()
  const gone = ['n1', 'n2', 'n3', 'n4']
  nodes.cut(...gone)
  await nodes.beatFor(16_000, ...gone)
  nodes.cluster.env.stepClock(-3_600_000)
  await nodes.cluster.changeLeader()
  for (const id of nodes.ids.slice(4)) await nodes.cluster.open(id)
  assert.deepEqual(nodes.held(), gone)
  await nodes.cluster.run(60_000)
  assert.deepEqual(
    nodes.held().filter((id) => gone.includes(id)),
    [],
  )
  await nodes.cluster.dispatcher.stop()
})

test('nodes that do not connect to a new leader count as vanished together', async () => {
  const nodes = await nine()
  await nodes.cluster.changeLeader()
  const back: FakeAgent[] = []
  for (const id of nodes.ids.slice(4)) back.push(await nodes.cluster.open(id))
  for (let leftMs = 21_000; leftMs > 0; leftMs -= 2000) {
    for (const agent of back) agent.say({ type: 'heartbeat' })
    await nodes.cluster.run(2000)
  }
  assert.deepEqual(nodes.down(), ['n1', 'n2', 'n3', 'n4'])
  assert.deepEqual(nodes.held(), ['n1', 'n2', 'n3', 'n4'])
  await nodes.cluster.dispatcher.stop()
})

test('nodes that a new leader loses count together with those that never connected to it', async () => {
  const nodes = await nine()
  await nodes.cluster.changeLeader()
  const back: FakeAgent[] = []
  for (const id of nodes.ids.slice(2)) back.push(await nodes.cluster.open(id))
  const beatFor = async (ms: number) => {
    for (let leftMs = ms; leftMs > 0; leftMs -= 2000) {
      for (const agent of back) agent.say({ type: 'heartbeat' })
      await nodes.cluster.run(Math.min(2000, leftMs))
    }
  }
  await beatFor(19_000)
  for (const agent of back.splice(0, 2)) agent.link.cut()
  await beatFor(1500)
  assert.deepEqual(nodes.down(), ['n1', 'n2'])
  assert.deepEqual(nodes.held(), ['n1', 'n2'])
  await nodes.cluster.dispatcher.stop()
})
