import type { FastifyInstance } from 'fastify'
import { fileIdentity } from '../env/file-identity.js'
import type { Plain, RouteContext } from './context.js'
import { sendJson } from './http/response.js'
import { pathOperation } from './schema/path.js'

/** Lets `skep deploy` check whether this node sees the same files as the client. */
export function pathRoute(app: FastifyInstance, { backend: { swarm, daemon } }: RouteContext): void {
  app.get<Plain>('/skep/v1/path', { schema: pathOperation }, async ({ query }, reply) => {
    const { path = '', identity = '' } = query
    const same = (await fileIdentity(path)) === identity
    return sendJson(reply, { nodeId: swarm.status().nodeId, hostname: daemon.hostname, same })
  })
}
