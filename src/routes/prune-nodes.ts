import type { FastifyInstance } from 'fastify'
import { mapLimit } from '../env/map-limit.js'
import { findNode } from '../manager/control/lookup.js'
import { errorText, SwarmError } from '../model/errors.js'
import type { Node } from '../model/objects.js'
import { pruneCall, type PruneReport } from '../wire/calls/prune-call.js'
import type { SwarmBackend } from './backend.js'
import type { RouteContext } from './context.js'
import { sendJson } from './http/response.js'
import { pruneOperations, type PruneResult } from './schema/prune.js'
import { serveWithPlan } from './serve.js'

const nodesAtOnce = 32

interface Target {
  readonly nodeId: string
  readonly hostname: string
  /** Its errors name the node. */
  readonly prune: (dryRun: boolean) => Promise<PruneReport>
}

/** The route behind `skep prune`. */
export function pruneNodesRoute(app: FastifyInstance, { backend: { swarm, daemon } }: RouteContext): void {
  serveWithPlan(app, ...pruneOperations, async ({ definition, query }, reply) => {
    const dryRun = definition.isReadOnly === true
    const { node = '' } = query
    await swarm.resumeForRemoval?.()
    const { disk } = swarm
    const { nodeId } = swarm.status()
    const own = disk && nodeId !== undefined ? local(disk, nodeId, daemon.hostname) : undefined
    const isOwn = node === '' ? swarm.localManager() === undefined : [nodeId, daemon.hostname].includes(node)
    if (own !== undefined && isOwn) return sendJson(reply, await pruneAll([own], dryRun))
    const { view } = await swarm.manager()
    const nodes = (node === '' ? view.nodes.list() : [findNode(view, node)]).filter(({ witness }) => !witness)
    // This node needs no tunnel, and a manager that has only just resumed has no session for one.
    const targets = nodes.map((node) => (node.id === own?.nodeId ? own : remote(swarm, node)))
    return sendJson(reply, await pruneAll(targets, dryRun))
  })
}

function local(disk: Pick<Target, 'prune'>, nodeId: string, hostname: string): Target {
  const fail = (cause: unknown) => Promise.reject(new Error(`${hostname}: ${errorText(cause)}`, { cause }))
  return { nodeId, hostname, prune: (dryRun) => disk.prune(dryRun).catch(fail) }
}

function remote(swarm: SwarmBackend, { id, description, status }: Node): Target {
  const hostname = description?.Hostname ?? id
  return {
    nodeId: id,
    hostname,
    async prune(dryRun) {
      if (status.state !== 'ready') throw new SwarmError('Unavailable', `${hostname} is ${status.state}`)
      return swarm.getCallee(id).call(pruneCall, { dryRun }, { purpose: 'skep prune' })
    },
  }
}

async function pruneAll(targets: readonly Target[], dryRun: boolean): Promise<PruneResult> {
  const collator = new Intl.Collator('en', { numeric: true })
  const sorted = targets.toSorted((a, b) => collator.compare(a.hostname, b.hostname))
  const results = await Promise.all(
    mapLimit(sorted, nodesAtOnce, async ({ prune, ...node }) => {
      try {
        const { warnings, ...report } = await prune(dryRun)
        return {
          nodes: [{ ...report, ...node }],
          errors: warnings.map((text) => `${node.hostname}: ${text}`),
        }
      } catch (error) {
        return { nodes: [], errors: [errorText(error)] }
      }
    }),
  )
  return { nodes: results.flatMap(({ nodes }) => nodes), errors: results.flatMap(({ errors }) => errors) }
}
