import type { CanaryVerdict } from '../../../manager/orchestrator/update/canary.js'
import { countsSince, noCounts, sumCounts, type Counts, type TrafficReport } from '../calls.js'

/** Fewer errors fail no update, and fewer requests pass none. */
const minErrors = 10
const minRequests = 20
/** How many standard deviations the new version must be worse. It is high, because each report is another chance to err. */
const minDeviations = 4
/** Longer than a node needs to notice that another is silent. Only then does a 502 or 504 count. */
const settleMs = 6000
/** How long a verdict may wait beyond the monitor period, for such errors, a lost host or a stopped service. */
const patienceMs = 60_000

/** The state of an update at one moment. */
export interface TrialFacts {
  /** Monotonic. */
  readonly nowMs: number
  /** The new tasks that serve. */
  readonly canaries: readonly { readonly id: string; readonly nodeId?: string }[]
  /** The tasks of older versions, including those that this update has stopped. */
  readonly oldIds: ReadonlySet<string>
  readonly oldServes: boolean
  /** The names of the stack's other services that have a serving task. */
  readonly neighbours: readonly string[]
}

/** What one node's proxies have sent to both versions in the same time. */
interface Sample {
  readonly atMs: number
  readonly fresh: Counts
  readonly old: Counts
}

/** The known state of the proxies on one node. */
interface Source {
  /** The last report's counts by task ID. Undefined after a failed call. */
  totals: ReadonlyMap<string, Counts> | undefined
  /** The first is the sum of those that have settled. */
  samples: readonly Sample[]
  /** When it last could not reach a canary's node. */
  silentAtMs: number
}

/** Compares the requests of a new version with those of the old one. It does no I/O. */
export class Trial {
  readonly #limit: number
  readonly #monitorMs: number
  readonly #sources = new Map<string, Source>()
  readonly #neighbours = new Set<string>()
  #canaryIds: readonly string[] = []
  #beganAtMs = 0
  /** The old version's requests, newest last, for an update that leaves no old task beside the canary. */
  #past: readonly Counts[] = []
  /** When a node that has reported before last failed to. */
  #missedAtMs = -Infinity
  /** The service of the stack that was last seen without a serving task. */
  #stopped = { name: '', atMs: -Infinity }
  /** When errors were last put down to that service. */
  #excusedAtMs = -Infinity
  #fault = 'no proxy is running'

  /** @param limit by how much the new version's share of errors may exceed the old one's, from 0 to 1. */
  constructor(limit: number, monitorMs: number) {
    this.#limit = limit
    this.#monitorMs = monitorMs
  }

  /** Takes a node's report, or the reason why it has given none. */
  hear(nodeId: string, report: TrafficReport | string, facts: TrialFacts): void {
    const { nowMs, canaries, oldIds, oldServes } = facts
    this.#follow(facts)
    const source = this.#sources.get(nodeId) ?? { totals: undefined, samples: [], silentAtMs: -Infinity }
    const before = source.totals
    if (typeof report === 'string') {
      // The node may be cut off, so its latest and its next counts say nothing.
      source.totals = undefined
      source.samples = source.samples.slice(0, 1)
      this.#fault = report
      if (this.#sources.has(nodeId)) this.#missedAtMs = nowMs
      return
    }
    const ofOld = report.tasks.filter(({ id }) => oldIds.has(id))
    if (!this.#sources.has(nodeId))
      this.#past = [sumCounts(ofOld.map(({ lastMinute }) => lastMinute)), ...this.#past]
    this.#sources.set(nodeId, source)
    source.totals = new Map(report.tasks.map(({ id, total }) => [id, total]))
    if (canaries.some((task) => report.silent.includes(task.nodeId ?? ''))) {
      source.silentAtMs = nowMs
      source.samples = []
    }
    if (before === undefined || nowMs - source.silentAtMs < settleMs) return
    const gain = (tasks: TrafficReport['tasks']) =>
      sumCounts(tasks.map(({ id, total }) => countsSince(before.get(id) ?? noCounts, total)))
    const old = gain(ofOld)
    // The stop of the last old task may cut requests off, which says nothing about its version.
    if (old.requests > 0 && (oldServes || old.unanswered === 0))
      this.#past = [...this.#past.slice(-minRequests), old]
    // A canary counts from its second report on, so that both versions have served for the whole sample.
    const ofNew = report.tasks.filter(({ id }) => this.#canaryIds.includes(id) && before.has(id))
    if (ofNew.length > 0)
      source.samples = merged([...source.samples, { atMs: nowMs, fresh: gain(ofNew), old }], nowMs - settleMs)
  }

  /** @returns undefined while the trial must go on. */
  verdict(facts: TrialFacts): CanaryVerdict | undefined {
    const { nowMs, canaries, oldServes, neighbours } = facts
    this.#follow(facts)
    for (const name of neighbours) this.#neighbours.add(name)
    const gone = [...this.#neighbours].find((name) => !neighbours.includes(name))
    if (gone !== undefined) this.#stopped = { name: gone, atMs: nowMs }
    if (canaries.length === 0) return undefined
    const sources = [...this.#sources.values()]
    const samples = sources.flatMap((source) => source.samples)
    const fresh = sumCounts(samples.map((sample) => sample.fresh))
    const old = oldServes ? sumCounts(samples.map((sample) => sample.old)) : worstEnd(this.#past)
    const reason = `${fresh.errors} of ${fresh.requests} requests failed; before, ${old.errors} of ${old.requests}`
    // A service without a health check serves before it is ready, so its excuse lasts a little longer.
    if (!oldServes && fresh.errors > 0 && nowMs - this.#stopped.atMs < settleMs) {
      this.#excusedAtMs = nowMs
      for (const source of sources) source.samples = []
    }
    if (
      isWorse(sumCounts(sources.flatMap(settledCounts)), old, this.#limit) &&
      isWorse(fresh, old, this.#limit)
    )
      return { kind: 'failed', reason }

    const isLost = sources.some(({ silentAtMs }) => nowMs - silentAtMs < settleMs + this.#monitorMs)
    const hasGap = fresh.requests < minRequests && nowMs - this.#missedAtMs < this.#monitorMs
    const isExcused = nowMs - this.#excusedAtMs < this.#monitorMs
    const isInDoubt = isLost || isExcused || hasGap || isWorse(fresh, old, this.#limit)
    if (nowMs < this.#beganAtMs + this.#monitorMs + (isInDoubt ? patienceMs : 0)) return undefined
    if (isExcused)
      return {
        kind: 'not judged',
        reason: `${this.#stopped.name} has stopped, and no old task is left to compare with`,
      }
    if (sources.length === 0 || hasGap) return { kind: 'not judged', reason: this.#fault }
    const baseline = old.requests >= minRequests ? old : noCounts
    if (fresh.requests >= minRequests && excess(fresh, baseline) < this.#limit)
      return { kind: 'passed', reason }
    return {
      kind: 'not judged',
      reason: isInDoubt
        ? 'the proxies have lost contact with a node'
        : `too little traffic (${reason}). A longer update_config.monitor sees more`,
    }
  }

  /** Begins again with the first canary, and whenever one has gone, because its last errors may be its host's. */
  #follow({ nowMs, canaries }: TrialFacts): void {
    const ids = canaries.map(({ id }) => id)
    if (this.#canaryIds.length === 0 || this.#canaryIds.some((id) => !ids.includes(id))) {
      this.#beganAtMs = nowMs
      for (const source of this.#sources.values()) source.samples = []
    }
    this.#canaryIds = ids
  }
}

/** Joins the samples up to a time into one, so that a long trial needs no more memory than a short one. */
function merged(samples: readonly Sample[], untilMs: number): readonly Sample[] {
  const early = samples.filter(({ atMs }) => atMs <= untilMs)
  const sum = (key: 'fresh' | 'old') => sumCounts(early.map((sample) => sample[key]))
  return [{ atMs: untilMs, fresh: sum('fresh'), old: sum('old') }, ...samples.slice(early.length)]
}

/** Returns the canaries' counts without the requests that may yet turn out to have met a lost host. */
function settledCounts({ samples }: Source): readonly Counts[] {
  return samples.map(({ fresh: { requests, errors, unanswered } }, at) => {
    const open = at > 0 ? unanswered : 0
    return { requests: requests - open, errors: errors - open, unanswered: unanswered - open }
  })
}

/** Returns the end of a history with the highest share of errors, so that a fault that has just begun counts in full. */
function worstEnd(past: readonly Counts[]): Counts {
  return past
    .map((_, at) => sumCounts(past.slice(at)))
    .reduce((worst, end) => (excess(end, worst) > 0 ? end : worst), sumCounts(past))
}

const errorShare = ({ requests, errors }: Counts) => errors / (requests || 1)
const excess = (fresh: Counts, old: Counts) => errorShare(fresh) - errorShare(old)

/** Whether the excess reaches the limit, and is too large for chance by the z-test for two proportions. */
function isWorse(fresh: Counts, old: Counts, limit: number): boolean {
  if (fresh.errors < minErrors || old.requests === 0) return false
  const pooled = errorShare(sumCounts([fresh, old]))
  const deviation = Math.sqrt(pooled * (1 - pooled) * (1 / fresh.requests + 1 / old.requests))
  return excess(fresh, old) >= Math.max(limit, minDeviations * deviation)
}
