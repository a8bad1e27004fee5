// The statistics of a canary update. A "trial" compares the error rate of the first new tasks (canaries) with that of
// the old tasks that serve beside them (controls), from the proxies' request counts. `canary-loop.ts` feeds it.

import type { CanaryVerdict } from '../../../manager/orchestrator/update/canary.js'
import type { Task } from '../../../model/objects.js'
import { countsSince, noCounts, sumCounts, type Counts, type TrafficReport } from '../calls.js'

/** A canary needs at least `minErrors` errors to fail, and `minRequests` requests to pass. */
const minErrors = 10
const minRequests = 20
/**
 * By how many standard deviations the canary must be worse. It is high, because the test is repeated for every report.
 */
const minDeviations = 4
/** The lower threshold for the single test at the end of a trial, if the old version has errors too. */
const finalDeviations = 2.5
/**
 * How long a trial may go on beyond `update_config.monitor` while the canary's error rate is near the limit or above.
 */
const watchMs = 120_000
/**
 * A request without a response counts as an error only after this time, which is longer than a node needs to notice
 * that another one is down.
 */
const settleMs = 6000
/** How long a verdict may wait beyond the monitor period, for open requests or a lost host. */
const maxWaitMs = 60_000
/** The longest monitor period while a drain waits for the verdict. */
const drainMonitorMs = 10_000
/** A canary may be hanging if it has responded to less than this fraction of its requests. */
const minResponseRate = 1 / 3

type TriedTask = Pick<Task, 'id' | 'nodeId'>

/** The state of an update at one moment. */
export interface TrialFacts {
  /** Monotonic. */
  readonly nowMs: number
  /** The new tasks that serve. */
  readonly canaries: readonly TriedTask[]
  /** The old tasks that serve beside them. */
  readonly controls: readonly TriedTask[]
  /** By task ID. The proxies share out the requests in these proportions. */
  readonly weights: ReadonlyMap<string, number>
  /** Whether the drain of a node waits for this trial, which shortens the trial. */
  readonly delaysDrain: boolean
}

/** The request counts of the canary (`fresh`) and of the old version, over the same period. */
interface Pair {
  readonly fresh: Counts
  readonly old: Counts
}
type Sample = Pair & { readonly atMs: number }

/** The known state of the proxies on one node. */
interface Source {
  /** The last report's counts by task ID. Undefined after a failed call. */
  totals: ReadonlyMap<string, Counts> | undefined
  /** Oldest first. The first entry is the sum of all samples older than `settleMs`. */
  samples: readonly Sample[]
  /**
   * The sample being collected. It ends only when an old task responds, which shows that the canary's errors were not
   * caused by a fault that hit both versions.
   */
  next: Pair
  /** All counts, including those from before the canary's first response. */
  seen: Pair
  /** When this node last lost contact with a canary's node, or with the nodes of all old tasks. */
  silentAtMs: number
}

const noPair: Pair = { fresh: noCounts, old: noCounts }
const noEvidence = { samples: [], next: noPair, seen: noPair }

/** Compares the requests of a new version with those of the old one. It does no I/O. */
export class Trial {
  readonly #limit: number
  readonly #monitorMs: number
  readonly #sources = new Map<string, Source>()
  #canaryIds: readonly string[] = []
  #beganAtMs = 0
  /** When a report was last missing from a node that had reported before. */
  #missedAtMs = -Infinity
  #fault = 'no proxy is running'

  /** @param limit by how much the new version's error rate may exceed the old one's, from 0 to 1. */
  constructor(limit: number, monitorMs: number) {
    this.#limit = limit
    this.#monitorMs = monitorMs
  }

  /** Records a node's report, or the reason why it is missing. */
  record(nodeId: string, report: TrafficReport | string, facts: TrialFacts): void {
    const { nowMs, canaries, controls } = facts
    this.#follow(facts)
    const source = this.#sources.get(nodeId) ?? { ...noEvidence, totals: undefined, silentAtMs: -Infinity }
    const before = source.totals
    if (typeof report === 'string') {
      // The node may be cut off from the others, so neither its latest nor its next counts can be trusted.
      source.totals = undefined
      source.samples = source.samples.slice(0, 1)
      source.next = noPair
      source.seen = sumPairs(source.samples)
      this.#fault = report
      if (this.#sources.has(nodeId)) this.#missedAtMs = nowMs
      return
    }
    this.#sources.set(nodeId, source)
    const totals = (source.totals = new Map(report.tasks.map(({ id, judged }) => [id, judged])))
    const isSilent = (task: TriedTask) => report.silent.includes(task.nodeId ?? '')
    if (canaries.some(isSilent) || (controls.length > 0 && controls.every(isSilent)))
      Object.assign(source, noEvidence, { silentAtMs: nowMs })
    if (before === undefined || nowMs - source.silentAtMs < settleMs) return
    const gain = (tasks: readonly TriedTask[]) =>
      sumCounts(tasks.map(({ id }) => countsSince(before.get(id) ?? noCounts, totals.get(id) ?? noCounts)))
    const old = gain(controls)
    source.seen = sumPairs([source.seen, { fresh: gain(canaries), old }])
    // A canary counts from its second report on, so that both versions have served for the whole sample.
    const known = canaries.filter(({ id }) => before.has(id))
    if (known.length === 0) return
    source.next = sumPairs([source.next, { fresh: gain(known), old }])
    if (countResponses(old) === 0) return
    source.samples = mergeSamples([...source.samples, { ...source.next, atMs: nowMs }], nowMs - settleMs)
    source.next = noPair
  }

  /** @returns undefined while the trial must go on. */
  verdict(facts: TrialFacts): CanaryVerdict | undefined {
    const { nowMs, canaries, controls, delaysDrain } = facts
    this.#follow(facts)
    if (canaries.length === 0) return undefined
    const sources = [...this.#sources.values()]
    const compared = sumPairs(sources.flatMap(({ samples }) => samples))
    // A proxy counts a request only when it ends, and failed requests end sooner. To avoid that bias, estimate the
    // canary's open requests from its weight, and count them as successes.
    const sent = sentToCanaries(compared.old.requests, facts)
    const open = { ...noCounts, requests: Math.max(0, sent - compared.fresh.requests) }
    const isBad = (fresh: Counts) => isWorse(sumCounts([fresh, open]), compared.old, this.#limit)
    if (isBad(compared.fresh) && isBad(sumCounts(sources.flatMap(settledCounts))))
      return { kind: 'failed', reason: formatCounts(compared) }

    const { fresh, old } = sumPairs([compared, ...sources.map(({ next }) => next)])
    const seen = sumPairs(sources.map((source) => source.seen))
    const monitorMs = Math.min(this.#monitorMs, delaysDrain ? drainMonitorMs : Infinity)
    const isLost = sources.some(({ silentAtMs }) => nowMs - silentAtMs < settleMs + monitorMs)
    const hasGap = fresh.requests < minRequests && nowMs - this.#missedAtMs < monitorMs
    const hangs =
      countResponses(seen.fresh) + 1 < minResponseRate * sentToCanaries(countResponses(seen.old), facts)
    const isUnclear = isLost || hasGap || hangs || isBad(compared.fresh)
    // Without an old task, there is no baseline of normal errors, and the update may be a repair.
    const isSuspect = controls.length > 0 ? mayExceed(seen, this.#limit) : errorRate(seen.fresh) > 1 / 2
    const ageMs = nowMs - this.#beganAtMs
    if (ageMs < monitorMs + (isSuspect ? watchMs : isUnclear ? maxWaitMs : 0)) return undefined
    if (isSuspect && isInconclusive(seen, this.#limit))
      return { kind: 'in doubt', reason: formatCounts(seen) }

    const numbers = formatCounts({ fresh, old })
    if (sources.length === 0 || hasGap) return notJudged(this.#fault)
    if (ageMs < this.#monitorMs) return notJudged(`a drain has ended the trial early (${numbers})`)
    if (hangs) return notJudged(`the canary has left most of its requests open (${numbers})`)
    const baseline = old.requests >= minRequests ? old : noCounts
    if (fresh.requests >= minRequests && excess(fresh, baseline) < this.#limit)
      return { kind: 'passed', reason: numbers }
    if (controls.length === 0) return notJudged(`no old task serves the same routes (${numbers})`)
    if (isLost) return notJudged('the proxies have lost contact with a node')
    return notJudged(`too little traffic (${numbers}). A longer update_config.monitor sees more`)
  }

  /**
   * Restarts the trial when the first canary appears, or when a canary disappears, because its host may have caused its
   * last errors.
   */
  #follow({ nowMs, canaries }: TrialFacts): void {
    const ids = canaries.map(({ id }) => id)
    if (this.#canaryIds.length === 0 || this.#canaryIds.some((id) => !ids.includes(id))) {
      this.#beganAtMs = nowMs
      for (const source of this.#sources.values()) Object.assign(source, noEvidence)
    }
    this.#canaryIds = ids
  }
}

const notJudged = (reason: string): CanaryVerdict => ({ kind: 'not judged', reason })
const formatCounts = ({ fresh, old }: Pair) =>
  `${fresh.errors} of ${fresh.requests} requests failed; before, ${old.errors} of ${old.requests}`

const sumPairs = (pairs: readonly Pair[]): Pair => ({
  fresh: sumCounts(pairs.map(({ fresh }) => fresh)),
  old: sumCounts(pairs.map(({ old }) => old)),
})

/** Joins the samples up to a time into one, so that a long trial needs no more memory than a short one. */
function mergeSamples(samples: readonly Sample[], untilMs: number): readonly Sample[] {
  const early = samples.filter(({ atMs }) => atMs <= untilMs)
  return [{ ...sumPairs(early), atMs: untilMs }, ...samples.slice(early.length)]
}

/** Returns the canaries' counts minus recent requests without a response, which a dead host may still explain. */
function settledCounts({ samples }: Source): readonly Counts[] {
  return samples.map(({ fresh: { requests, errors, withoutResponse } }, at) => {
    const open = at > 0 ? withoutResponse : 0
    return { requests: requests - open, errors: errors - open, withoutResponse: withoutResponse - open }
  })
}

/** Returns how many requests the canaries get while the old tasks get `toOld`. */
function sentToCanaries(toOld: number, { canaries, controls, weights }: TrialFacts): number {
  const weigh = (tasks: readonly TriedTask[]) =>
    tasks.reduce((sum, { id }) => sum + (weights.get(id) ?? 0), 0)
  return controls.length > 0 ? (toOld * weigh(canaries)) / weigh(controls) : 0
}

const countResponses = ({ requests, withoutResponse }: Counts) => requests - withoutResponse
const errorRate = ({ requests, errors }: Counts) => errors / (requests || 1)
const excess = (fresh: Counts, old: Counts) => errorRate(fresh) - errorRate(old)

/**
 * Returns the standard deviation of the difference in error rates if both versions were equally good, as in the z-test
 * for two proportions.
 */
function deviation(fresh: Counts, old: Counts): number {
  const pooled = errorRate(sumCounts([fresh, old]))
  return Math.sqrt(pooled * (1 - pooled) * (1 / fresh.requests + 1 / old.requests))
}

/** Whether the canary's excess error rate reaches the limit, and is too large to be chance. */
function isWorse(fresh: Counts, old: Counts, limit: number): boolean {
  if (fresh.errors < minErrors || old.requests === 0) return false
  return excess(fresh, old) >= Math.max(limit, minDeviations * deviation(fresh, old))
}

/** Whether the excess reaches the limit, or may be below it only by luck. The margin shrinks with more requests. */
function mayExceed({ fresh, old }: Pair, limit: number): boolean {
  const margin = Math.min(limit / 2, 2 * Math.sqrt(limit / fresh.requests))
  return excess(fresh, old) > limit - margin
}

/** Whether the excess reaches the limit, and neither one stray error nor the old version's own errors explain it. */
function isInconclusive({ fresh, old }: Pair, limit: number): boolean {
  if (fresh.errors === 1 && fresh.requests > 1) return false
  const chance = old.errors > 0 ? finalDeviations * deviation(fresh, old) : 0
  return excess(fresh, old) >= Math.max(limit, chance)
}
