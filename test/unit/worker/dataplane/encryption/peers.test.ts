import assert from 'node:assert/strict'
import { test } from 'node:test'
import { listPeers } from '../../../../../src/worker/dataplane/encryption/peers.js'
import type { DataPathNode } from '../../../../../src/model/networks/data-path.js'
import { endpoint, networkTable, networkTables } from '../../../../lib/fakes/network-tables.js'

const node = (index: number, rest: Partial<DataPathNode> = {}): DataPathNode => ({
  id: `node-${index}`,
  index,
  addr: `10.77.0.${index}`,
  publicKey: `a${index}=`,
  ...rest,
})

test('peers are the non-simulated nodes that share an encrypted network with this one, each at its own tunnel address', () => {
  const at = (index: number) => endpoint(`t${index}`, [`10.0.1.${index}`], { nodeId: `node-${index}` })
  const tables = {
    ...networkTables([
      networkTable({ id: 'safe', encrypted: true }, [at(1), at(2), at(4), at(5), at(9), at(300)]),
      networkTable({ id: 'open' }, [at(3)]),
    ]),
    nodes: new Map(
      [
        node(1),
        node(2),
        node(3),
        node(300, { addr: 'fd77::3' }),
        node(4, { simulated: true }),
        { id: 'node-5', index: 5, addr: '10.77.0.5' },
      ].map((node) => [node.id, node]),
    ),
  }
  assert.deepEqual(listPeers(tables), [
    { publicKey: 'a2=', endpoint: '10.77.0.2:51820', allowedIps: '243.0.0.2/32' },
    { publicKey: 'a300=', endpoint: '[fd77::3]:51820', allowedIps: '243.0.1.44/32' },
  ])
})

test('in an encrypted swarm, all nodes are peers, and those behind the same NAT meet at their own addresses', () => {
  const behind = (index: number, addr: string) => node(index, { addr, localAddr: `192.168.0.${index}` })
  const nodes = [behind(1, '203.0.113.1'), behind(2, '203.0.113.1'), behind(3, '203.0.113.3')]
  const tables = { ...networkTables([]), nodes: new Map(nodes.map((one) => [one.id, one])) }
  assert.deepEqual(listPeers(tables), [])
  assert.deepEqual(
    listPeers({ ...tables, encryption: 'on' }).map(({ endpoint }) => endpoint),
    ['192.168.0.2:51820', '203.0.113.3:51820'],
  )
})
