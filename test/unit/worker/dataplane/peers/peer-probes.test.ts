import assert from 'node:assert/strict'
import { fstatSync, openSync } from 'node:fs'
import { constants } from 'node:os'
import { test, type TestContext } from 'node:test'
import { silentLog } from '../../../../../src/env/log.js'
import { PeerProbes, type Probe } from '../../../../../src/worker/dataplane/peers/peer-probes.js'
import type { NetworkTables } from '../../../../../src/model/networks/data-path.js'
import { libc, SystemCallError } from '../../../../../src/env/libc.js'
import { probePeer } from '../../../../../src/worker/dataplane/peers/probe.js'
import { endpoint, networkTable, networkTables } from '../../../../lib/fakes/network-tables.js'
import { SimulatedEnv } from '../../../../lib/fakes/simulated-env.js'

/** Returns tables with nodes 1 to `count`. This node is the first, and each of the others runs a container. */
function tablesOf(count: number): NetworkTables {
  const ids = Array.from({ length: count }, (_, at) => `node-${at + 1}`)
  const endpoints = ids.slice(1).map((nodeId) => endpoint(`on-${nodeId}`, ['10.0.1.5'], { nodeId }))
  return {
    ...networkTables([networkTable({ id: 'web' }, endpoints)]),
    nodes: new Map(ids.map((id, at) => [id, { id, index: at + 1, addr: `10.0.0.${at + 1}` }])),
  }
}

/** Starts `PeerProbes` with fake probes. The nodes in `dead` never respond. */
function start(t: TestContext) {
  const env = new SimulatedEnv(1)
  const dead = new Set<number>()
  const asked: number[] = []
  const changes: string[][] = []
  const probe: Probe = (index) => {
    asked.push(index)
    const state = dead.has(index) ? 'pending' : 'responded'
    return { state: () => state, close: () => undefined }
  }
  const probes = new PeerProbes(env, probe, (silent) => changes.push([...silent]))
  t.after(() => probes.close())
  return { env, dead, asked, changes, probes }
}

test('a peer that stops responding counts as silent within two seconds, until it responds again', async (t) => {
  const { env, dead, changes, probes } = start(t)
  probes.update(tablesOf(3))
  await env.advanceAsync(5000)
  assert.deepEqual(changes, [])
  dead.add(2)
  await env.advanceAsync(2000)
  assert.deepEqual(changes, [['node-2']])
  dead.clear()
  await env.advanceAsync(1000)
  assert.deepEqual(changes, [['node-2'], []])
})

test('a peer whose replies take 900 ms is not silent', () => {
  const env = new SimulatedEnv()
  const probe: Probe = () => {
    const dueMs = env.monotonicMs() + 900
    return { state: () => (env.monotonicMs() < dueMs ? 'pending' : 'responded'), close: () => undefined }
  }
  const probes = new PeerProbes(env, probe, () => assert.fail('the peer became silent'))
  probes.update(tablesOf(2))
  env.advance(10_000)
  probes.close()
})

test('only nodes that local containers send to are probed', async (t) => {
  const { env, asked, probes } = start(t)
  const tables = tablesOf(4)
  const nodes = new Map(tables.nodes)
  nodes.set('node-3', { id: 'node-3', index: 3, addr: '', simulated: true })
  nodes.set('node-9', { id: 'node-9', index: 9, addr: '10.0.0.9' })
  probes.update({ ...tables, nodes })
  await env.advanceAsync(600)
  assert.deepEqual(asked, [2, 4])
})

test('a silent peer whose containers are gone is forgotten', async (t) => {
  const { env, dead, changes, probes } = start(t)
  probes.update(tablesOf(2))
  dead.add(2)
  await env.advanceAsync(3000)
  probes.update(tablesOf(1))
  assert.deepEqual(changes, [['node-2'], []])
  await env.advanceAsync(60_000)
  assert.equal(env.nextDueMs(), undefined, 'nobody is left to ask')
})

test('a silent peer stays silent when the managers take its containers out of service', (t) => {
  const { env, dead, changes, probes } = start(t)
  probes.update(tablesOf(2))
  dead.add(2)
  env.advance(3000)
  const stopped = endpoint('t', [], { nodeId: 'node-2', serving: false })
  probes.update({ ...networkTables([networkTable({ id: 'web' }, [stopped])]), nodes: tablesOf(2).nodes })
  assert.deepEqual(changes, [['node-2']])
  dead.clear()
  env.advance(1500)
  assert.deepEqual(changes, [['node-2'], []])
})

test('with many peers, each is probed less often', async (t) => {
  const { env, asked, probes } = start(t)
  probes.update(tablesOf(1001))
  await env.advanceAsync(10_000)
  assert.equal(asked.length, 2000)
})

test('draining containers, local ones and those of unknown nodes cause no probes', (t) => {
  const { env, asked, probes } = start(t)
  const endpoints = [1, 2, 3, 9].map((at) =>
    endpoint(`t${at}`, [], { nodeId: `node-${at}`, serving: at !== 2 }),
  )
  probes.update({ ...networkTables([networkTable({ id: 'web' }, endpoints)]), nodes: tablesOf(3).nodes })
  env.advance(500)
  assert.deepEqual(asked, [3])
})

test('a peer is silent after exactly three missed probes, and remains so in new tables unless its index changes', (t) => {
  const { env, dead, changes, probes } = start(t)
  dead.add(2)
  probes.update(tablesOf(2))
  env.advance(1999)
  assert.equal(changes.length, 0)
  env.advance(1)
  probes.update(tablesOf(2))
  assert.deepEqual(changes, [['node-2']])
  probes.update({ ...tablesOf(2), nodes: new Map([['node-2', { id: 'node-2', index: 7, addr: '' }]]) })
  assert.deepEqual(changes, [['node-2'], []])
})

test('a change is reported also if the number of silent peers stays the same', (t) => {
  const { env, dead, changes, probes } = start(t)
  probes.update(tablesOf(4))
  dead.add(2).add(4)
  env.advance(5000)
  dead.add(3)
  env.advance(1000)
  dead.delete(2)
  env.advance(1000)
  assert.deepEqual(changes, [
    ['node-2', 'node-4'],
    ['node-3', 'node-4'],
  ])
})

test('every probe is closed, and no peer is skipped when they take turns', () => {
  const env = new SimulatedEnv()
  const [asked, open] = [new Set<number>(), new Set<number>()]
  const probe: Probe = (index) => {
    for (const set of [asked, open]) set.add(index)
    return { state: () => 'responded', close: () => open.delete(index) }
  }
  const probes = new PeerProbes(env, probe, () => undefined)
  probes.update(tablesOf(151))
  env.advance(1000)
  probes.close()
  assert.deepEqual([asked.size, open.size, env.nextDueMs()], [150, 0, undefined])
})

test("a probe connects to the peer's port 9, and a reset counts as a response", (t) => {
  t.mock.method(libc, 'inNamespace', (_: unknown, work: () => unknown) => work())
  const { EINPROGRESS, EALREADY, ECONNREFUSED, EHOSTUNREACH } = constants.errno
  for (const [outcome, expected] of [
    [0, 'responded'],
    [ECONNREFUSED, 'responded'],
    [EHOSTUNREACH, 'failed'],
  ] as const) {
    const results = [-EINPROGRESS, -EALREADY, outcome]
    const opened: number[] = []
    const socket = () => {
      opened.push(openSync('/dev/null', 'r'))
      return opened[0] ?? -1
    }
    const connect = (_: unknown, address: unknown) => {
      assert.deepEqual(address, Buffer.from('02000009f000012c'.padEnd(56, '0'), 'hex'))
      const result = results.shift() ?? assert.fail('too many calls')
      if (result > 0) throw new SystemCallError('connect', result)
      return result
    }
    t.mock.method(libc, 'socket', socket)
    t.mock.method(libc, 'connect', connect)
    const probe = probePeer(300)
    assert.deepEqual(
      [probe.state(), probe.state(), probe.state(), opened.length],
      ['pending', expected, expected, 1],
    )
    probe.close()
    assert.throws(() => fstatSync(opened[0] ?? 0), /EBADF/)
  }
})

test('a probe that gets no socket fails, but other errors are thrown', (t) => {
  t.mock.method(libc, 'inNamespace', (_: unknown, work: () => unknown) => work())
  const failingWith = (error: Error) => {
    t.mock.method(libc, 'socket', () => assert.fail(error))
    return probePeer(2)
  }
  const probe = failingWith(new SystemCallError('socket', constants.errno.EMFILE))
  assert.equal(probe.state(), 'failed')
  probe.close()
  assert.throws(() => failingWith(new TypeError('a bug')), /a bug/)
})

test('the log names each peer when it becomes silent, but not when it recovers', (t) => {
  const warn = t.mock.method(silentLog, 'warn')
  const { env, dead, probes } = start(t)
  probes.update(tablesOf(3))
  for (const change of [() => dead.add(2), () => dead.add(3), () => dead.clear()]) {
    change()
    env.advance(5000)
  }
  assert.deepEqual(
    warn.mock.calls.map((call) => call.arguments[0]),
    [{ nodes: ['node-2'] }, { nodes: ['node-3'] }],
  )
})
