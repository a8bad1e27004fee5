import { Type } from 'typebox'
import { Shape } from '../../../model/validation/shape.js'
import type { Spec } from '../../../model/spec/index.js'
import { sumOfSeries, usageSteps, UsageReportSchema, type UsageReport, type UsageSeries } from '../calls.js'

export type Use = UsageReport['node']

const { history: SeriesSchema, diskHistory } = UsageReportSchema.properties
const SavedUsageSchema = Type.Object({
  /** Unix ms. */
  savedAtMs: Type.Number(),
  node: SeriesSchema,
  services: Type.Array(Type.Object({ id: Type.String(), series: SeriesSchema })),
  diskHistory,
})
/** The history that skepd saves to disk when it stops, and continues after its next start. */
export type SavedUsage = Spec<typeof SavedUsageSchema>
export const savedUsageShape = new Shape(SavedUsageSchema)

/** Limits how many services that no longer run on this node keep their usage history. The oldest are dropped first. */
export const maxFormerServices = 500

/**
 * The last hour of CPU and memory usage, for the node and for each service that ran on it. It is kept per service
 * instead of per task, so that crash-looping tasks need no extra memory.
 */
export class UsageHistory {
  #node = emptySeries()
  /** Usage by service ID, ordered by when each service last ran on this node, oldest first. */
  readonly #services = new Map<string, GrowingSeries>()

  /**
   * Appends one data point to each series, and drops those that are older than an hour.
   * @param running the usage of each running task, by service ID.
   */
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

  get saved(): Pick<SavedUsage, 'node' | 'services'> {
    return { node: this.#node, services: Array.from(this.#services, ([id, series]) => ({ id, series })) }
  }

  /** Continues a saved history. The steps that nobody has measured since then count as zero. */
  restore({ node, services }: SavedUsage, missedSteps: number): void {
    const continued = ({ nanoCpus, memoryBytes }: UsageSeries) => {
      const series = { nanoCpus: [...nanoCpus], memoryBytes: [...memoryBytes] }
      for (let step = 0; step < missedSteps; step++) append(series, [])
      return series
    }
    this.#node = continued(node)
    for (const { id, series } of services) this.#services.set(id, continued(series))
  }

  /** Returns the sum of the services' histories. Without `serviceIds`, returns the node's history. */
  read(serviceIds?: readonly string[]): UsageSeries {
    return sumOfSeries(serviceIds?.flatMap((id) => this.#services.get(id) ?? []) ?? [this.#node])
  }
}

type GrowingSeries = Record<keyof UsageSeries, number[]>

const emptySeries = (): GrowingSeries => ({ nanoCpus: [], memoryBytes: [] })

function append(series: GrowingSeries, parts: readonly Use[]): void {
  for (const key of ['nanoCpus', 'memoryBytes'] as const) {
    series[key].push(parts.reduce((sum, part) => sum + (part[key] ?? 0), 0))
    if (series[key].length > usageSteps) series[key].shift()
  }
}
