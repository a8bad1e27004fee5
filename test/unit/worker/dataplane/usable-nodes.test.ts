import assert from 'node:assert/strict'
import { test } from 'node:test'
import { filterUsableNodes } from '../../../../src/worker/dataplane/usable-nodes.js'

test('invalid addresses and duplicate keys of peers are dropped, and the rest is kept', () => {
  const rows = [
    { id: 'thief', index: 2, addr: '10.0.0.2', publicKey: 'own' },
    { id: 'self', index: 1, addr: '127.0.0.1', publicKey: 'own' },
    { id: 'zone', index: 3, addr: 'fe80::1%eth0' },
    { id: 'good', index: 4, addr: 'FD00::4', ipv6: true as const, publicKey: 'a' },
    { id: 'twin', index: 5, addr: '10.0.0.5', publicKey: 'a' },
  ]
  const { nodes, faults } = filterUsableNodes({
    nodeId: 'self',
    nodes: new Map(rows.map((row) => [row.id, row])),
  })
  assert.deepEqual(
    [...nodes.values()],
    [
      { id: 'thief', index: 2, addr: '10.0.0.2' },
      rows[1],
      { id: 'good', index: 4, addr: 'fd00::4', ipv6: true as const, publicKey: 'a' },
      { id: 'twin', index: 5, addr: '10.0.0.5' },
    ],
  )
  assert.deepEqual(
    faults.map((text) => /node (\w+):/.exec(text)?.[1]),
    ['thief', 'zone', 'twin'],
  )
})

test('simulated nodes and nodes without keys are kept as they are, also before this node is listed', () => {
  const rows = [
    { id: 'simulated', index: 2, addr: '', simulated: true as const },
    { id: 'plain', index: 3, addr: '10.0.0.3' },
  ]
  const nodes = new Map(rows.map((row) => [row.id, row]))
  assert.deepEqual(filterUsableNodes({ nodeId: 'self', nodes }), { nodes, faults: [] })
})
