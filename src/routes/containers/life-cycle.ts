import type { FastifyInstance } from 'fastify'
import type { RouteContext, WithId } from '../context.js'
import { handOver } from '../engine.js'
import { relay } from '../http/engine.js'

/** The routes to intercept, as [HTTP method, path, `ContainerAttachments` method that wraps the engine call]. */
const routes = [
  ['POST', '/containers/:id/start', 'start'],
  ['POST', '/containers/:id/restart', 'start'],
  ['POST', '/containers/:id/stop', 'update'],
  ['POST', '/containers/:id/kill', 'update'],
  ['POST', '/containers/:id/rename', 'update'],
  ['DELETE', '/containers/:id', 'update'],
] as const

/**
 * Handles requests that change a container's addresses or names in swarm networks. Requests for containers outside
 * these networks go straight to the engine.
 */
export function lifeCycleRoutes(app: FastifyInstance, { backend: { engine, swarm } }: RouteContext): void {
  for (const [method, url, around] of routes) {
    app.route<WithId>({
      method,
      url,
      schema: { hide: true },
      onRequest: async (request, reply) => {
        const { params, url: path, apiVersion } = request
        const response = await swarm.attachments?.[around](params.id, () =>
          engine.call({ method, path, apiVersion }),
        )
        return response === undefined ? handOver(engine, request, reply) : relay(reply, response)
      },
      handler: (_request, reply) => reply,
    })
  }
}
