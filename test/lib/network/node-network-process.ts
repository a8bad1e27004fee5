import type { LocalEndpoint } from '../../../src/worker/dataplane/local-endpoint.js'
import { NodeNetwork } from '../../../src/worker/dataplane/node-network.js'
import { silentLog } from '../../../src/env/log.js'
import { systemEnv } from '../../../src/env/system.js'
import type { DataPathNetwork, NetworkTables } from '../../../src/model/networks/data-path.js'
import { serveCalls } from '../hosts/call-process.js'

/**
 * The network of one host as its daemon runs it, for `CallProcess`. Its only argument is the directory of its state.
 */

const opened = NodeNetwork.open(systemEnv(silentLog), process.argv[2] ?? '')

async function dataPath() {
  const network = await opened
  if (network.dataPath === undefined) throw new Error(network.description.problem)
  return network.dataPath
}

const calls = {
  remove: async () => (await opened).remove(),
  setTables: async (tables: NetworkTables) => (await opened).setTables(tables),
  openNetwork: async (network: DataPathNetwork) => (await dataPath()).openNetwork(network),
  attach: async (endpoint: LocalEndpoint) => (await dataPath()).attach(endpoint),
}

export type NodeNetworkCalls = typeof calls

serveCalls(calls)
