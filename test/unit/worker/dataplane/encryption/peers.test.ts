import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  peerNodes,
  peersOf,
  strayNodes,
  type DeviceState,
} from '../../../../../src/worker/dataplane/encryption/peers.js'
import type { DataPathNode } from '../../../../../src/model/data-path.js'
import { endpoint, networkTable, networkTables } from '../../../../lib/fakes/network-tables.js'

const node = (index: number, rest: Partial<DataPathNode> = {}): DataPathNode => ({
  id: `node-${index}`,
  index,
  addr: `10.77.0.${index}`,
  publicKeys: [`a${index}=`, `b${index}=`],
  ...rest,
})

test('peers are the non-simulated nodes that share an encrypted network with this one', () => {
  const at = (index: number) => endpoint(`t${index}`, [`10.0.1.${index}`], { nodeId: `node-${index}` })
  const tables = {
    ...networkTables([
      networkTable({ id: 'safe', encrypted: true }, [at(1), at(2), at(4), at(5), at(9)]),
      networkTable({ id: 'open' }, [at(3)]),
    ]),
    nodes: new Map(
      [
        node(1),
        node(2),
        node(3),
        node(4, { simulated: true }),
        { id: 'node-5', index: 5, addr: '10.77.0.5' },
      ].map((node) => [node.id, node]),
    ),
  }
  assert.deepEqual(
    peerNodes(tables).map(({ id }) => id),
    ['node-2'],
  )
})

test('a peer may use only its own tunnel address', () => {
  const nodes = [node(2), node(300, { addr: 'fd77::3' })]
  assert.deepEqual(peersOf(nodes, 0), [
    { publicKey: 'a2=', endpoint: '10.77.0.2:51820', allowedIps: '243.0.0.2/32' },
    { publicKey: 'a300=', endpoint: '[fd77::3]:51820', allowedIps: '243.0.1.44/32' },
  ])
  assert.deepEqual(peersOf([node(2)], 1), [
    { publicKey: 'b2=', endpoint: '10.77.0.2:51821', allowedIps: '243.0.0.2/32' },
  ])
})

test('a node that responds only on the other slot is reached through that slot', () => {
  const nowMs = 1_000_000
  const device = (handshakes: Readonly<Record<string, number>>): DeviceState => ({
    privateKey: '',
    port: 0,
    peers: new Map(
      Object.entries(handshakes).map(([key, handshakeMs]) => [
        key,
        { endpoint: '', allowedIps: '', handshakeMs },
      ]),
    ),
  })
  const devices = new Map([
    [
      'skwg0',
      device({ 'a2=': nowMs - 1000, 'a3=': nowMs - 600_000, 'a4=': 0, 'a5=': nowMs, 'a6=': nowMs + 600_000 }),
    ],
    ['skwg1', device({ 'b2=': nowMs - 1000, 'b3=': nowMs - 100_000, 'b4=': 0, 'b6=': nowMs - 1000 })],
  ])
  // The clock was set back after node-6's handshake on the first slot.
  const nodes = [node(2), node(3), node(4), node(5), node(6)]
  const strays = (preferred: 0 | 1) => strayNodes(nodes, preferred, devices, nowMs).map(({ id }) => id)
  assert.deepEqual(strays(0), ['node-3', 'node-6'])
  assert.deepEqual(strays(1), ['node-5'])
})
