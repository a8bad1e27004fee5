import type { FastifyInstance } from 'fastify'
import type { Plain, RouteContext } from '../context.js'
import { sendJson } from '../http/response.js'
import { networkDiffOperation } from '../schema/network-diff.js'

/** What is wrong with this node's part in the swarm's networks. On any node. */
export function networkDiffRoute(app: FastifyInstance, { backend: { network } }: RouteContext): void {
  app.get<Plain>('/skep/v1/network/diff', { schema: networkDiffOperation }, async ({ query }, reply) =>
    sendJson(reply, await network.diff(query['network'] || undefined)),
  )
}
