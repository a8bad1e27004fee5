import assert from 'node:assert/strict'
import { test } from 'node:test'
import { maxClientRoutes, type NetworkTables } from '../../../../src/model/networks/data-path.js'
import { findHolders, type OwnRoute } from '../../../../src/worker/dataplane/plan/container-setup.js'
import { describeSetups } from '../../../../src/worker/dataplane/plan/network-conditions.js'
import { cleanRoutes, listRouterClients } from '../../../../src/worker/dataplane/plan/routers.js'
import { dualStackNetwork as network } from '../../../lib/fakes/network-tables.js'

const [address, near, far] = ['10.0.2.11', '10.0.2.12', '10.0.2.14']
const client = {
  id: 'e',
  networkId: network.id,
  sandbox: 's',
  device: 'sko1',
  mac: 'm',
  addresses: [address],
}
const task = (nodeId: string, id: string) =>
  [id, { id, nodeId, addresses: [id], names: [], serving: true }] as const
const endpoints = new Map([task('here', address), task('here', near), task('there', far)])
const tables: NetworkTables = {
  nodeId: 'here',
  port: 4789,
  nodes: new Map(),
  networks: new Map([[network.id, { network, endpoints, services: new Map() }]]),
}
const toSetups = (routes: readonly OwnRoute[]) => new Map([[client.id, { addresses: new Map(), routes }]])
const report = (...routes: readonly OwnRoute[]) =>
  listRouterClients([client], tables, toSetups(routes)).reported

test('a node reports only the routes through other nodes, and the exceptions from them', () => {
  assert.deepEqual(report({ destination: '0.0.0.0/0', peer: near }), [])
  const [{ routes } = assert.fail()] = report(
    { destination: '10.0.2.0/25' },
    { destination: '10.8.0.0/24' },
    { destination: '192.168.0.0/16', peer: near },
    { destination: '10.0.0.0/8', peer: far },
    { destination: '0.0.0.0/0' },
  )
  assert.deepEqual(routes, [{ destination: '10.8.0.0/24' }, { destination: '10.0.0.0/8', router: far }])
})

test('routes that do not fit into the report are a fault', () => {
  const routes = Array.from({ length: maxClientRoutes + 1 }, (_, at) => ({
    destination: `20.0.${at}.0/24`,
    peer: far,
  }))
  assert.deepEqual(report(...routes), [])
  const networks = new Map([[network.id, network]])
  const [condition] = describeSetups({ tables, networks }, [client], toSetups(routes))
  assert.match(condition?.text ?? '', /cannot use its router on another node/)
})

test("another node's invalid subnet reaches no rule", () => {
  const routes = ['10.8.0.7/24', '10.8.0.0/99', '........./'].map((destination) => ({ destination }))
  assert.deepEqual(cleanRoutes({ networkId: network.id, address, routes }), [{ destination: '10.8.0.0/24' }])
})

test('a container gets only a free address by adding it', () => {
  const added = [near, far, '10.0.2.1', '10.0.2.200'].map((text) => [text, 1] as const)
  const setups = new Map([[client.id, { addresses: new Map(added), routes: [] }]])
  const holders = findHolders({ network, endpoints, services: new Map() }, [client], setups)
  assert.deepEqual([...holders.keys()], ['10.0.2.200'])
})
