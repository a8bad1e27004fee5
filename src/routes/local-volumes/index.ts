import type { FastifyInstance } from 'fastify'
import { findNode } from '../../manager/control/lookup.js'
import { findMove, requireOnlyCopy } from '../../manager/control/volume-moves.js'
import { formatSecond, toMarker } from '../../model/volumes/data-check.js'
import { badRequest, SwarmError } from '../../model/errors.js'
import {
  parseVolumeName,
  replicaName,
  volumeKey,
  type VolumeName,
} from '../../model/volumes/local-volumes.js'
import {
  getHostname,
  type Node,
  type DataMarker,
  type RestoreRecovery,
  type Task,
  type VolumeMove,
} from '../../model/objects.js'
import { argv, quoteCommand } from '../../model/text/shell.js'
import { volumeNamePattern } from '../../model/volumes/volume-move.js'
import { listCopies } from '../../manager/data/copies.js'
import { listAnonymousTargets } from '../../manager/data/anonymous.js'
import { findDeclaringSpec } from '../../manager/data/mounts.js'
import { findLeaseEndMs, restoreWarnings } from '../../manager/data/leases.js'
import type { View } from '../../store/schema.js'
import type { InspectData } from '../../wire/calls/inspect-data.js'
import type { RequestAccess } from '../access/request-access.js'
import type { RouteContext } from '../context.js'
import { sendJson } from '../http/response.js'
import { localVolumeOperations as operations, type VolumeMoveResponse } from '../schema/local-volumes.js'
import { createInspector, listVolumes } from './list.js'
import { removeVolume } from './remove.js'
import { serve, serveWithPlan } from '../serve.js'
import { listLackingVolumes, listWaitingReplicas } from '../../manager/data/moves.js'

/** The routes behind `skep volume`. They work on any manager. */
export function registerLocalVolumeRoutes(app: FastifyInstance, context: RouteContext): void {
  const { swarm } = context.backend
  // Reads a volume move after a write. The new `manager()` call waits until a follower has caught up with that write.
  const readMove = async (id: string) => describeMove((await swarm.manager()).view, id)

  serve(app, operations.list, async ({ access, query }, reply) => {
    const { view } = await access.manager()
    const names = query.names?.length ? query.names : undefined
    const { volumes, warnings } = await listVolumes(access, view, { ...query, names })
    const { restriction } = access
    const shown = volumes
      .filter(({ name }) => restriction?.seesLocalVolume(name) ?? true)
      // Hide two fields from a restricted user. `stackName` may name another stack, if the volume was granted to the
      // user's stack. `options` may hold a password.
      .map((volume) => (restriction ? { ...volume, stackName: undefined, options: undefined } : volume))
    return sendJson(reply, { volumes: shown, warnings })
  })
  serveWithPlan(app, operations.remove, operations.planRemoval, async (request, reply) => {
    const {
      access,
      definition,
      params: { id: name },
      query: { node },
    } = request
    if (!volumeNamePattern.test(name))
      throw badRequest(
        `${name} is not the name of a volume. Skep never deletes a host's path: do that on its node`,
      )
    // An empty value must not widen a deletion to all nodes.
    if (node === '') throw badRequest('the parameter node is empty: name a node, or leave it out')
    let nodeId: string | undefined
    if (node !== undefined) {
      const { view } = await access.manager()
      nodeId = findReadyNode(view, node).id
    }
    return sendJson(reply, await removeVolume(access, name, nodeId, definition.isReadOnly === true))
  })
  serve(app, operations.use, async ({ access, query }, reply) => {
    const { view, control } = await access.manager()
    const { volume: name } = query
    const node = findReadyNode(view, query.node)
    const marker = await readMarker(createInspector(context.env, access), node, parseVolumeName(name))
    const { former, oldSinceMs } = await control.useVolume({
      name,
      nodeId: node.id,
      from: query.from || undefined,
      marker,
    })
    const lastUsedMs = marker.atMs || oldSinceMs
    return sendJson(reply, {
      node: { nodeId: node.id, hostname: getHostname(node) },
      ...(lastUsedMs !== undefined && { lastUsedAt: formatSecond(lastUsedMs) }),
      former,
    })
  })
  serve(app, operations.forget, async ({ access, query }, reply) => {
    const { control } = await access.manager()
    const args = { name: query.volume, node: query.node || undefined }
    return sendJson(reply, await control.forgetVolume(args))
  })
  serve(app, operations.move, async ({ access, query }, reply) => {
    const { view, control } = await access.manager()
    const { volume: name, to, replace } = query
    const from = query.from || (await findUnrecorded(access, view, name))
    const { id } = await control.moveVolume({ name, from, to, replace, author: access.caller.name })
    return sendJson(reply, await readMove(id))
  })
  serve(app, operations.inspect, async ({ params }, reply) => sendJson(reply, await readMove(params.id)))
  serve(app, operations.cancel, async ({ access, params }, reply) => {
    const { control } = await access.manager()
    const { id } = await control.cancelVolumeMove({ ref: params.id })
    return sendJson(reply, await readMove(id))
  })
}

/**
 * Finds a node like `findNode`. If a host has joined the swarm again, two nodes have its hostname, and this prefers the
 * one that is ready.
 */
export function findReadyNode(view: View, ref: string): Node {
  const [node, ...others] = view.nodes
    .by('name', ref.toLowerCase())
    .filter(({ status }) => status.state === 'ready')
  return node !== undefined && others.length === 0 ? node : findNode(view, ref)
}

/**
 * Asks a node for the `DataMarker` on a volume's directory, which identifies the directory and its last use.
 * @throws {SwarmError} Unavailable if the node does not respond; NotFound if it lacks the volume.
 */
async function readMarker(inspect: InspectData, node: Node, volume: VolumeName): Promise<DataMarker> {
  const [facts] = (await inspect(node, [volume])) ?? []
  const subject = `${volumeKey(volume)} on ${getHostname(node)}`
  if (facts === undefined)
    throw new SwarmError(
      'Unavailable',
      `cannot look at ${subject}, because the node does not answer: bring it back first`,
    )
  if (facts.exists) return toMarker(facts)
  throw new SwarmError(
    'NotFound',
    `there is no ${subject}: put the data there first, or run ${quoteCommand(argv('skep volume forget', volume.source))} to start without it`,
  )
}

/**
 * Asks the nodes which of them has a volume that the store has no record of, such as one that no task has used.
 * @returns the node's ID, or undefined if the store already knows the volume or the name is invalid.
 */
async function findUnrecorded(access: RequestAccess, view: View, name: string): Promise<string | undefined> {
  if (!volumeNamePattern.test(name) || listCopies(view, parseVolumeName(name)).length > 0) return undefined
  const { volumes } = await listVolumes(access, view, { skipSizes: true, names: [name] })
  const copies = volumes.filter((volume) => volume.name === name)
  return requireOnlyCopy(name, copies).nodeId
}

export function describeMove(view: View, ref: string): VolumeMoveResponse {
  const move = findMove(view, ref)
  const { volumes, from, to, state } = move
  const tasks = volumes.flatMap((name) => view.tasks.by('localVolume', volumeKey(parseVolumeName(name))))
  const warnings = warnOfAnonymousVolumes(
    view,
    tasks.filter(({ nodeId }) => nodeId === from.nodeId),
  )
  return {
    id: move.id,
    volumes,
    from,
    to,
    state,
    totalBytes: move.totalBytes,
    copiedBytes: move.copiedBytes,
    error: move.error ?? '',
    setAsideVolumes: move.setAsideVolumes,
    waiting: listWaitingReplicas(view, move),
    ...(warnings.length > 0 && { warnings }),
    ...describeRestore(view, move),
  }
}

function warnOfAnonymousVolumes(view: View, tasks: readonly Task[]): string[] {
  const warnings = new Set<string>()
  for (const task of tasks) {
    for (const target of listAnonymousTargets(findDeclaringSpec(view, task), [task]))
      warnings.add(`${replicaName(task)} loses its files in ${target}, because anonymous volumes do not move`)
  }
  return [...warnings]
}

/** Returns the fields that only a restore has, or undefined for an ordinary move. */
function describeRestore(view: View, move: VolumeMove) {
  const { restore, recovery } = move
  if (restore === undefined) return undefined
  const lacking = listLackingVolumes(view, move)
  const leaseEndMs = findLeaseEndMs(view, move)
  return {
    restoredFrom: formatSecond(restore.snapshot.atMs),
    ...(lacking.length > 0 && { lacking }),
    warnings: restoreWarnings(view, move),
    ...(leaseEndMs !== undefined && { leaseEndsAt: formatSecond(leaseEndMs) }),
    ...(recovery && { recovery: describeRecovery(recovery, restore.replica) }),
  }
}

function describeRecovery({ step, restarted, awaited = '', obstacle = '' }: RestoreRecovery, replica = '') {
  return { replica, step, restarted, awaited, obstacle }
}
