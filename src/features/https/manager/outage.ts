// Decides whether a site is out of order. Pure.
import { problemId } from '../../../manager/problems/problem.js'
import type { Service } from '../../../model/objects.js'
import type { SiteOutage } from '../../../model/services/sites.js'
import { noVisits, type Visits } from '../calls.js'
import { isError, mustWork, type ProbeResponse } from './probe.js'

export const pollMs = 15_000
/** How long a site may fail before it has an outage. */
const graceMs = 120_000
/** The same for 503, with which applications say that they are starting. */
export const warmUpMs = 180_000
/** While most requests fail, probes must succeed for this long to end an outage. */
const healingMs = 2.5 * pollMs
/** The fewest requests per minute that count as visitors of a route. Fewer may be a passing crawler. */
const minRequests = 10
/**
 * The number of polls in the baseline of normal traffic, and of newer polls that it skips because the outage may have
 * begun in them.
 */
const [usualPolls, mixedPolls] = [4, 4]

const isUnavailable = (response: { readonly status?: number } | undefined): boolean =>
  response?.status === 503

/** The problem ID of an outage. Deployments do not change it, so an acknowledged maintenance page stays acknowledged. */
export const outageId = ({ id, outage }: Service): string => problemId('outage', id, outage?.sinceMs)

/**
 * Whether `error` belongs to the stored outage. An acknowledged maintenance page (503) must not hide a broken release.
 */
export const covers = (outage: SiteOutage | undefined, error: ProbeResponse | undefined): boolean =>
  outage !== undefined && (error === undefined || isUnavailable(outage.response) === isUnavailable(error))

export const newOutage = (sinceMs: number, error: ProbeResponse | undefined): SiteOutage => ({
  sinceMs,
  ...(error?.status !== undefined && { response: { url: error.url, status: error.status } }),
})

const successes = ({ requests, errors, bounced }: Visits) => requests - errors - bounced

/**
 * Detects outages of one site. Any client can provoke errors, so they count only if Skep's own probe fails too, or if
 * successful requests have dropped accordingly. All times are cluster time.
 */
export class OutageWatch {
  #lastMinute: Visits = noVisits
  /** The last polls before most requests failed, oldest first. */
  #earlier: readonly Visits[] = []
  #sinceMs: number | undefined
  #failedAtMs = -Infinity
  #failedProbes = 0

  /** Records the request counts of a poll. @returns whether the site needs a probe. */
  record(lastMinute: Visits, { workingUrls = [], outage }: Service): boolean {
    this.#lastMinute = lastMinute
    if (!this.#mostlyFails()) {
      this.#earlier = [...this.#earlier, lastMinute].slice(-(usualPolls + mixedPolls))
      this.restart()
    }
    const isSuspect = this.#mostlyFails() && (workingUrls.length > 0 || lastMinute.errors >= minRequests)
    return isSuspect || outage !== undefined
  }

  /** Restarts the grace period before an outage is declared. */
  restart(): void {
    this.#sinceMs = undefined
  }

  /** Evaluates the probes, one per route. @returns the outage to store in the service, if any. */
  judge(service: Service, responses: readonly ProbeResponse[], nowMs: number): SiteOutage | undefined {
    const { outage } = service
    this.#failedProbes = responses.filter(
      (response) => isError(response) && mustWork(service, response.url),
    ).length
    const isFailing = this.#mostlyFails()
    const hasVisitors = isFailing && this.#lastMinute.errors >= minRequests * responses.length
    const error = responses.find(
      (response) => isError(response) && (hasVisitors || mustWork(service, response.url)),
    )
    // A new leader does not know the usual traffic.
    const failsVisitors = isFailing && (outage ? outage.response === undefined : this.#hasLostSuccesses())
    if (error === undefined && !failsVisitors) {
      if (isFailing && nowMs - this.#failedAtMs < healingMs) return outage
      this.restart()
      return responses.some(({ status }) => status === undefined) ? outage : undefined
    }
    this.#failedAtMs = nowMs
    this.#sinceMs = covers(outage, error) || !isFailing ? undefined : (this.#sinceMs ?? nowMs)
    const hasLasted = nowMs - (this.#sinceMs ?? nowMs) >= (isUnavailable(error) ? warmUpMs : graceMs)
    return hasLasted ? newOutage(nowMs, error) : outage
  }

  /** The last probes count too, because a broken site may get no second visitor. */
  #mostlyFails(): boolean {
    return this.#lastMinute.errors + this.#failedProbes > successes(this.#lastMinute)
  }

  #hasLostSuccesses(): boolean {
    const [now, usual] = [this.#lastMinute, this.#earlier.slice(0, -mixedPolls)]
    const isReplaced = (then: Visits) => {
      const half = successes(then) / 2
      return half >= minRequests && successes(now) < half && now.errors - then.errors > half
    }
    return usual.length === usualPolls && usual.every(isReplaced)
  }
}
