import type { FastifyInstance } from 'fastify'
import { withDeadline } from '../env/deadline.js'
import { fileIdentity } from '../env/file-identity.js'
import { errorText } from '../model/errors.js'
import type { Node } from '../model/objects.js'
import { invoke } from '../wire/transfer/calls.js'
import { volumeCalls } from '../wire/transfer/volume-calls.js'
import type { Plain, RouteContext } from './context.js'
import { lines } from './http/query.js'
import { sendJson } from './http/response.js'
import { inTurns } from './in-turns.js'
import { pathOperations as operations } from './schema/path.js'

const nodeTimeoutMs = 10_000
const nodesAtOnce = 100

/** Lets `skep deploy` find out where the sources of bind mounts are. */
export function pathRoutes(app: FastifyInstance, context: RouteContext): void {
  const { swarm, daemon } = context.backend

  app.get<Plain>('/skep/v1/path', { schema: operations.compare }, async ({ query }, reply) => {
    const { path = '', identity = '' } = query
    const same = (await fileIdentity(path)) === identity
    return sendJson(reply, { nodeId: swarm.status().nodeId, hostname: daemon.hostname, same })
  })

  app.get<Plain>('/skep/v1/paths', { schema: operations.find }, async ({ query }, reply) => {
    const { view } = await swarm.manager()
    const nodes = view.nodes.list().filter(({ witness }) => witness !== true)
    const asked = inTurns(nodes, nodesAtOnce, (node) => findOn(context, node, lines(query, 'paths')))
    return sendJson(reply, { nodes: await Promise.all(asked) })
  })
}

async function findOn({ env, backend }: RouteContext, node: Node, paths: readonly string[]) {
  const named = { nodeId: node.id, hostname: node.description?.Hostname || node.id }
  if (node.status.state !== 'ready') return named
  const peer = { name: node.id, openTunnel: () => backend.swarm.connectToEngine(node.id, 'skep deploy') }
  try {
    const found = await withDeadline(env, nodeTimeoutMs, (signal) =>
      invoke({ peer, call: volumeCalls.findPaths, args: [...paths] }, signal),
    )
    return { ...named, paths: paths.filter((path) => found.includes(path)) }
  } catch (error) {
    env.log.warn({ node: node.id, err: errorText(error) }, 'cannot look for paths')
    return named
  }
}
