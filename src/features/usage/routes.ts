import type { FastifyInstance } from 'fastify'
import { findNode } from '../../manager/control/lookup.js'
import type { Plain } from '../../routes/context.js'
import { sendJson } from '../../routes/http/response.js'
import { usageOperation } from '../../routes/schema/usage.js'
import { selectServices } from '../../routes/status.js'

/** The route behind `skep top` and the dashboard's charts. */
export function usageRoute(app: FastifyInstance): void {
  app.get<Plain>('/skep/v1/usage', { schema: usageOperation }, async ({ access, query }, reply) => {
    const { view } = await access.manager()
    const { name = '', node = '' } = query
    const selection = {
      ...(name !== '' && { serviceIds: selectServices(view, name).map(({ id }) => id) }),
      ...(node !== '' && { node: findNode(view, node) }),
    }
    // Imported lazily, because it loads the scheduler's code, which workers never need.
    const { collectUsage } = await import('./manager/collect.js')
    return sendJson(reply, await collectUsage(access, view, selection))
  })
}
