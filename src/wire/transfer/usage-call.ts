import { Type, type Static } from 'typebox'
import { defineCall } from './calls.js'

/** A node's history has one value for each step, and covers an hour. */
export const usageStepMs = 15_000
export const usageSteps = 240

/** The maximum keeps the sums of many values within 64 bits. */
const Amount = Type.Integer({ minimum: 0, maximum: 2 ** 50 })
const Bytes = Type.Integer({ minimum: 0, maximum: Number.MAX_SAFE_INTEGER })
const Series = Type.Array(Amount, { maxItems: usageSteps })
/** `nanoCpus` is absent until there are two readings. */
const use = { nanoCpus: Type.Optional(Amount), memoryBytes: Amount }

const UsageReportSchema = Type.Object({
  node: Type.Object(use),
  tasks: Type.Array(Type.Object({ id: Type.String(), ...use })),
  disk: Type.Optional(Type.Object({ freeBytes: Bytes, totalBytes: Bytes })),
  /** The last value is the newest. There are no times, so the nodes' clocks do not have to agree. */
  history: Type.Object({ nanoCpus: Series, memoryBytes: Series }),
})
export type UsageReport = Static<typeof UsageReportSchema>
export type UsageSeries = UsageReport['history']

/** Asks a node what it uses. The history is the sum of the services with the given IDs, or else that of the node. */
export const usageCall = defineCall(
  'read-usage',
  Type.Object({ serviceIds: Type.Optional(Type.Array(Type.String())) }),
  UsageReportSchema,
)

/** Adds series that may differ in length, but all end now. */
export function sumOfSeries(parts: readonly UsageSeries[]): UsageSeries {
  const sum = (key: keyof UsageSeries) => {
    const length = Math.max(0, ...parts.map((part) => part[key].length))
    return Array.from({ length }, (_, step) =>
      parts.reduce((total, part) => total + (part[key].at(step - length) ?? 0), 0),
    )
  }
  return { nanoCpus: sum('nanoCpus'), memoryBytes: sum('memoryBytes') }
}
