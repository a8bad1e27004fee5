import type { FastifyInstance } from 'fastify'
import { findService } from '../../manager/control/lookup.js'
import { currentRevision, revisionsOf } from '../../manager/policy/revisions.js'
import { notFound } from '../../model/errors.js'
import { isSite, routesOf, urlOf } from '../../model/sites.js'
import { formatTime } from '../../model/time.js'
import { sendJson } from '../../routes/http/response.js'
import { probeOperation, trafficOperation } from '../../routes/schema/sites.js'
import { selectServices } from '../../routes/status.js'
import { serve } from '../../routes/serve.js'

export function siteRoutes(app: FastifyInstance): void {
  trafficRoute(app)
  probeRoute(app)
}

/** The route behind the dashboard's graphs of sites. */
function trafficRoute(app: FastifyInstance): void {
  serve(app, trafficOperation, async ({ access, query }, reply) => {
    const { view, wholeView } = await access.manager()
    const services = selectServices(view, query.name ?? '').filter(({ spec }) => isSite(spec.Labels))
    const { readTrafficHour } = await import('./manager/traffic.js')
    const ids = services.map(({ id }) => id)
    const { hours, warnings } = await readTrafficHour(wholeView, (id) => access.calleeOf(id), ids)
    const sites = services.map((service) => {
      const revisions = [...revisionsOf(view, service.id), currentRevision(view, service)]
      const { requests = [], errors = [] } = hours.get(service.id) ?? {}
      return {
        serviceId: service.id,
        requests,
        errors,
        deployedAt: revisions.map(({ setAtMs }) => formatTime(setAtMs)),
      }
    })
    return sendJson(reply, { sites, warnings })
  })
}

/** The route that tries a site on demand. It needs neither DNS nor a certificate. */
export function probeRoute(app: FastifyInstance): void {
  serve(app, probeOperation, async ({ access, params, query }, reply) => {
    const { view, wholeView } = await access.manager()
    const service = findService(view, params.id)
    const { spec } = service
    const route = routesOf(spec.Labels).find((one) => urlOf(one, spec.Labels) === query.url)
    if (route === undefined)
      throw notFound('site', query.url, `service ${spec.Name} has no route with this URL`)
    // Imported lazily, because workers never need the manager's code.
    const { probe } = await import('./manager/probe.js')
    const { fault: reason } = await probe(wholeView, (id) => access.calleeOf(id), service, route)
    return sendJson(reply, { reached: reason === undefined, ...(reason !== undefined && { reason }) })
  })
}
