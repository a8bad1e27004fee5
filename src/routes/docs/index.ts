import type { FastifyInstance } from 'fastify'
import type { RouteContext } from '../context.js'
import type { Documentation } from '../openapi.js'
import { contentPolicy, pageFiles } from './page.js'
import { serve } from '../serve.js'

/** Serves `/openapi.json`, and the documentation page under `/docs`. */
export function registerDocsRoutes(app: FastifyInstance, context: RouteContext): void {
  let made: Promise<Documentation> | undefined
  const documentation = () => {
    made ??= import('../openapi.js').then(({ createDocumentation }) => createDocumentation(context))
    return made
  }
  app.addHook('onClose', async () => {
    await (await made)?.page.close()
  })

  serve(app, { route: 'GET /openapi.json', role: 'view' }, async (_request, reply) => {
    const { document } = await documentation()
    reply.raw.setHeader('Content-Type', 'application/json')
    return reply.send(document)
  })

  for (const [url, { type, content }] of Object.entries(pageFiles)) {
    serve(app, { route: `GET /${url.slice(1)}`, role: 'admin' }, (_request, reply) =>
      reply.headers({ 'Content-Type': type, 'Content-Security-Policy': contentPolicy }).send(content),
    )
  }
  serve(app, { route: 'GET /docs/guide.json', role: 'admin' }, async (_request, reply) => {
    const { readGuide } = await import('./guide.js')
    return reply
      .type('application/json')
      .send(Buffer.from(JSON.stringify(await readGuide(context.backend.daemon.version))))
  })
  // Serves Swagger UI's static files and the OpenAPI document that the page displays.
  serve(app, { route: 'GET /docs/*', role: 'admin' }, async (request, reply) => {
    const { page } = await documentation()
    reply.hijack()
    page.routing(request.raw, reply.raw)
  })
}
