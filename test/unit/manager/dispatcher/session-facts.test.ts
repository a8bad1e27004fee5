import assert from 'node:assert/strict'
import { test } from 'node:test'
import { affectsSession, SessionFacts } from '../../../../src/manager/dispatcher/session-facts.js'
import { emptyTables } from '../../../../src/store/schema.js'
import { aNode } from '../../../lib/fakes/builders.js'

function factsOf(nodes: number) {
  const tables = emptyTables()
  for (let at = 0; at < nodes; at++)
    tables.nodes.set(`n${at}`, aNode({ id: `n${at}`, ...(at < 3 && { managerAddr: `10.0.0.${at}:2377` }) }))
  return { tables, facts: new SessionFacts(tables, 'n1') }
}

test('nodes learn of all managers, and that the leader should get the fewest sessions', () => {
  const { tables, facts } = factsOf(4)
  assert.deepEqual(facts.managers, [
    { nodeId: 'n0', addr: '10.0.0.0:2377', weight: 10 },
    { nodeId: 'n1', addr: '10.0.0.1:2377', weight: 1 },
    { nodeId: 'n2', addr: '10.0.0.2:2377', weight: 10 },
  ])
  const before = tables.nodes.get('n2')
  const change = (after = before) => ({
    index: 9,
    changes: [{ table: 'nodes' as const, id: 'n2', before, after }],
  })
  assert.equal(facts.onCommit(change()), false)
  tables.nodes.set('n2', aNode({ id: 'n2' }))
  assert.equal(facts.onCommit(change(tables.nodes.get('n2'))), true)
  assert.deepEqual(
    facts.managers.map(({ nodeId }) => nodeId),
    ['n0', 'n1'],
  )
})

test('nodes spread their reconnects over a longer time in larger clusters, up to a limit', () => {
  const spreadMs = (nodes: number) => factsOf(nodes).facts.message('s', aNode({ id: 'n0' })).reconnectSpreadMs
  assert.equal(spreadMs(1000), 1000)
  assert.equal(spreadMs(2000), 1500)
})

test('with more than 2,000 nodes heartbeats are rarer', () => {
  assert.equal(factsOf(2000).facts.heartbeatPeriodMs, 5000)
  assert.equal(factsOf(4000).facts.heartbeatPeriodMs, 10_000)
})

test('a node is sent changes to its spec, role and certificate, but not to its status', () => {
  const certificate = { role: 'worker', status: 'issued' } as const
  const node = { ...aNode({ id: 'n' }), certificate }
  assert.equal(affectsSession(undefined, node), true)
  assert.equal(affectsSession(node, { ...node, status: { ...node.status, message: 'x' } }), false)
  assert.equal(affectsSession(node, { ...node, certificate: { ...certificate } }), false)
  assert.equal(affectsSession(node, { ...node, certificate: { ...certificate, status: 'rotate' } }), true)
  assert.equal(affectsSession(node, { ...node, role: 'manager' }), true)
  assert.equal(affectsSession(node, { ...node, spec: { ...node.spec } }), true)
  const { facts } = factsOf(1)
  assert.equal(facts.message('s', node).node.certificateStatus, 'issued')
  assert.ok(!('certificateStatus' in facts.message('s', aNode({ id: 'n' })).node))
})
