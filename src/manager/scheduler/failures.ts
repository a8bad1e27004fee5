/** Once a service has failed this many times on a node recently, the scheduler uses that node only as a last resort. */
const manyFailures = 5
/** How long a failure is remembered. */
const failureWindowMs = 5 * 60_000

/**
 * Remembers the nodes on which tasks have failed, per service and spec version.
 * Behaviour: moby/swarmkit manager/scheduler/nodeinfo.go.
 */
export class Failures {
  /** Monotonic failure times in ms, oldest first. Keyed by service and spec version, then by node. */
  readonly #times = new Map<string, Map<string, number[]>>()

  record(key: string, nodeId: string, nowMs: number): void {
    let byNode = this.#times.get(key)
    if (byNode === undefined) this.#times.set(key, (byNode = new Map()))
    const times = (byNode.get(nodeId) ?? []).filter((timeMs) => timeMs > nowMs - failureWindowMs)
    byNode.set(nodeId, [...times.slice(-99), nowMs])
  }

  /** Returns the failure counts of nodes with at least `manyFailures` recent failures. Drops expired entries. */
  of(key: string, nowMs: number): ReadonlyMap<string, number> {
    const byNode = this.#times.get(key)
    const many = new Map<string, number>()
    if (byNode === undefined) return many
    for (const [nodeId, times] of byNode) {
      const recent = times.filter((timeMs) => timeMs > nowMs - failureWindowMs)
      if (recent.length === 0) byNode.delete(nodeId)
      else byNode.set(nodeId, recent)
      if (recent.length >= manyFailures) many.set(nodeId, recent.length)
    }
    if (byNode.size === 0) this.#times.delete(key)
    return many
  }

  forget(serviceId: string): void {
    for (const key of this.#times.keys()) if (key.startsWith(`${serviceId}/`)) this.#times.delete(key)
  }
}
