import type { DataPathDescription, DataPathNetwork } from '../../model/data-path.js'
import { wrongState, type SwarmError } from '../../model/errors.js'
import { gatewayNetworkName, type Gateway } from './gateway.js'
import type { DataPath, Drift } from './interface.js'
import type { LocalEndpoint } from './local-endpoint.js'

/** A stand-in for hosts that cannot carry traffic between nodes. Networks on such a host stay local to it. */
export class NoDataPath implements DataPath {
  readonly description: DataPathDescription
  readonly harms = []
  readonly publishedPorts = []
  readonly failures = []
  readonly repaired = 0
  readonly gateway = undefined
  readonly #problem: string

  constructor(addr: string, problem: string, cause?: DataPathDescription['cause']) {
    this.description = { addr, problem, ...(cause && { cause }) }
    this.#problem = problem
  }

  async announce(): Promise<void> {}
  withdraw(): void {}
  async setTables(): Promise<void> {}
  async setSilentPeers(): Promise<void> {}

  mtu({ mtu = 1500 }: DataPathNetwork): number {
    return mtu
  }

  openNetwork({ name }: DataPathNetwork): Promise<void> {
    return Promise.reject(this.#error(`network ${name}`))
  }

  openGateway(): Promise<Gateway> {
    return Promise.reject(this.#error(`network ${gatewayNetworkName}`))
  }

  async setGateway(): Promise<void> {}
  async closeGateway(): Promise<undefined> {}
  async closeNetwork(): Promise<void> {}

  attach({ device }: LocalEndpoint): Promise<void> {
    return Promise.reject(this.#error(`interface ${device}`))
  }

  async detach(): Promise<void> {}

  endpoints(): readonly LocalEndpoint[] {
    return []
  }

  servesSite(): boolean {
    return false
  }

  isLost(): boolean {
    return false
  }

  networks(): readonly DataPathNetwork[] {
    return []
  }

  async reconcile(): Promise<readonly Drift[]> {
    return []
  }

  async diff(): Promise<readonly Drift[]> {
    return []
  }

  async close(): Promise<void> {}
  async remove(): Promise<void> {}

  #error(what: string): SwarmError {
    return wrongState(`${what}: ${this.#problem}`)
  }
}
