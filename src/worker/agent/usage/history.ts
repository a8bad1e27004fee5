import {
  sumOfSeries,
  usageSteps,
  type UsageReport,
  type UsageSeries,
} from '../../../wire/transfer/usage-call.js'

export type Use = UsageReport['node']

/** Beyond this number, the services that left the node first lose their history. */
export const maxFormerServices = 500

/**
 * The last hour of a node, and of each service that ran on it. It keeps services and not tasks, so that tasks that crash
 * all the time need no more memory.
 */
export class UsageHistory {
  readonly #node = emptySeries()
  /** The service that left the node first comes first. */
  readonly #services = new Map<string, UsageSeries>()

  /** Appends a step, and drops the values that are older than an hour. @param running the tasks of each service. */
  add(node: Use, running: ReadonlyMap<string, readonly Use[]>): void {
    append(this.#node, [node])
    for (const id of running.keys()) {
      const series = this.#services.get(id) ?? emptySeries()
      this.#services.delete(id)
      this.#services.set(id, series)
    }
    for (const [id, series] of this.#services) {
      append(series, running.get(id) ?? [])
      const isFull = this.#services.size > running.size + maxFormerServices
      if (isFull || series.memoryBytes.every((bytes) => bytes === 0)) this.#services.delete(id)
    }
  }

  /** Returns the sum of the services' histories. Without `serviceIds`, returns the node's history. */
  read(serviceIds?: readonly string[]): UsageSeries {
    return sumOfSeries(serviceIds?.flatMap((id) => this.#services.get(id) ?? []) ?? [this.#node])
  }
}

const emptySeries = (): UsageSeries => ({ nanoCpus: [], memoryBytes: [] })

function append(series: UsageSeries, parts: readonly Use[]): void {
  for (const key of ['nanoCpus', 'memoryBytes'] as const) {
    series[key].push(parts.reduce((sum, part) => sum + (part[key] ?? 0), 0))
    if (series[key].length > usageSteps) series[key].shift()
  }
}
