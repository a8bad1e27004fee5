import { asError } from '../../../src/env/as-error.js'
import type { DataPath } from '../../../src/worker/dataplane/interface.js'
import type { GatewaySettings } from '../../../src/worker/dataplane/gateway.js'
import type { LocalEndpoint } from '../../../src/worker/dataplane/local-endpoint.js'
import type { Env } from '../../../src/env/env.js'
import { systemEnv } from '../../../src/env/system.js'
import { silentLog } from '../../../src/env/log.js'
import type { DataPathNetwork, NetworkTables } from '../../../src/model/networks/data-path.js'
import { openDataPath } from '../../../src/worker/dataplane/node-network.js'
import { serveCalls } from '../hosts/call-process.js'

/** The data path of one host, for `CallProcess`. Its only argument is the directory of its state. */

const system = systemEnv(silentLog)
/** By default, timers never fire, because the periodic kernel comparison would repair damage before the test sees it. */
let hasTimers = false
const env: Env = { ...system, after: (...args) => (hasTimers ? system.after(...args) : () => undefined) }

let opened: DataPath | undefined

function dataplane(): DataPath {
  if (opened === undefined) throw new Error('the data path is not open')
  return opened
}

const calls = {
  /** Opens the data path. Returns the reason if this host cannot run overlay networks. */
  async open(withTimers = false): Promise<string | undefined> {
    hasTimers = withTimers
    try {
      opened = await openDataPath({ env, stateDir: process.argv[2] ?? '', addr: '' })
      return undefined
    } catch (error) {
      return asError(error).message
    }
  },
  description: () => dataplane().description,
  setTables: (tables: NetworkTables) => dataplane().setTables(tables),
  setSilentPeers: (ids: ReadonlySet<string>) => dataplane().setSilentPeers(ids),
  openNetwork: (network: DataPathNetwork) => dataplane().openNetwork(network),
  openGateway: (settings: GatewaySettings) => dataplane().openGateway(settings),
  closeNetwork: (id: string) => dataplane().closeNetwork(id),
  attach: (endpoint: LocalEndpoint, wantsDefaultRoute = false) =>
    dataplane().attach(endpoint, wantsDefaultRoute),
  conditions: () => dataplane().conditions,
  detach: (id: string) => dataplane().detach(id),
  reconcile: () => dataplane().reconcile(),
  endpoints: () => dataplane().endpoints(),
  diff: (id?: string) => dataplane().diff(id),
  close: () => dataplane().close(),
  remove: () => dataplane().remove(),
}

export type DataPathCalls = typeof calls

serveCalls(calls)
