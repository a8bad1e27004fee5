import type { FastifyInstance } from 'fastify'
import { Type } from 'typebox'
import { doctorPath } from '../worker/agent/index.js'
import type { Finding } from '../worker/doctor/index.js'
import { sendThrough } from '../worker/engine/docker/connection.js'
import { withDeadline } from '../env/deadline.js'
import type { Env } from '../env/env.js'
import { errorText, SwarmError } from '../model/errors.js'
import type { Node } from '../model/objects.js'
import { Shape } from '../model/shape.js'
import { plain } from '../wire/index.js'
import type { SwarmBackend } from './backend.js'
import type { Plain, RouteContext } from './context.js'
import { sendJson } from './http/response.js'
import { strictBoolean } from './http/query.js'
import { inTurns } from '../env/in-turns.js'
import { doctorOperation, FindingSchema } from './schema/doctor.js'

interface ExaminedNode {
  readonly nodeId: string
  readonly hostname: string
  readonly findings: readonly Finding[]
}

/** How long to wait for another node's results. Must be longer than a node takes to run all its checks. */
const nodeTimeoutMs = 15_000
/** Maximum number of nodes to query concurrently. */
const nodesAtOnce = 100

/** The route behind `skep doctor`: runs the health checks on this node, or on all nodes. */
export function doctorRoute(app: FastifyInstance, { env, backend }: RouteContext): void {
  const { swarm, daemon, examine } = backend
  app.get<Plain>(doctorPath, { schema: doctorOperation }, async ({ query }, reply) => {
    const { nodeId } = swarm.status()
    const others = strictBoolean(query, 'all') ? otherNodes(swarm, nodeId) : []
    const nodes = await Promise.all([
      examine().then((findings) => ({ nodeId, hostname: daemon.hostname, findings })),
      ...inTurns(others, nodesAtOnce, (node) => examineRemote(env, swarm, node)),
    ])
    return sendJson(reply, { nodes })
  })
}

/**
 * Returns all other nodes, sorted by name. Works without a leader, because the doctor must report that problem too.
 * @throws {SwarmError} Unavailable if this node is not a manager.
 */
function otherNodes(swarm: SwarmBackend, ownId: string): readonly Node[] {
  const manager = swarm.localManager()
  if (manager === undefined) {
    throw new SwarmError('Unavailable', 'This node is not a swarm manager, so it cannot ask other nodes.')
  }
  return manager.view.nodes
    .list()
    .filter(({ id }) => id !== ownId)
    .toSorted((a, b) => (nameOf(a) < nameOf(b) ? -1 : 1))
}

const nameOf = ({ id, description }: Node): string => description?.Hostname ?? id

/** Runs the checks on another node. Never rejects: if the node does not respond, that is reported as a failed check. */
async function examineRemote(env: Env, swarm: SwarmBackend, node: Node): Promise<ExaminedNode> {
  const hostname = nameOf(node)
  try {
    const findings = await withDeadline(env, nodeTimeoutMs, (signal) => ask(swarm, node.id, signal))
    return { nodeId: node.id, hostname, findings }
  } catch (error) {
    const silent: Finding = {
      check: 'node',
      result: 'fail',
      measured: `${hostname} does not answer: ${errorText(error)}`,
      fix: `Start skepd there: \`systemctl start skepd\`. If the node is gone for good, run \`${removal(node)}\``,
    }
    return { nodeId: node.id, hostname, findings: [silent] }
  }
}

/** Returns the command that removes a node. A manager must be demoted first, so that it leaves Raft. */
function removal({ id, role }: Node): string {
  const remove = `docker node rm --force ${id}`
  return role === 'manager' ? `docker node demote ${id} && ${remove}` : remove
}

/**
 * Size limit for another node's response. Nodes are not trusted, so responses are also validated and stripped of
 * terminal escape sequences.
 */
const maxResponseBytes = 256 * 1024
const ResponseSchema = Type.Array(FindingSchema)
const responseShape = new Shape(ResponseSchema)

async function ask(swarm: SwarmBackend, nodeId: string, signal: AbortSignal): Promise<readonly Finding[]> {
  const dialer = {
    connect: () => swarm.connectToEngine(nodeId, 'skep doctor'),
    unreachable: (error: unknown) => new SwarmError('Unavailable', errorText(error), { cause: error }),
  }
  const { status, body } = await sendThrough(dialer, { method: 'GET', path: doctorPath }, signal)
  const chunks: Buffer[] = []
  let size = 0
  for await (const chunk of body as AsyncIterable<Buffer>) {
    size += chunk.length
    if (size > maxResponseBytes) throw new Error('its answer is too long')
    chunks.push(chunk)
  }
  if (status === 403) throw new Error('its skepd is too old for `skep doctor`')
  const response: unknown = JSON.parse(Buffer.concat(chunks).toString())
  if (!responseShape.validate(response)) throw new Error('its answer is malformed')
  return plain(ResponseSchema, response) as readonly Finding[]
}
