import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { PeerProbes, type Probe } from '../../../../../src/worker/dataplane/peers/peer-probes.js'
import type { NetworkTables } from '../../../../../src/model/data-path.js'
import { endpoint, networkTable, networkTables } from '../../../../lib/network-tables.js'
import { SimulatedEnv } from '../../../../lib/simulated-env.js'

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

test('a peer that stops responding counts as silent within three seconds, until it responds again', async (t) => {
  const { env, dead, changes, probes } = start(t)
  probes.update(tablesOf(3))
  await env.advanceAsync(5000)
  assert.deepEqual(changes, [])
  dead.add(2)
  await env.advanceAsync(3000)
  assert.deepEqual(changes, [['node-2']])
  dead.clear()
  await env.advanceAsync(1000)
  assert.deepEqual(changes, [['node-2'], []])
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

test('with many peers, each is probed less often', async (t) => {
  const { env, asked, probes } = start(t)
  probes.update(tablesOf(1001))
  await env.advanceAsync(10_000)
  assert.equal(asked.length, 2000)
})
