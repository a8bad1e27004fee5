import type { FastifyInstance } from 'fastify'
import { findNode } from '../../manager/control/lookup.js'
import { badRequest } from '../../model/errors.js'
import { completeTime, parseTime } from '../../model/text/time.js'
import type { RouteContext } from '../../routes/context.js'
import { sendJson } from '../../routes/http/response.js'
import { usageHistoryOperation, usageOperation } from '../../routes/schema/usage.js'
import { selectServices } from '../../routes/status.js'
import { serve } from '../../routes/serve.js'

const dayMs = 86_400_000

/** The routes behind `skep usage` and the dashboard's charts. */
export function registerUsageRoutes(app: FastifyInstance, { env }: RouteContext): void {
  serve(app, usageHistoryOperation, async ({ access, query }, reply) => {
    const untilMs = parseTimeParameter('until', query.until) ?? env.nowMs()
    const sinceMs = parseTimeParameter('since', query.since) ?? untilMs - dayMs
    if (sinceMs >= untilMs) throw badRequest('since must be before until, which is now by default')
    const { view } = await access.manager()
    const { name = '', node = '' } = query
    const selection = {
      sinceMs,
      untilMs,
      name,
      services: selectServices(view, name),
      node: node === '' ? undefined : findNode(view, node),
    }
    const { collectHistory } = await import('./manager/collect-history.js')
    return sendJson(reply, await collectHistory(env, access, view, selection))
  })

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

function parseTimeParameter(name: string, text = ''): number | undefined {
  if (text === '') return undefined
  const ms = parseTime(completeTime(text, 'utc'))
  if (ms === undefined) throw badRequest(`${name} must be a time, such as 2027-01-31T09:30:00Z`)
  return ms
}
