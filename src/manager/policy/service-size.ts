// Measures a service against the limits on replicas. The API refuses a larger one. An older skepd may have stored one,
// which then keeps its replicas and gets no more.
import { memoize } from '../../env/memoize.js'
import { formatLimit, limits, type InputLimit } from '../../model/limits.js'
import { isGlobal } from '../../model/services/service-mode.js'
import type { ServiceSpec } from '../../model/spec/index.js'
import { formatBytes } from '../../model/text/units.js'

/** The limits for the whole swarm spare this many replicas of each service, so one huge service cannot block others. */
export const sparedReplicas = 10

/** Returns how many slots a spec asks for. A global service counts as none, because the nodes bound its slots. */
export function countSlots(spec: ServiceSpec): number {
  const job = spec.Mode?.ReplicatedJob
  if (job !== undefined) return job.TotalCompletions ?? job.MaxConcurrent ?? 1
  return isGlobal(spec) ? 0 : (spec.Mode?.Replicated?.Replicas ?? 1)
}

/** Returns the length of a spec's JSON. */
export const measureSpec = memoize((spec: ServiceSpec): number => JSON.stringify(spec).length)

/** Says which limit of a single service the spec exceeds, and what to do. Returns undefined if it exceeds none. */
export function describeOversize(spec: ServiceSpec): string | undefined {
  const slots = countSlots(spec)
  const limit: InputLimit = spec.Mode?.ReplicatedJob === undefined ? limits.replicas : limits.jobTasks
  if (slots > limit.max)
    return `it asks for ${slots} ${limit.unit}, and the limit is ${formatLimit(limit)}: lower the number`
  if (slots <= sparedReplicas) return undefined
  const bytes = measureSpec(spec)
  if (slots * bytes <= limits.replicatedBytes.max) return undefined
  return `its ${slots} tasks would each carry a spec of ${formatBytes(bytes)}, and the limit for all of them is ${formatLimit(limits.replicatedBytes)}: lower the number, or move large values into a config`
}
