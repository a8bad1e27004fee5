import type { FastifyInstance } from 'fastify'
import type { CreateBody } from '../../worker/engine/types.js'
import type { Plain, RouteContext } from '../context.js'
import { handOverWithBody } from '../engine.js'
import { parseForEngine, readBody } from '../http/body.js'
import { relay } from '../http/engine.js'
import { createContainer, needsEmulation } from './old-engines.js'
import { rewrite, type ContainerRewriter } from './rewriter.js'

/** Handles `docker create`: passes the request body through each `ContainerRewriter`, then sends it to the engine. */
export function createRoute(
  app: FastifyInstance,
  { env, backend: { engine, swarm } }: RouteContext,
  rewriters: readonly ContainerRewriter[],
): void {
  app.post<Plain>(
    '/containers/create',
    {
      schema: { hide: true },
      onRequest: async (request, reply) => {
        const bytes = await readBody(env, request.raw, request.routeOptions.bodyLimit)
        const asked = parseForEngine<CreateBody>(bytes)
        const body = await rewrite(rewriters, asked, (rewriter, value) => rewriter.create?.(value) ?? value)
        const create = (final: CreateBody) => createContainer(engine, request, final)
        const response = await swarm.attachments?.create(body, create)
        if (response !== undefined) return relay(reply, response)
        if (body === asked && !needsEmulation(engine, body))
          return handOverWithBody(engine, request, reply, bytes)
        return relay(reply, await create(body))
      },
    },
    (_request, reply) => reply,
  )
}
