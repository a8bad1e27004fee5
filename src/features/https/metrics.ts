import { siteStates } from './manager/problems.js'
import type { Collector } from '../../daemon/metrics/collector.js'

/** The certificate of each host name in a label `skep.http`. Every manager reports them. */
export const siteMetrics: Collector = (gauge) => {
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

  return (env, { swarm }) => {
    const view = swarm.localManager()?.view
    if (view === undefined) return
    for (const site of view.services.by('http', 'site')) {
      for (const { host, certificate, failure, expiresAtMs } of siteStates(
        { view, unixMs: env.nowMs() },
        site,
      )) {
        const labels = { host, service: site.spec.Name ?? '' }
        state.set({ ...labels, state: certificate, cause: failure?.cause ?? '' }, 1)
        if (expiresAtMs !== undefined) expiry.set(labels, expiresAtMs / 1000)
      }
    }
  }
}
