import type { FastifyInstance } from 'fastify'
import type { RouteContext } from '../context.js'
import { createRoute } from './create.js'
import { hostPortRewriter } from './host-ports.js'
import { inspectRoutes } from './inspect.js'
import { lifeCycleRoutes } from './life-cycle.js'
import { networkRewriter } from './networks.js'
import { socketMountRewriter } from './socket-mounts.js'

/** Registers the container routes whose requests or responses Skep modifies. */
export function containerRoutes(app: FastifyInstance, context: RouteContext): void {
  // Order matters: the host port rewriter needs the addresses that the network rewriter adds.
  const rewriters = [networkRewriter(context), hostPortRewriter(context), socketMountRewriter(context)]
  createRoute(app, context, rewriters)
  inspectRoutes(app, context, rewriters)
  lifeCycleRoutes(app, context)
}
