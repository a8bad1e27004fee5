import { applyTablesUpdate } from '../../../src/worker/agent/network-tables.js'
import { NetworkIndex } from '../../../src/manager/dispatcher/networks/network-index.js'
import { NetworkSet } from '../../../src/manager/dispatcher/networks/network-set.js'
import type { NetworkTables } from '../../../src/model/networks/data-path.js'
import type { Store } from '../../../src/store/store.js'

/** Builds the network index from the store's current content. */
export function buildIndex(store: Store): NetworkIndex {
  const index = new NetworkIndex(store.view, store.appliedIndex)
  const { networks, nodes, services, tasks } = store.view
  for (const network of networks.list()) index.setNetwork(network.id, network)
  for (const node of nodes.list()) index.setNode(node.id, node)
  for (const service of services.list()) index.setService(service.id, service)
  for (const task of tasks.list()) index.setTask(task.id, task)
  index.isBuilt = true
  return index
}

export const nothing = (nodeId: string): NetworkTables => ({
  nodeId,
  port: 0,
  nodes: new Map(),
  networks: new Map(),
})

/** Returns a node's tables after it has applied the pending changes of `set`. */
export function after(tables: NetworkTables, set: NetworkSet): NetworkTables {
  const changes = set.takeChanges()
  return changes === undefined
    ? tables
    : applyTablesUpdate(tables, { type: 'network-tables', appliesTo: 0, ...changes })
}

/** Sorts the tables for comparison, because the order of rows does not matter. */
export const sorted = ({ port, nodes, networks }: NetworkTables) => ({
  port,
  nodes: [...nodes.values()].sort((a, b) => (a.id < b.id ? -1 : 1)),
  networks: [...networks.values()]
    .map(({ network, endpoints, services }) => ({
      network,
      endpoints: [...endpoints.values()].sort((a, b) => (a.id < b.id ? -1 : 1)),
      services: [...services.values()].sort((a, b) => (a.id < b.id ? -1 : 1)),
    }))
    .sort((a, b) => (a.network.id < b.network.id ? -1 : 1)),
})

/** Returns the tables that a node receives at the start of a session. */
export const completeTables = (index: NetworkIndex, nodeId: string): NetworkTables =>
  after(nothing(nodeId), new NetworkSet(index, nodeId))
