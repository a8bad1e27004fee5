import type { Env } from '../env/env.js'
import type { TableName, Tables } from '../model/objects.js'

/**
 * "Cluster time": the clock for delays and timeouts that are kept in the store. Wall clocks jump, and differ between
 * managers. This clock runs steadily, even across leader changes, because followers set it from the timestamps in the
 * leader's writes. It starts as Unix time but may drift from it, so users never see it.
 */
export class ClusterClock {
  readonly #env: Env
  /** Cluster time minus the monotonic clock. */
  #aheadMs: number
  /** The latest timestamp seen in any write, both as cluster time and as the wall clock time of the writer. */
  #learned: { readonly atMs: number; readonly wallMs: number } | undefined

  constructor(env: Env) {
    this.#env = env
    this.#aheadMs = env.nowMs() - env.monotonicMs()
  }

  nowMs(): number {
    return Math.floor(this.#env.monotonicMs() + this.#aheadMs)
  }

  /** Advances the clock to the timestamps in an object written by another member, or by this one before a restart. */
  learn(table: TableName, object: Tables[TableName] | undefined): void {
    const atMs = object === undefined ? -Infinity : latestTime(table, object)
    if (object === undefined || atMs <= (this.#learned === undefined ? -Infinity : this.nowMs())) return
    this.#learned = { atMs, wallMs: object.updatedAtMs }
    this.#aheadMs = atMs - this.#env.monotonicMs()
  }

  /**
   * Advances the clock to account for time during which the whole cluster may have been down. Call it when this member
   * becomes leader without having seen another leader since it started. Only the wall clock can measure that downtime,
   * so this is the one case where it is trusted. Cluster time still never moves backwards.
   */
  resume(): void {
    if (this.#learned === undefined) return
    const { atMs, wallMs } = this.#learned
    const missedMs = this.#env.nowMs() - wallMs - (this.nowMs() - atMs)
    this.#aheadMs += Math.max(0, missedMs)
    this.#learned = { atMs, wallMs: Infinity }
  }
}

/** Returns the object's latest timestamp in cluster time, or -Infinity if it has none. */
function latestTime(table: TableName, object: Tables[TableName]): number {
  return Math.max(...listTimes(table, object).map((atMs) => atMs ?? -Infinity))
}

function listTimes(table: TableName, object: Tables[TableName]): readonly (number | undefined)[] {
  switch (table) {
    case 'tasks': {
      const { clusterMs, status, requested } = object as Tables['tasks']
      return [clusterMs, status.applied?.atMs, requested?.moveTo?.sinceMs]
    }
    case 'nodes':
      return [(object as Tables['nodes']).status.sinceMs]
    case 'services': {
      const { rebalanceRequestedMs, probe } = object as Tables['services']
      return [rebalanceRequestedMs, probe?.failingSinceMs]
    }
    default:
      return []
  }
}
