// Finds the times in which a site's visitors got many errors. Each proxy's node finds its own, and a manager joins them.

import { groupBy } from '../../env/group-by.js'
import type { Burst } from './calls.js'
import { findTier, type Range, type SampleHistory } from './history.js'

/** A step belongs to a burst if at least this share of its requests has failed. */
const minErrorShare = 0.05
/** A burst continues through a pause of this length, because a quiet site has steps without any request. */
const maxPauseMs = 300_000
/** A burst with fewer errors on all nodes together gets no mark. */
export const minBurstErrors = 10

/** Finds a site's bursts in a range. It reads the stored steps, which can be shorter than those of the graph. */
export function findBursts(history: SampleHistory, serviceId: string, range: Range): readonly Burst[] {
  const { stepMs } = findTier(range.stepMs)
  const stored = { startMs: range.startMs, stepMs, steps: Math.ceil((range.steps * range.stepMs) / stepMs) }
  const allRequests = history.read(serviceId, 'requests', stored)
  const bursts: Burst[] = []
  for (const [step, errors] of history.read(serviceId, 'errors', stored).entries()) {
    const requests = allRequests[step] ?? 0
    if (!errors || errors < minErrorShare * requests) continue
    const startMs = range.startMs + step * stepMs
    bursts.push({ serviceId, startMs, endMs: startMs + stepMs, requests, errors })
  }
  return mergeBursts(bursts)
}

/** Joins the bursts of each site that overlap or follow each other closely. */
export function mergeBursts(bursts: readonly Burst[]): readonly Burst[] {
  const merged: Burst[] = []
  const oldestFirst = bursts.toSorted((a, b) => a.startMs - b.startMs)
  for (const burst of [...groupBy(oldestFirst, ({ serviceId }) => serviceId).values()].flat()) {
    const last = merged.at(-1)
    if (last?.serviceId !== burst.serviceId || burst.startMs > last.endMs + maxPauseMs) {
      merged.push(burst)
      continue
    }
    merged[merged.length - 1] = {
      ...last,
      endMs: Math.max(last.endMs, burst.endMs),
      requests: last.requests + burst.requests,
      errors: last.errors + burst.errors,
    }
  }
  return merged
}
