// Decides whether a site has an outage, from its request counts and from probes. Does no I/O.
import { problemId } from '../../../manager/problems/problem.js'
import type { Service } from '../../../model/objects.js'
import type { SiteOutage } from '../../../model/services/sites.js'
import { noVisits, type Visits } from '../calls.js'
import { isError, mustWork, type ProbeResponse } from './probe.js'

export const pollMs = 15_000
/** How long a site may fail before it has an outage. */
const graceMs = 120_000
/** The grace period for status 503, with which applications say that they are starting. */
export const warmUpMs = 180_000
/** While most requests fail, probes must succeed for this long to end an outage. */
const healingMs = 2.5 * pollMs
/** The fewest requests per minute that count as visitors of a route. Fewer may be a passing crawler. */
const minRequests = 10
/** The number of polls that show a site's normal traffic. */
const baselinePolls = 4
/** The baseline leaves out this many of the newest polls, because the outage may have begun in them. */
const skippedPolls = 4

const isUnavailable = (response: { readonly status?: number } | undefined): boolean =>
  response?.status === 503

/** The problem ID of an outage. Deployments do not change it, so an acknowledged maintenance page stays acknowledged. */
export const outageId = ({ id, outage }: Service): string => problemId('outage', id, outage?.sinceMs)

/**
 * Whether the stored outage explains `error`: both are 503, or neither is. An acknowledged maintenance page (503) must
 * not hide a broken release.
 */
export const explainsError = (outage: SiteOutage | undefined, error: ProbeResponse | undefined): boolean =>
  outage !== undefined && (error === undefined || isUnavailable(outage.response) === isUnavailable(error))

export const newOutage = (sinceMs: number, error: ProbeResponse | undefined): SiteOutage => ({
  sinceMs,
  ...(error?.status !== undefined && { response: { url: error.url, status: error.status } }),
})

const successes = ({ requests, errors, redirectedOrRefused }: Visits) =>
  requests - errors - redirectedOrRefused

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
      this.#earlier = [...this.#earlier, lastMinute].slice(-(baselinePolls + skippedPolls))
      this.restart()
    }
    if (outage !== undefined) return true
    const hasWorked = workingUrls.length > 0
    return this.#mostlyFails() && (hasWorked || lastMinute.errors >= minRequests)
  }

  /** Restarts the grace period before an outage is declared. */
  restart(): void {
    this.#sinceMs = undefined
  }

  /** Evaluates the probes, one per route. @returns the outage to store in the service, if any. */
  judge(service: Service, responses: readonly ProbeResponse[], nowMs: number): SiteOutage | undefined {
    const { outage } = service
    const errors = responses.filter(isError)
    const regressions = errors.filter(({ url }) => mustWork(service, url))
    this.#failedProbes = regressions.length

    // A route that has never worked counts only if the site has visitors.
    const isFailing = this.#mostlyFails()
    const hasVisitors = isFailing && this.#lastMinute.errors >= minRequests * responses.length
    const error = hasVisitors ? errors[0] : regressions[0]

    if (error === undefined && !this.#failsVisitors(outage)) {
      const isHealing = isFailing && nowMs - this.#failedAtMs < healingMs
      if (isHealing) return outage
      this.restart()
      // Only a response from every route ends an outage.
      const isIncomplete = responses.some(({ status }) => status === undefined)
      return isIncomplete ? outage : undefined
    }

    this.#failedAtMs = nowMs
    if (explainsError(outage, error) || !isFailing) {
      this.restart()
      return outage
    }
    this.#sinceMs ??= nowMs
    const limitMs = isUnavailable(error) ? warmUpMs : graceMs
    return nowMs - this.#sinceMs >= limitMs ? newOutage(nowMs, error) : outage
  }

  /** Whether the request counts alone show an outage, although the probes succeed. */
  #failsVisitors(outage: SiteOutage | undefined): boolean {
    if (!this.#mostlyFails()) return false
    // A new leader has no baseline, so it trusts a stored outage that was found from the counts.
    if (outage !== undefined) return outage.response === undefined
    return this.#hasLostSuccesses()
  }

  /**
   * Whether most requests of the last minute have failed. Failed probes count too, because a broken site may get no
   * more visitors.
   */
  #mostlyFails(): boolean {
    return this.#lastMinute.errors + this.#failedProbes > successes(this.#lastMinute)
  }

  /** Whether errors have replaced most successful requests, compared with each poll of the baseline. */
  #hasLostSuccesses(): boolean {
    const now = this.#lastMinute
    const baseline = this.#earlier.slice(0, -skippedPolls)
    if (baseline.length !== baselinePolls) return false
    return baseline.every((before) => {
      const half = successes(before) / 2
      return half >= minRequests && successes(now) < half && now.errors - before.errors > half
    })
  }
}
