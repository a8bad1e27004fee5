import { Type } from 'typebox'
import { addSeries } from '../series.js'
import type { Spec } from '../../model/spec/index.js'
import { defineNodeCall, kilobytes, megabytes } from '../../wire/rpc/index.js'

/** The interval between samples in a node's CPU and memory history, which covers one hour. */
export const usageStepMs = 15_000
export const usageSteps = 240
export const stepsPerMinute = 60_000 / usageStepMs

/** A CPU or memory value. The upper limit keeps the sum of many values within 64 bits. */
const Amount = Type.Integer({ minimum: 0, maximum: 2 ** 50 })
const Bytes = Type.Integer({ minimum: 0, maximum: Number.MAX_SAFE_INTEGER })
const Series = Type.Array(Amount, { maxItems: usageSteps })
/** CPU and memory usage. `nanoCpus` is absent until there are two samples from which to compute a rate. */
const use = { nanoCpus: Type.Optional(Amount), memoryBytes: Amount }

export const UsageReportSchema = Type.Object({
  node: Type.Object(use),
  tasks: Type.Array(Type.Object({ id: Type.String(), ...use })),
  disk: Type.Optional(Type.Object({ freeBytes: Bytes, totalBytes: Bytes })),
  /** Samples, oldest first. They have no timestamps, so the nodes' clocks do not have to agree. */
  history: Type.Object({ nanoCpus: Series, memoryBytes: Series }),
  /** The used bytes of `disk`, one sample per minute. */
  diskHistory: Type.Optional(Type.Array(Bytes, { maxItems: usageSteps / stepsPerMinute })),
})
export type UsageReport = Spec<typeof UsageReportSchema>
export type UsageSeries = UsageReport['history']

/**
 * Asks a node for its resource usage. With `serviceIds`, the history is the total of those services; without, it covers
 * the whole node.
 */
export const usageCall = defineNodeCall({
  name: 'read-usage',
  request: Type.Object({ serviceIds: Type.Optional(Type.Array(Type.String())) }),
  reply: UsageReportSchema,
  limits: { requestBytes: megabytes, replyBytes: 256 * kilobytes, timeoutMs: 5000, perPeer: 4 },
})

/** Sums usage histories sample by sample. */
export function sumOfSeries(parts: readonly UsageSeries[]): UsageSeries {
  const sum = (key: keyof UsageSeries) => addSeries(parts.map((part) => part[key]))
  return { nanoCpus: sum('nanoCpus'), memoryBytes: sum('memoryBytes') }
}
