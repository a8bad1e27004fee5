import { withDeadline } from '../../../env/deadline.js'
import type { Env } from '../../../env/env.js'
import { groupBy } from '../../../env/group-by.js'
import { inSlices } from '../../../env/turns.js'
import type { ServedSite } from '../../../model/services/sites.js'
import type { ProxyLink } from '../../../worker/executor/interface.js'
import {
  noCounts,
  noVisits,
  sumCounts,
  type Counts,
  type SiteHour,
  type TrafficReport,
  type Visits,
  sumVisits,
  trafficMinutes,
} from '../calls.js'
import { countsByTask, gainsSince, parseCounters, visitsBySite, type ProxyCounters } from './counters.js'

/** The interval for reading Traefik's metrics. Only these reads make Traefik drop the counters of ended tasks. */
const sampleMs = 5000
/** A reading is cached for this long. */
const freshMs = 200
const timeoutMs = 2000
/** How long a task's counts are kept after its counters have gone from the proxy. */
const keptMs = 60_000

/** This node's running proxies, by task ID. */
type RunningProxies = () => ReadonlyMap<string, Pick<ProxyLink, 'metrics'>>

interface TaskTraffic {
  readonly serviceId: string
  readonly judged: Counts
  readonly seenAtMs: number
}

/**
 * Adds up the request counters of this node's proxies (Traefik tasks), per task and per site. Traefik's own counters
 * are lost when a proxy or a task ends.
 */
export class TrafficMeter {
  readonly #env: Env
  readonly #proxies: RunningProxies
  /** Each proxy's last counters. Undefined for a proxy that started before this meter, and has not been read yet. */
  readonly #counters = new Map<string, ProxyCounters | undefined>()
  readonly #tasks = new Map<string, TaskTraffic>()
  #sites = new Map<string, { readonly name: string; readonly hour: TrafficHour }>()
  #reading: Promise<void> = Promise.resolve()
  #staleAtMs = -Infinity
  #cancelTimer: (() => void) | undefined

  constructor(env: Env, proxies: RunningProxies) {
    this.#env = env
    this.#proxies = proxies
  }

  /** Each site's counts since this node has begun to serve it. */
  get totals(): readonly { readonly serviceId: string; readonly name: string; readonly total: Visits }[] {
    return Array.from(this.#sites, ([serviceId, { name, hour }]) => ({ serviceId, name, total: hour.total }))
  }

  /** Sets the sites to count. Sampling stops while there are none. */
  watch(sites: readonly ServedSite[]): void {
    this.#sites = new Map(
      sites.map(({ serviceId, name }) => [
        serviceId,
        this.#sites.get(serviceId) ?? { name, hour: new TrafficHour(this.#env.monotonicMs()) },
      ]),
    )
    if (sites.length === 0) {
      this.#cancelTimer?.()
      this.#cancelTimer = undefined
    } else if (this.#cancelTimer === undefined) {
      for (const id of this.#proxies().keys()) this.#counters.set(id, undefined)
      this.#sample()
    }
  }

  /** Returns the current counts of some sites' tasks. @throws if a proxy gives none. */
  async report(serviceIds: readonly string[]): Promise<TrafficReport['tasks']> {
    await this.#refresh()
    const wanted = new Set(serviceIds)
    return [...this.#tasks].flatMap(([id, { serviceId, judged }]) =>
      wanted.has(serviceId) && judged.requests > 0 ? { id, serviceId, judged } : [],
    )
  }

  /** Returns the recent visits of each of these sites, in their order. @throws if a proxy gives no counts. */
  async reportVisits(serviceIds: readonly string[], lastMs: number): Promise<readonly Visits[]> {
    const sinceMs = this.#env.monotonicMs() - lastMs
    await this.#refresh()
    return serviceIds.map((id) => this.#sites.get(id)?.hour.since(sinceMs) ?? noVisits)
  }

  /** Returns the last hour of some sites. @throws if a proxy gives no counts. */
  async reportHour(serviceIds: readonly string[]): Promise<readonly SiteHour[]> {
    await this.#refresh()
    const hours: SiteHour[] = []
    await inSlices(this.#env, serviceIds, (serviceId) => {
      const counts = this.#sites.get(serviceId)?.hour.read(this.#env.monotonicMs())
      if (counts !== undefined) hours.push({ serviceId, ...counts })
    })
    return hours
  }

  #sample(): void {
    this.#cancelTimer = this.#env.after(sampleMs, () => this.#sample())
    // Log only at debug level, because `report` throws the same error to the callers that need the counts.
    this.#refresh().catch((error: unknown) =>
      this.#env.log.debug({ err: error }, "cannot read a proxy's counters"),
    )
  }

  #refresh(): Promise<void> {
    if (this.#env.monotonicMs() < this.#staleAtMs) return this.#reading
    this.#staleAtMs = Infinity
    return (this.#reading = withDeadline(this.#env, timeoutMs, (deadline) => this.#read(deadline)).finally(
      () => {
        this.#staleAtMs = this.#env.monotonicMs() + freshMs
      },
    ))
  }

  async #read(signal: AbortSignal): Promise<void> {
    const proxies = this.#proxies()
    for (const id of this.#counters.keys()) if (!proxies.has(id)) this.#counters.delete(id)
    for (const [proxyId, proxy] of proxies) {
      const now = parseCounters(await proxy.metrics(signal))
      // Ignore what a proxy had counted before the meter started, because the age of these requests is unknown.
      const before = this.#counters.has(proxyId)
        ? (this.#counters.get(proxyId) ?? now)
        : new Map<string, number>()
      this.#counters.set(proxyId, now)
      this.#add(gainsSince(before, now))
    }
    for (const [id, { seenAtMs }] of this.#tasks)
      if (seenAtMs <= this.#env.monotonicMs() - keptMs) this.#tasks.delete(id)
  }

  #add(gains: ProxyCounters): void {
    const nowMs = this.#env.monotonicMs()
    for (const [id, visits] of visitsBySite(gains)) this.#sites.get(id)?.hour.add(visits, nowMs)
    for (const [id, task] of countsByTask(gains)) {
      const judged = sumCounts([this.#tasks.get(id)?.judged ?? noCounts, task.judged])
      this.#tasks.set(id, { ...task, judged, seenAtMs: nowMs })
    }
  }
}

const minuteMs = 60_000

/** The last hour of one site's visits. A site without requests costs nothing. All times are monotonic. */
export class TrafficHour {
  /** Includes the visits before that hour. */
  total = noVisits
  readonly #startMs: number
  /** Oldest first. */
  readonly #samples: (Visits & { readonly atMs: number })[] = []

  constructor(nowMs: number) {
    this.#startMs = nowMs
  }

  add(visits: Visits, nowMs: number): void {
    this.total = sumVisits([this.total, visits])
    this.#samples.push({ ...visits, atMs: nowMs })
    const firstKept = this.#samples.findIndex(({ atMs }) => atMs > nowMs - trafficMinutes * minuteMs)
    this.#samples.splice(0, firstKept)
  }

  since(sinceMs: number): Visits {
    return sumVisits(this.#samples.filter(({ atMs }) => atMs > sinceMs))
  }

  /** Returns the counts of each minute. The last one ends now. */
  read(nowMs: number) {
    const getAgeMinutes = (ms: number) => Math.floor((nowMs - ms) / minuteMs)
    const byAge = groupBy(this.#samples, ({ atMs }) => getAgeMinutes(atMs))
    const length = Math.min(trafficMinutes, getAgeMinutes(this.#startMs) + 1)
    const minutes = Array.from({ length }, (_, age) => sumVisits(byAge.get(age) ?? [])).reverse()
    return { requests: minutes.map(({ requests }) => requests), errors: minutes.map(({ errors }) => errors) }
  }
}
