import { isDeepStrictEqual } from 'node:util'
import { addTo } from '../../../env/maps.js'
import type { DataPathEndpoint, DataPathNetwork, DataPathService } from '../../../model/networks/data-path.js'
import type { NetworkChange } from '../../../wire/index.js'
import { ChangeLog } from './change-log.js'

/** The endpoints, services and nodes of one overlay network, with a log of recent changes for incremental updates. */
export class TrackedTable {
  readonly network: DataPathNetwork
  readonly #endpoints = new Map<string, DataPathEndpoint>()
  readonly #services = new Map<string, DataPathService>()
  /** Number of endpoints in this network, by node ID. */
  readonly #members = new Map<string, number>()
  readonly #rowLog: ChangeLog
  readonly #memberLog: ChangeLog
  /** Caches the last result of `changeSince`, because many nodes request the changes since the same revision. */
  #cached: { readonly since: number; readonly change: NetworkChange } | undefined

  constructor(network: DataPathNetwork, revision: number) {
    this.network = network
    this.#rowLog = new ChangeLog(revision)
    this.#memberLog = new ChangeLog(revision)
  }

  get members(): ReadonlyMap<string, number> {
    return this.#members
  }

  get endpoints(): ReadonlyMap<string, DataPathEndpoint> {
    return this.#endpoints
  }

  get hasServices(): boolean {
    return this.#services.size > 0
  }

  get services(): ReadonlyMap<string, DataPathService> {
    return this.#services
  }

  /** Sets an endpoint, or removes it if `endpoint` is undefined. Returns whether anything changed. */
  setEndpoint(revision: number, id: string, endpoint: DataPathEndpoint | undefined): boolean {
    const before = this.#endpoints.get(id)
    if (isDeepStrictEqual(before, endpoint)) return false
    if (endpoint === undefined) this.#endpoints.delete(id)
    else this.#endpoints.set(id, endpoint)
    this.#note(revision, id)
    if (before?.nodeId === endpoint?.nodeId) return true
    if (endpoint !== undefined) this.#count(revision, endpoint.nodeId, 1)
    if (before !== undefined) this.#count(revision, before.nodeId, -1)
    return true
  }

  /** Sets a service, or removes it if `service` is undefined. Returns whether anything changed. */
  setService(revision: number, id: string, service: DataPathService | undefined): boolean {
    if (isDeepStrictEqual(this.#services.get(id), service)) return false
    if (service === undefined) this.#services.delete(id)
    else this.#services.set(id, service)
    this.#note(revision, id)
    return true
  }

  /** Records that a node in this network has changed, for example its address. */
  noteMember(revision: number, nodeId: string): void {
    this.#memberLog.note(revision, nodeId)
  }

  /**
   * Returns the nodes that joined, left or changed after `revision`, or undefined if the change log does not go back
   * that far.
   */
  membersSince(revision: number): ReadonlySet<string> | undefined {
    return this.#memberLog.since(revision)
  }

  whole(): NetworkChange {
    const { network } = this
    return {
      id: network.id,
      network,
      endpoints: [...this.#endpoints.values()],
      services: [...this.#services.values()],
      removed: [],
    }
  }

  /** Returns this network's changes since `revision`, or its full state if the change log does not go back that far. */
  changeSince(revision: number): NetworkChange | undefined {
    if (this.#cached?.since === revision) return this.#cached.change
    const ids = this.#rowLog.since(revision)
    if (ids === undefined) return this.whole()
    if (ids.size === 0) return undefined
    const endpoints = [...ids].flatMap((id) => this.#endpoints.get(id) ?? [])
    const services = [...ids].flatMap((id) => this.#services.get(id) ?? [])
    const removed = [...ids].filter((id) => !this.#endpoints.has(id) && !this.#services.has(id))
    const change = { id: this.network.id, endpoints, services, removed }
    this.#cached = { since: revision, change }
    return change
  }

  #note(revision: number, id: string): void {
    this.#rowLog.note(revision, id)
    this.#cached = undefined
  }

  #count(revision: number, nodeId: string, amount: 1 | -1): void {
    const count = addTo(this.#members, nodeId, amount)
    if (count === 0 || count === amount) this.noteMember(revision, nodeId)
  }
}
