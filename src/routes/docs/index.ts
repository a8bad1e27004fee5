import type { FastifyInstance } from 'fastify'
import type { RouteContext } from '../context.js'
import type { Documentation } from '../openapi.js'
import { contentPolicy, pageFiles } from './page.js'

/** Serves `/openapi.json`, and the documentation page under `/docs`. */
export function docsRoutes(app: FastifyInstance, context: RouteContext): void {
  let made: Promise<Documentation> | undefined
  const documentation = () => {
    made ??= import('../openapi.js').then(({ createDocumentation }) => createDocumentation(context))
    return made
  }
  app.addHook('onClose', async () => {
    await (await made)?.page.close()
  })

  app.get('/openapi.json', async (_request, reply) => {
    const { document } = await documentation()
    reply.raw.setHeader('Content-Type', 'application/json')
    return reply.send(document)
  })

  for (const [url, { type, content }] of Object.entries(pageFiles)) {
    app.get(url, (_request, reply) =>
      reply.headers({ 'Content-Type': type, 'Content-Security-Policy': contentPolicy }).send(content),
    )
  }
  // Serves Swagger UI's static files and the OpenAPI document that the page displays.
  app.get('/docs/*', async (request, reply) => {
    const { page } = await documentation()
    reply.hijack()
    page.routing(request.raw, reply.raw)
  })
}
