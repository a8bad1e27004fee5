import type { FastifyInstance } from 'fastify'
import { findService } from '../../manager/control/lookup.js'
import { currentRevision, revisionsOf } from '../../manager/policy/revisions.js'
import { errorText, SwarmError } from '../../model/errors.js'
import { hostnameOf } from '../../model/objects.js'
import { isSimulatedNode } from '../../model/simulated-nodes.js'
import { isSite, routesOf, urlOf } from '../../model/sites.js'
import { runsAsDesired } from '../../model/task-predicates.js'
import { formatTime } from '../../model/time.js'
import { probeCall, type SiteProbe } from './calls.js'
import type { RequestAccess } from '../../routes/access/request-access.js'
import type { View } from '../../store/store.js'
import type { Plain, WithId } from '../../routes/context.js'
import { sendJson } from '../../routes/http/response.js'
import { probeOperation, trafficOperation } from '../../routes/schema/sites.js'
import { selectServices } from '../../routes/status.js'

/** A swarm may have a proxy on every node. */
const maxProxies = 3

export function siteRoutes(app: FastifyInstance): void {
  trafficRoute(app)
  probeRoute(app)
}

/** The route behind the dashboard's graphs of sites. */
function trafficRoute(app: FastifyInstance): void {
  app.get<Plain>('/skep/v1/traffic', { schema: trafficOperation }, async ({ access, query }, reply) => {
    const { view, wholeView } = await access.manager()
    const services = selectServices(view, query['name'] ?? '').filter(({ spec }) => isSite(spec.Labels))
    const { readTrafficHour } = await import('./manager/traffic.js')
    const ids = services.map(({ id }) => id)
    const { hours, warnings } = await readTrafficHour(wholeView, (id) => access.calleeOf(id), ids)
    const sites = services.map((service) => {
      const revisions = [...revisionsOf(view, service.id), currentRevision(view, service)]
      return { ...hours.get(service.id), deployedAt: revisions.map(({ setAtMs }) => formatTime(setAtMs)) }
    })
    return sendJson(reply, { sites, warnings })
  })
}

/** The route with which `skep deploy` tries a site. It needs neither DNS nor a certificate. */
export function probeRoute(app: FastifyInstance): void {
  app.get<WithId>(
    '/skep/v1/services/:id/probe',
    { schema: probeOperation },
    async ({ access, params, query }, reply) => {
      const { view, wholeView } = await access.manager()
      const { id, spec } = findService(view, params.id)
      const route = routesOf(spec.Labels).find((one) => urlOf(one, spec.Labels) === query['url'])
      if (route === undefined)
        throw new SwarmError('NotFound', `service ${spec.Name} has no route with this URL`)
      const taskIds = view.tasks.by('service', id).flatMap((task) => (runsAsDesired(task) ? task.id : []))
      const reason = await faultOf(access, wholeView, { host: route.host, path: route.path, taskIds })
      return sendJson(reply, { reached: reason === undefined, ...(reason !== undefined && { reason }) })
    },
  )
}

/** Every proxy that is asked must reach the site, but one node's answer is enough. */
async function faultOf(access: RequestAccess, view: View, probe: SiteProbe): Promise<string | undefined> {
  // Imported lazily, because workers never need the manager's code.
  const { proxyNodes } = await import('./manager/proxy-state.js')
  const nodes = proxyNodes(view).slice(0, maxProxies)
  if (nodes.length === 0) return 'no proxy is running on a node that is ready'
  const results = await Promise.all(
    nodes.map(async (node) => {
      const proxy = `the proxy on ${hostnameOf(node)}`
      try {
        // A simulated node has no network, and its tasks succeed at everything.
        const { fault } = isSimulatedNode(node) ? {} : await access.calleeOf(node.id).call(probeCall, probe)
        return { hasAnswered: true, fault: fault && `${proxy} ${fault}` }
      } catch (error) {
        return { hasAnswered: false, fault: `cannot ask ${proxy}: ${errorText(error)}` }
      }
    }),
  )
  const answers = results.filter(({ hasAnswered }) => hasAnswered)
  return (answers.length > 0 ? answers : results).find(({ fault }) => fault)?.fault
}
