import type { FastifyInstance } from 'fastify'
import { formatUnlockKey } from '../ca/index.js'
import { requireCluster } from '../model/cluster/cluster-of.js'
import { completeSwarmSpec } from '../model/cluster/swarm-update.js'
import type { RouteContext } from './context.js'
import { toSwarm } from './convert/swarm.js'
import { gateSwarmInit } from './decode/gates.js'
import { sendJson, sendNothing } from './http/response.js'
import { parseLenientBoolean, parseObjectVersion, parseRotateFlag } from './http/query.js'
import { swarmOperations as operations } from './schema/swarm.js'
import { serve } from './serve.js'

/** Behaviour: moby daemon/server/router/swarm, daemon/cluster/swarm.go. */
export function registerSwarmRoutes(
  app: FastifyInstance,
  { backend: { swarm }, events }: RouteContext,
): void {
  serve(app, operations.inspect, async (_request, reply) => {
    const manager = await swarm.manager()
    return sendJson(reply, toSwarm(requireCluster(manager.view), manager))
  })

  serve(app, operations.init, async ({ body, apiVersion }, reply) => {
    const nodeId = await swarm.init(gateSwarmInit(body, apiVersion))
    events.attach()
    return sendJson(reply, nodeId)
  })

  serve(app, operations.join, async ({ body }, reply) => {
    await swarm.join(body)
    events.attach()
    return sendNothing(reply)
  })

  serve(app, operations.leave, async ({ query }, reply) => {
    await swarm.leave(parseLenientBoolean(query, 'force'))
    return sendNothing(reply)
  })

  serve(app, operations.update, async ({ access, query, body }, reply) => {
    const version = parseObjectVersion(query, 'swarm')
    const rotations = {
      rotateWorkerToken: parseRotateFlag(query, 'rotateWorkerToken'),
      rotateManagerToken: parseRotateFlag(query, 'rotateManagerToken'),
      rotateManagerUnlockKey: parseRotateFlag(query, 'rotateManagerUnlockKey'),
    }
    const { control, view } = await access.manager()
    // Complete the spec before it is forwarded, because the leader may be a build that resets what is omitted. The
    // version check fails if the spec changes meanwhile.
    const spec = completeSwarmSpec(body, requireCluster(view).spec)
    await control.updateSwarm({ version, spec, isComplete: true, ...rotations })
    return sendNothing(reply)
  })

  serve(app, operations.unlockKey, async (_request, reply) => {
    const { view } = await swarm.manager()
    const { unlockKey } = requireCluster(view)
    return sendJson(reply, {
      UnlockKey: unlockKey === undefined ? '' : formatUnlockKey(Buffer.from(unlockKey, 'base64')),
    })
  })

  serve(app, operations.unlock, async ({ body }, reply) => {
    await swarm.unlock(body.UnlockKey ?? '')
    events.attach()
    return sendNothing(reply)
  })
}
