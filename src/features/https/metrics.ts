import { listSiteStates } from './manager/problems.js'
import { nodeLabelNames, type Collector } from '../../daemon/metrics/collector.js'
import { TrafficMeter } from './worker/traffic-meter.js'

/**
 * Prometheus metrics for sites. Every manager reports their certificates. Every node with a proxy reports the requests
 * that it has served.
 */
export const siteMetrics: Collector = (gauge, counter) => {
  const state = gauge(
    'skep_site_certificate_state',
    "1 for the state of a site's certificate, with the cause if it is missing or cannot be renewed",
    ['host', 'service', 'state', 'cause'],
  )
  const expiry = gauge(
    'skep_site_certificate_expiry_timestamp_seconds',
    "When a site's certificate expires, as Unix time",
    ['host', 'service'],
  )
  const ofSite = [...nodeLabelNames, 'service'] as const
  const requests = counter(
    'skep_site_requests_total',
    "Requests for a site that this node's proxies have answered",
    ofSite,
  )
  const errors = counter('skep_site_errors_total', 'Requests of a site that have failed', ofSite)

  return (env, { swarm, daemon }) => {
    const meter = swarm.workerParts.map(({ shared }) => shared).find((part) => part instanceof TrafficMeter)
    for (const { name: service, total } of meter?.totals ?? []) {
      const labels = { node_id: swarm.status().nodeId ?? '', hostname: daemon.hostname, service }
      requests.inc(labels, total.requests)
      errors.inc(labels, total.errors)
    }
    const view = swarm.localManager()?.view
    if (view === undefined) return
    for (const site of view.services.by('http', 'site')) {
      for (const { host, certificate, failure, expiresAtMs } of listSiteStates(
        { view, unixMs: env.nowMs() },
        site,
      )) {
        const labels = { host, service: site.spec.Name }
        state.set({ ...labels, state: certificate, cause: failure?.cause ?? '' }, 1)
        if (expiresAtMs !== undefined) expiry.set(labels, expiresAtMs / 1000)
      }
    }
  }
}
