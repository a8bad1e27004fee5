import type { FastifyInstance } from 'fastify'
import { findNode } from '../../manager/control/lookup.js'
import { sendJson } from '../../routes/http/response.js'
import { usageOperation } from '../../routes/schema/usage.js'
import { selectServices } from '../../routes/status.js'
import { serve } from '../../routes/serve.js'

/** The route behind `skep usage` and the dashboard's charts. */
export function registerUsageRoute(app: FastifyInstance): void {
  serve(app, usageOperation, async ({ access, query }, reply) => {
    const { view, wholeView, parts } = await access.manager()
    const { name = '', node = '' } = query
    const selection = {
      lastHour: query.lastHour,
      ...(name !== '' && { serviceIds: selectServices(view, name).map(({ id }) => id) }),
      ...(node !== '' && { node: findNode(view, node) }),
    }
    // Imported lazily, because it loads the scheduler's code, which workers never need.
    const { collectUsage } = await import('./manager/collect.js')
    // The proxies count per service, so a report for one node has no traffic.
    const counted = node === '' ? selectServices(view, name).map(({ id }) => id) : []
    const [usage, traffic] = await Promise.all([
      collectUsage(access, view, selection),
      parts
        .find((part) => 'readTraffic' in part)
        ?.readTraffic?.(wholeView, (id) => access.getCallee(id), counted),
    ])
    return sendJson(reply, {
      ...usage,
      services: usage.services.map((row) => {
        const site = traffic?.sites.get(row.serviceId)
        return { ...row, traffic: site && { requests: site.requests, errors: site.errors } }
      }),
      warnings: [...usage.warnings, ...(traffic?.warnings ?? [])],
    })
  })
}
