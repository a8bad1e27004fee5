import assert from 'node:assert/strict'
import { test } from 'node:test'
import { concernsHost } from '../../../../src/worker/dataplane/plan/host-tables.js'
import type {
  DataPathNetwork,
  NetworkTable,
  NetworkTables,
} from '../../../../src/model/networks/data-path.js'
import { dualStackNetwork as overlay } from '../../../lib/fakes/network-tables.js'

const ingress = { ...overlay, id: 'ingress', ingress: true }
const nodes = new Map()

const table = (network: DataPathNetwork, ...nodeIds: readonly string[]): NetworkTable => ({
  network,
  services: new Map(),
  endpoints: new Map(
    nodeIds.map((nodeId, at) => [
      `task${at}`,
      { id: `task${at}`, nodeId, addresses: [], names: [], serving: true },
    ]),
  ),
})

const tables = (...all: readonly NetworkTable[]): NetworkTables => ({
  nodeId: 'a',
  port: 4789,
  nodes,
  networks: new Map(all.map((one) => [one.network.id, one])),
})

const mesh = table(ingress, 'a')
const app = table(overlay, 'a', 'b')
const before = tables(mesh, app)

test('one more task on a known node of an overlay network does not affect the host’s plan', () => {
  assert.equal(concernsHost(before, tables(mesh, table(overlay, 'b', 'a', 'b'))), false)
})

test('published tasks, other nodes and other networks affect the host’s plan', () => {
  assert.ok(concernsHost(undefined, before))
  const changes = [
    tables(table(ingress, 'a', 'a'), app),
    tables(mesh, table(overlay, 'a', 'c')),
    tables(mesh, table({ ...overlay, encrypted: true }, 'a', 'b')),
    tables(mesh, table({ ...overlay, id: 'other' }, 'a', 'b')),
    tables(mesh),
    { ...before, nodes: new Map() },
    { ...before, port: 4790 },
  ]
  assert.deepEqual(
    changes.filter((after) => !concernsHost(before, after)),
    [],
  )
})
