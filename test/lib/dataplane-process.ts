import type { DataPath } from '../../src/worker/dataplane/interface.js'
import type { LocalEndpoint } from '../../src/worker/dataplane/local-endpoint.js'
import { openDataPath } from '../../src/worker/dataplane/open.js'
import type { Env } from '../../src/env/env.js'
import { systemEnv } from '../../src/env/system.js'
import type { Logger } from '../../src/env/log.js'
import type { DataPathNetwork, NetworkTables } from '../../src/model/data-path.js'
import { serveCalls } from './call-process.js'

/** The data path of one host, for `CallProcess`. Its only argument is the folder of its state. */

const write = (fields: object, message: string) => {
  if (process.env['SKEP_TEST_LOG'] !== undefined)
    process.stderr.write(`${message} ${JSON.stringify(fields)}\n`)
}
const log: Logger = { debug: write, info: write, warn: write, error: write, child: () => log }

const system = systemEnv(log)
let clockAheadMs = 0
/** The kernel is compared only when the test says so: else the timer would find the damage first. */
const env: Env = { ...system, nowMs: () => system.nowMs() + clockAheadMs, after: () => () => undefined }

let opened: DataPath | undefined

function dataplane(): DataPath {
  if (opened === undefined) throw new Error('the data path is not open')
  return opened
}

const calls = {
  /** @returns why this host cannot carry networks. */
  async open(): Promise<string | undefined> {
    opened = await openDataPath({ env, stateDir: process.argv[2] ?? '', addr: '' })
    return opened.description.problem
  },
  description: () => dataplane().description,
  /** Wall clock only. */
  now: () => env.nowMs(),
  advanceClock(ms: number): void {
    clockAheadMs += ms
  },
  setTables: (tables: NetworkTables) => dataplane().setTables(tables),
  setSilentPeers: (ids: ReadonlySet<string>) => dataplane().setSilentPeers(ids),
  openNetwork: (network: DataPathNetwork) => dataplane().openNetwork(network),
  closeNetwork: (id: string) => dataplane().closeNetwork(id),
  attach: (endpoint: LocalEndpoint) => dataplane().attach(endpoint),
  detach: (id: string) => dataplane().detach(id),
  reconcile: () => dataplane().reconcile(),
  endpoints: () => dataplane().endpoints(),
  diff: (id?: string) => dataplane().diff(id),
  close: () => dataplane().close(),
  remove: () => dataplane().remove(),
}

export type DataPathCalls = typeof calls

serveCalls(calls)
