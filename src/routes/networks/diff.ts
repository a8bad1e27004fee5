import type { FastifyInstance } from 'fastify'
import type { Plain, RouteContext } from '../context.js'
import { sendJson } from '../http/response.js'
import { networkDiffOperation } from '../schema/network-diff.js'

/** The route behind `skep net diff`: compares this node's kernel with the desired network state. Works on any node. */
export function networkDiffRoute(app: FastifyInstance, { backend: { network } }: RouteContext): void {
  app.get<Plain>('/skep/v1/network/diff', { schema: networkDiffOperation }, async ({ query }, reply) =>
    sendJson(reply, await network.diff(query['network'] || undefined)),
  )
}
