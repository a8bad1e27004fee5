import type { Env } from '../../env/env.js'
import { inSlices } from '../../env/turns.js'
import { findBursts } from './bursts.js'
import {
  maxBursts,
  usageStepMs,
  type Burst,
  type HistoryRequest,
  type Metric,
  type NodeHistory,
  type Start,
} from './calls.js'
import { wholeNode, type SampleHistory } from './history.js'

type Steps = readonly (number | null)[]

/** Adds `part` to `total`, step by step. A step stays null only if it is null in both. */
export const addSteps = (total: Steps, part: Steps): Steps =>
  total.map((sum, at) => {
    const value = part[at] ?? null
    return value === null ? sum : value + (sum ?? 0)
  })

const findPeak = (steps: Steps) => Math.max(0, ...steps.map(Number))
const addUp = (steps: Steps) => steps.reduce<number>((sum, value) => sum + (value ?? 0), 0)

/** Answers a manager's request from a node's history. */
export async function readHistory(
  env: Env,
  history: SampleHistory,
  starts: readonly Start[],
  { nowMs, serviceIds, isWholeNode, ...request }: HistoryRequest,
): Promise<NodeHistory> {
  // Rounding keeps the duration of the call from moving values into another step.
  const roundLead = (stepMs: number) => Math.round((env.nowMs() - nowMs) / stepMs) * stepMs
  const range = { ...request.range, startMs: request.range.startMs + roundLead(request.range.stepMs) }
  const leadMs = roundLead(usageStepMs)

  // The node has no requests of its own, so this is zero wherever it took a sample.
  const zeros = history.read(wholeNode, 'requests', range)
  const series: Record<Metric, Steps> = {
    nanoCpus: zeros,
    memoryBytes: zeros,
    diskBytes: [],
    requests: zeros,
    errors: zeros,
  }
  const services: NodeHistory['services'][number][] = []
  const bursts: Burst[] = []
  await inSlices(env, serviceIds, (id) => {
    if (!history.has(id)) return
    const add = (metric: Metric) => {
      const steps = history.read(id, metric, range)
      series[metric] = addSteps(series[metric], steps)
      return steps
    }
    const used = {
      peakNanoCpus: findPeak(add('nanoCpus')),
      peakMemoryBytes: findPeak(add('memoryBytes')),
      requests: addUp(add('requests')),
      errors: addUp(add('errors')),
    }
    if (Object.values(used).some((amount) => amount > 0)) services.push({ id, ...used })
    if (used.errors > 0) bursts.push(...findBursts(history, id, range))
  })
  if (isWholeNode) {
    for (const metric of ['nanoCpus', 'memoryBytes', 'diskBytes'] as const)
      series[metric] = history.read(wholeNode, metric, range)
  }
  const largestBursts = bursts.sort((a, b) => b.errors - a.errors).slice(0, maxBursts)
  return {
    series,
    services,
    starts: starts.map((start) => ({ ...start, atMs: start.atMs - leadMs })),
    bursts: largestBursts.map((burst) => ({
      ...burst,
      startMs: burst.startMs - leadMs,
      endMs: burst.endMs - leadMs,
    })),
  }
}
