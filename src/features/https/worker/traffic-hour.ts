import { runsOf } from '../../../model/series.js'
import { noCounts, sumCounts, trafficMinutes, type Counts } from '../calls.js'

const stepsPerMinute = 4
const keptSteps = trafficMinutes * stepsPerMinute
const stepAt = (ms: number) => Math.floor((ms * stepsPerMinute) / 60_000)

/** The last hour of one site's counts. A site without requests costs nothing. All times are monotonic. */
export class TrafficHour {
  readonly #firstStep: number
  /** Only the steps with requests, oldest first. */
  readonly #counts = new Map<number, Counts>()

  constructor(nowMs: number) {
    this.#firstStep = stepAt(nowMs)
  }

  add(counts: Counts, nowMs: number): void {
    const now = stepAt(nowMs)
    this.#counts.set(now, sumCounts([this.#counts.get(now) ?? noCounts, counts]))
    for (const step of this.#counts.keys()) {
      if (step >= now - keptSteps) break
      this.#counts.delete(step)
    }
  }

  /** Returns the counts of each minute, the newest last. The unfinished step is left out, or it would look like a drop. */
  read(nowMs: number) {
    const now = stepAt(nowMs)
    const length = Math.min(keptSteps, now - this.#firstStep)
    const steps = Array.from({ length }, (_, at) => this.#counts.get(now - length + at) ?? noCounts)
    const minutes = runsOf(steps, stepsPerMinute).map(sumCounts)
    return { requests: minutes.map(({ requests }) => requests), errors: minutes.map(({ errors }) => errors) }
  }
}
