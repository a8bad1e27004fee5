// Parses Traefik's Prometheus metrics into request counts. Does no I/O.
// The counts of a site come from Traefik's routers, which count each request once, with the status that the visitor
// got. The counts of a task come from Traefik's services, which count each attempt. For that purpose, each port of each
// task is a separate Traefik service. The names of routers and services carry Skep's IDs.
import type { DataPathEndpoint } from '../../../model/networks/data-path.js'
import type { Route } from '../../../model/labels/http.js'
import { noCounts, noVisits, sumCounts, sumVisits, type Counts, type Visits } from '../calls.js'

/** Values by series, such as `traefik_router_requests_total{code="200",…}`. */
export type ProxyCounters = ReadonlyMap<string, number>

/** @param isJudged false to keep the route's requests out of `countsByTask`. */
export const taskServiceName = (
  { id, serviceId }: DataPathEndpoint,
  { port, scheme }: Route,
  isJudged: boolean,
): string => `${isJudged ? 'task' : 'unjudged'}-${id}-${serviceId}-${scheme ?? 'http'}${port}`
/** The requests of a router whose name begins like this count as visits of the site. */
export const siteRouterName = (serviceId: string, route: string): string => `site-${serviceId}-${route}`
/** Names the Traefik service at which requests wait for a replacement task. */
export const waitServiceName = (route: string): string => `wait-${route}`

const counterLine =
  /^(traefik_(?:service_requests_total|router_requests_total|router_request_duration_seconds_\w+(?=\{.*service="wait-))\{.*\}) (\d[\d.e+-]*)$/gm
/**
 * For gRPC, Traefik records the gRPC status as the code. 13 to 15 are INTERNAL, UNAVAILABLE and DATA_LOSS. UNKNOWN does
 * not count, because it may be a success.
 */
const isError = (code: number) => code >= 500 || [13, 14, 15].includes(code)
/**
 * Traefik's statuses for a client that left before the response, and for a request that exceeded the limit of waiting
 * ones.
 */
const [abandoned, overflow] = [499, 429]
/** The statuses of permanent redirects and of refused access, which the proxy itself sends. */
const redirectAndRefusalCodes = [301, 308, 401, 403]
const parseStatusCode = (series: string) => Number(/\bcode="(\d+)"/.exec(series)?.[1])

export const parseCounters = (metrics: string): ProxyCounters =>
  new Map(Array.from(metrics.matchAll(counterLine), ([, series = '', value]) => [series, Number(value)]))

/** Longer than any line that Traefik writes for Skep's routers. */
const maxLineLength = 4096

/**
 * Reads Traefik's metrics as a stream, and returns only the lines for `parseCounters`. It adds up the series that
 * differ only in `method` or `protocol`, because clients can create many of those. Only `protocol="http"` is kept.
 * @returns undefined if the metrics are longer than `maxBytes`.
 */
export async function condenseMetrics(
  chunks: AsyncIterable<Buffer>,
  maxBytes: number,
): Promise<string | undefined> {
  const sums = new Map<string, number>()
  let bytes = 0
  let rest = ''
  for await (const chunk of chunks) {
    bytes += chunk.length
    if (bytes > maxBytes) return undefined
    const text = rest + chunk.toString('latin1')
    const end = text.lastIndexOf('\n') + 1
    rest = text.slice(end, end + maxLineLength)
    for (const [series, value] of parseCounters(text.slice(0, end))) {
      const shared = series.replace(/,method="\w*"|,protocol="(?!http")[\w-]*"/g, '')
      sums.set(shared, (sums.get(shared) ?? 0) + value)
    }
  }
  return Array.from(sums, ([series, value]) => `${series} ${value}\n`).join('')
}

/** Returns the increase of each counter. A counter that has fallen was reset to 0 in between. */
export function gainsSince(before: ProxyCounters, now: ProxyCounters): ProxyCounters {
  const gain = (value: number, earlier = 0) => (value < earlier ? value : value - earlier)
  return new Map(Array.from(now, ([series, value]) => [series, gain(value, before.get(series))]))
}

/** Returns the counts by which a canary is judged, by task ID. A request that the client aborted is an error. */
export function countsByTask(counters: ProxyCounters) {
  const tasks = new Map<string, { readonly serviceId: string; readonly judged: Counts }>()
  for (const [series, requests] of counters) {
    const [, id, serviceId] = /^traefik_service_.*\bservice="task-(\w+)-(\w+)-/.exec(series) ?? []
    if (id === undefined || serviceId === undefined) continue
    const code = parseStatusCode(series)
    const errors = isError(code) || code === abandoned ? requests : 0
    const withoutResponse = [502, 504, abandoned].includes(code) ? requests : 0
    const judged = sumCounts([tasks.get(id)?.judged ?? noCounts, { requests, errors, withoutResponse }])
    tasks.set(id, { serviceId, judged })
  }
  return tasks
}

/** Returns what the visitors of each site got, by service ID. */
export function visitsBySite(counters: ProxyCounters): ReadonlyMap<string, Visits> {
  const sites = new Map<string, Visits>()
  for (const [series, requests] of counters) {
    const [, labels, id] = /^traefik_router_requests_total\{(.*\brouter="site-(\w+)-.*)\}/.exec(series) ?? []
    if (labels === undefined || id === undefined || requests === 0) continue
    const code = parseStatusCode(series)
    const isWaitService = labels.includes('service="wait-')
    const isRedirectOrRefusal = redirectAndRefusalCodes.includes(code)
    // The duration of a WebSocket or an event stream is not a wait.
    const hasWaited = isWaitService && !isRedirectOrRefusal && labels.includes('protocol="http"')
    const visits = {
      requests,
      errors: isError(code) || (isWaitService && [abandoned, overflow].includes(code)) ? requests : 0,
      redirectedOrRefused: isRedirectOrRefusal ? requests : 0,
      longestWaitMs: hasWaited ? Math.round(1000 * longestSeconds(counters, labels)) : 0,
    }
    sites.set(id, sumVisits([sites.get(id) ?? noVisits, visits]))
  }
  return sites
}

/**
 * Returns a lower bound for the longest request in a histogram, in seconds. An upper bound would be useless, because
 * the last bucket has no end.
 */
function longestSeconds(counters: ProxyCounters, labels: string): number {
  const bucket = `traefik_router_request_duration_seconds_bucket{${labels},le="`
  // The part of the sum that the lower buckets cannot explain, even if all their requests end at their bounds.
  let rest = counters.get(`traefik_router_request_duration_seconds_sum{${labels}}`) ?? 0
  let [longest, from, counted] = [0, 0, 0]
  for (const [series, count] of counters) {
    if (!series.startsWith(bucket)) continue
    const to = Number.parseFloat(series.slice(bucket.length).replace('Inf', 'Infinity'))
    const requests = count - counted
    if (requests > 0) {
      longest = Math.max(from, rest / requests)
      rest -= requests * to
    }
    from = to
    counted = count
  }
  return longest
}
