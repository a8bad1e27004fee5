// The RPCs with which managers probe sites and read their request counts. A site is a service with the label
// `skep.http`. The calls go to the nodes that run a proxy (Traefik).

import { Type } from 'typebox'
import type { Spec } from '../../model/spec/index.js'
import { defineNodeCall, kilobytes, megabytes } from '../../wire/rpc/index.js'

/** How long a site may take to respond. A proxy that cannot connect gives up earlier. */
export const probeTimeoutMs = 12_000

const SiteProbeSchema = Type.Object({
  host: Type.String(),
  path: Type.String(),
  /** The tasks that the request may reach. */
  taskIds: Type.Array(Type.String()),
})
export type SiteProbe = Spec<typeof SiteProbeSchema>

const ProxyResponseSchema = Type.Object({
  /** Why none of the requested tasks responded, as a phrase to put after "the proxy". */
  fault: Type.Optional(Type.String()),
  /** The HTTP status. Absent if no response arrived. */
  status: Type.Optional(Type.Integer({ minimum: 0, maximum: 999 })),
})
export type ProxyResponse = Spec<typeof ProxyResponseSchema>

/** Sends one request for a route through the node's proxy. */
export const probeCall = defineNodeCall({
  name: 'probe-site',
  request: SiteProbeSchema,
  reply: ProxyResponseSchema,
  limits: { requestBytes: megabytes, replyBytes: kilobytes, timeoutMs: probeTimeoutMs + 3000, perPeer: 8 },
})

const Count = Type.Integer({ minimum: 0, maximum: 2 ** 48 })
/**
 * `withoutResponse` counts the `errors` in which the task sent no response: 502, 504, and requests that the client
 * aborted. A lost host may have caused these.
 */
const CountsSchema = Type.Object({ requests: Count, errors: Count, withoutResponse: Count })
export type Counts = Spec<typeof CountsSchema>

export const noCounts: Counts = { requests: 0, errors: 0, withoutResponse: 0 }

export function sumCounts(parts: readonly Counts[]): Counts {
  const sum = (key: keyof Counts) => parts.reduce((total, part) => total + part[key], 0)
  return { requests: sum('requests'), errors: sum('errors'), withoutResponse: sum('withoutResponse') }
}

/** Returns the increase of each counter. A counter that has fallen was reset to 0 in between. */
export function countsSince(before: Counts, now: Counts): Counts {
  const gain = (key: keyof Counts) => now[key] - before[key]
  const gained = {
    requests: gain('requests'),
    errors: gain('errors'),
    withoutResponse: gain('withoutResponse'),
  }
  return Object.values(gained).some((count) => count < 0) ? now : gained
}

const TrafficReportSchema = Type.Object({
  tasks: Type.Array(
    Type.Object({
      id: Type.String(),
      serviceId: Type.String(),
      /** The task's request counts, from which the leader decides whether a canary is worse than the old tasks. */
      judged: CountsSchema,
    }),
  ),
  /** The IDs of the nodes that this node cannot reach over the overlay network. */
  silent: Type.Array(Type.String()),
})
export type TrafficReport = Spec<typeof TrafficReportSchema>

/** Asks a node how many requests its proxies have sent to each task of some sites, and how many have failed. */
export const trafficCall = defineNodeCall({
  name: 'read-traffic',
  request: Type.Object({ serviceIds: Type.Array(Type.String()) }),
  reply: TrafficReportSchema,
  limits: { requestBytes: megabytes, replyBytes: megabytes, timeoutMs: 3000, perPeer: 8 },
})

const VisitsSchema = Type.Object({
  requests: Count,
  errors: Count,
  /** Permanent redirects and refusals. The proxy itself sends these, so they do not show that a site works. */
  redirectedOrRefused: Count,
  /** A lower bound for the longest time that a request waited for a replacement task. 0 if none waited. */
  longestWaitMs: Count,
})
/** The responses that a site's visitors got, from its tasks or from a proxy itself. */
export type Visits = Spec<typeof VisitsSchema>

export const noVisits: Visits = { requests: 0, errors: 0, redirectedOrRefused: 0, longestWaitMs: 0 }

export const sumVisits = (parts: readonly Visits[]): Visits =>
  parts.reduce(
    (sum, part) => ({
      requests: sum.requests + part.requests,
      errors: sum.errors + part.errors,
      redirectedOrRefused: sum.redirectedOrRefused + part.redirectedOrRefused,
      longestWaitMs: Math.max(sum.longestWaitMs, part.longestWaitMs),
    }),
    noVisits,
  )

/** Asks a node for the recent visits of some sites. The reply has the order of `serviceIds`. */
export const visitsCall = defineNodeCall({
  name: 'read-visits',
  request: Type.Object({ serviceIds: Type.Array(Type.String()), lastMs: Type.Number() }),
  reply: Type.Array(VisitsSchema),
  limits: { requestBytes: megabytes, replyBytes: megabytes, timeoutMs: 3000, perPeer: 8 },
})

export const trafficMinutes = 60
const PerMinute = Type.Array(Count, { maxItems: trafficMinutes })
const SiteHourSchema = Type.Object({ serviceId: Type.String(), requests: PerMinute, errors: PerMinute })
export type SiteHour = Spec<typeof SiteHourSchema>

/** Asks a node for the counts of some sites in each minute of the last hour, the newest last. */
export const trafficHourCall = defineNodeCall({
  name: 'read-traffic-hour',
  request: Type.Object({ serviceIds: Type.Array(Type.String()) }),
  reply: Type.Array(SiteHourSchema),
  limits: { requestBytes: megabytes, replyBytes: 2 * megabytes, timeoutMs: 5000, perPeer: 8 },
})
