// Validates and records the requests of `skep volume move`, which moves a local volume or a bind-mounted directory to
// another node. A control loop then does the copying (`transfer/volumes`).
// The store has a record of each "copy": a volume or directory on one node. Its `users` are the replicas, such as
// `db.1`, whose data is there. Those replicas follow the volume to its new node.

import { newId } from '../../env/id.js'
import { parseStoredConstraints, nodeMatches } from '../../model/placement/constraint.js'
import { clusterVersion, operationsFeature } from '../../model/cluster/cluster-version.js'
import { badRequest, wrongState, notFound } from '../../model/errors.js'
import {
  isFound,
  isBelow,
  isCurrent,
  isWithin,
  listSpecMounts,
  listTaskMounts,
  parseVolumeName,
  replicaName,
  parseServiceName,
  parseSlot,
  volumeKey,
  type VolumeName,
} from '../../model/volumes/local-volumes.js'
import { isDeclaredScratch } from '../../model/volumes/mount-kinds.js'
import {
  getHostname,
  type LocalVolume,
  type Node,
  type Service,
  type VolumeMove,
} from '../../model/objects.js'
import { isActivePassive } from '../../model/services/active-passive.js'
import { getPlacement } from '../policy/placement.js'
import { argv } from '../../model/text/shell.js'
import { mayRun } from '../../model/tasks/task-predicates.js'
import { hasEnded, restoredNamePattern } from '../../model/volumes/volume-move.js'
import type { Tx, View } from '../../store/store.js'
import { listCopies, findCopy, findReplicaService, findReplicaSpec, listTasksUsing } from '../data/copies.js'
import { hasRestoredDump } from '../data/leases.js'
import { listTaskDataMounts, mayMount } from '../data/mounts.js'
import { abandonMove, findActiveMove, mustNotBeMoving } from '../data/moves.js'
import { nodeArgument } from '../policy/node-argument.js'
import type { ControlContext } from './context.js'
import type { WriteArgs } from './interface.js'
import { findNode } from './lookup.js'
import { errorWithRemedies, option, otherStep } from '../../model/problems/remedies.js'

/** Number of finished moves kept in the store, so that clients can read their outcome. */
const keptMoves = 50

const isActive = ({ spec }: Node) => (spec.Availability ?? 'active') === 'active'

export function moveVolume(
  tx: Tx,
  { name, to, from, replace, author }: WriteArgs<'moveVolume'>,
  { env }: Pick<ControlContext, 'env'>,
): { id: string } {
  if (!restoredNamePattern.test(name))
    throw badRequest(`"${name}" is neither a volume's name nor a plain absolute path`)
  const target = findNode(tx, to)
  const running = findActiveMove(tx, name)
  const chosen = from === undefined ? undefined : findNode(tx, from)
  // A repeated request gets the move that is already running.
  if (running?.to.nodeId === target.id && (chosen === undefined || chosen.id === running.from.nodeId)) {
    return { id: running.id }
  }
  mustNotBeMoving(tx, name)
  const source = chosen ?? findNodeOfOnlyCopy(tx, name)
  if (source.id === target.id) throw wrongState(`volume ${name} is already on ${getHostname(target)}`)
  const volumes = checkMove(tx, name, source, target)
  return createMove(tx, {
    id: newId(env),
    volumes,
    from: { nodeId: source.id, hostname: getHostname(source) },
    to: { nodeId: target.id, hostname: getHostname(target) },
    replace,
    author,
  })
}

/** The initial state of a move. */
export const newMove = {
  state: 'checking',
  totalBytes: 0,
  copiedBytes: 0,
  placeholders: [],
  setAsideVolumes: [],
  isCleanedUp: false,
} as const

export function createMove(
  tx: Tx,
  {
    author,
    ...move
  }: Pick<VolumeMove, 'id' | 'volumes' | 'from' | 'to' | 'replace' | 'restore' | 'outage' | 'author'>,
): { id: string } {
  removeOldMoves(tx)
  const hasAuthor = author !== undefined && clusterVersion(tx) >= operationsFeature.since
  return { id: tx.create('volumeMoves', { ...move, ...newMove, ...(hasAuthor && { author }) }).id }
}

/**
 * Returns the volumes that a move of `name` takes along, itself included.
 * @throws {SwarmError} FailedPrecondition or AlreadyExists if the store shows an obstacle.
 */
export function checkMove(view: View, name: string, source: Node, target: Node): readonly string[] {
  checkReady(source)
  checkTarget(view, target)
  if (name.startsWith('/') && findCopy(view, parseVolumeName(name), source.id) === undefined)
    throw wrongState(`no service has had its data in ${name} on ${getHostname(source)}: see 'skep volume ls'`)
  const volumes = listColocatedVolumes(view, name, source, target)
  for (const volume of volumes) {
    mustNotBeMoving(view, volume)
    checkServices(view, volume, source, target)
    mustNotMergeReplicas(view, volume, source, target)
  }
  mustLeaveNoWriter(view, volumes, source)
  return volumes
}

/**
 * Refuses to move a directory that another task writes to as scratch space (a mount that is not tracked as data). That
 * task would not follow the move, and would keep writing to the old copy.
 */
function mustLeaveNoWriter(view: View, volumes: readonly string[], source: Node): void {
  const paths = volumes.filter((name) => name.startsWith('/'))
  if (paths.length === 0) return
  for (const task of view.tasks.by('node', source.id).filter(mayRun)) {
    const writable = listTaskMounts(task).filter(({ type, isReadOnly }) => type === 'bind' && !isReadOnly)
    const mount = writable.find((bind) => paths.some((path) => isWithin(bind.source, path)))
    const follows = (name: string) =>
      findCopy(view, parseVolumeName(name), source.id)?.users.includes(replicaName(task)) === true ||
      listTaskDataMounts(view, task).some((mount) => mount.source === name)
    if (mount !== undefined && !volumes.some(follows))
      throw wrongState(
        `${replicaName(task)} writes to ${mount.source} as scratch, and would not follow it: give its service the label skep.data=${mount.target}`,
      )
  }
}

/** @throws {SwarmError} NotFound unless `ref` is the ID of a move, or the name of a moving volume. */
export function findMove(view: View, ref: string): VolumeMove {
  const move = view.volumeMoves.get(ref) ?? findActiveMove(view, ref)
  if (move === undefined) throw notFound('move', ref, `no move of ${ref} is in progress`)
  return move
}

export function cancelVolumeMove(tx: Tx, { ref }: WriteArgs<'cancelVolumeMove'>): { id: string } {
  const move = findMove(tx, ref)
  if (hasEnded(move)) throw wrongState(`move ${move.id} has already ended: its state is ${move.state}`)
  abandonMove(tx, move)
  return { id: move.id }
}

/**
 * Returns the volume's only copy, which is the source of a move without `--from`.
 * @throws {SwarmError} NotFound if there is no copy; FailedPrecondition if there are several.
 */
export function requireOnlyCopy<Copy extends { readonly hostname: string }>(
  name: string,
  copies: readonly Copy[],
): Copy {
  const [copy, ...others] = copies
  if (copy === undefined) throw notFound('volume', name, `volume ${name} not found on any reachable node`)
  if (others.length === 0) return copy
  const nodes = copies.map(({ hostname }) => hostname).toSorted()
  throw errorWithRemedies(
    'FailedPrecondition',
  )`volume ${name} exists on ${nodes.join(', ')}: choose the source with ${option('from')}`
}

/**
 * Returns the copies of a volume that are not known to be old. Copies that only a search of the nodes has found
 * (`isFound`) count only if there is no copy that a task has used or a user has chosen.
 */
function findNewestCopies(view: View, volume: VolumeName): readonly LocalVolume[] {
  const current = listCopies(view, volume).filter(isCurrent)
  return current.every(isFound) ? current : current.filter((copy) => !isFound(copy))
}

function findNodeOfOnlyCopy(view: View, name: string): Node {
  const { nodeId, hostname } = requireOnlyCopy(name, findNewestCopies(view, parseVolumeName(name)))
  const node = view.nodes.get(nodeId)
  if (node !== undefined) return node
  throw errorWithRemedies(
    'FailedPrecondition',
  )`volume ${name} is on ${hostname}, which has left the swarm: if another node has the data, ${otherStep('tell Skep to use that copy', argv('skep volume use', name, 'NODE'))}`
}

function checkReady(node: Node): void {
  if (node.witness === true) throw wrongState(`node ${getHostname(node)} is a witness, which has no volumes`)
  if (node.status.state !== 'ready')
    throw wrongState(
      `node ${getHostname(node)} is ${node.status.state}: a move needs both nodes, and a restore its target`,
    )
}

/** @throws {SwarmError} FailedPrecondition unless the node can get files, and run their tasks. */
export function checkTarget(view: View, target: Node): void {
  checkReady(target)
  if (isActive(target)) return
  const name = nodeArgument(view, target)
  throw errorWithRemedies(
    'FailedPrecondition',
  )`node ${name} takes no tasks: ${otherStep('make it active', argv('docker node update --availability active', name))} first`
}

/** Returns the volume and all volumes that must move with it, because a replica needs all its volumes on one node. */
function listColocatedVolumes(view: View, name: string, source: Node, target: Node): readonly string[] {
  const names = new Set([name])
  for (const known of names) {
    for (const nested of listNestedPaths(view, known, source)) names.add(nested)
    for (const replica of findCopy(view, parseVolumeName(known), source.id)?.users ?? []) {
      if (!mayMount(view, replica, parseVolumeName(known))) continue
      for (const copy of view.localVolumes.by('replica', replica)) {
        if (copy.nodeId !== source.id || !mayMount(view, replica, copy)) continue
        if (!restoredNamePattern.test(copy.source)) {
          throw errorWithRemedies(
            'FailedPrecondition',
          )`${replica} also uses ${volumeKey(copy)}, which Skep cannot move: scale the service to 0, copy the files to ${getHostname(target)}, and ${otherStep('tell Skep to use that copy', argv('skep volume use', copy.source, nodeArgument(view, target), { '--from': nodeArgument(view, copy) }))}`
        }
        names.add(copy.source)
      }
    }
  }
  return [...names]
}

/** Returns the paths that share files with `path` on a node: those below it, and those above it that a service may write. */
function listNestedPaths(view: View, path: string, node: Node): readonly string[] {
  const isNested = ({ source, mountedBy }: LocalVolume) =>
    isBelow(source, path) ||
    (isBelow(path, source) && (mountedBy.length === 0 || mountedBy.some(({ isReadOnly }) => !isReadOnly)))
  return view.localVolumes
    .unsorted()
    .filter((copy) => copy.nodeId === node.id && copy.users.length > 0 && isNested(copy))
    .map(({ source }) => source)
}

/**
 * Refuses a move onto another replica's volume, even if that replica is not running. That replica would lose its data,
 * and both replicas would share the same files.
 */
function mustNotMergeReplicas(view: View, name: string, source: Node, target: Node): void {
  const volume = parseVolumeName(name)
  const arriving = findCopy(view, volume, source.id)?.users ?? []
  // A copy that no replica has used may replace the target's files, because the user has named both nodes.
  if (arriving.length === 0) return
  const residents = [
    ...(findCopy(view, volume, target.id)?.users ?? []),
    ...listTasksUsing(view, volume, target.id).map(replicaName),
  ]
  const isMerged = (replica: string) =>
    getPlacement(findReplicaService(view, replica)?.spec?.Labels).volumeCopies === 'one' &&
    arriving.some((other) => parseServiceName(other) === parseServiceName(replica))
  const hasSlot = (replica: string) => (parseSlot(replica) ?? 0) > 0
  const resident = residents.find(
    (replica) => hasSlot(replica) && !arriving.includes(replica) && !isMerged(replica),
  )
  if (resident === undefined) return
  if (isActivePassive(findReplicaService(view, resident)?.spec.Labels))
    throw wrongState(
      `${resident} has its copy of the database on ${getHostname(target)}, and its replicas need two nodes: choose a third`,
    )
  throw errorWithRemedies(
    'FailedPrecondition',
  )`${resident} has its own data in volume ${name} on ${getHostname(target)}: choose another node. If that data is no longer needed, ${otherStep('tell Skep to forget it', argv('skep volume forget', name, { '--node': nodeArgument(view, target) }))}`
}

/**
 * Refuses to move a volume if a service that uses it could not follow it to the target node. That service's tasks could
 * keep using the old copy.
 */
function checkServices(view: View, name: string, source: Node, target: Node): void {
  const volume = parseVolumeName(name)
  const running = listTasksUsing(view, volume, source.id).map(replicaName)
  const recorded = findCopy(view, volume, source.id)?.users ?? []
  for (const replica of new Set([...running, ...recorded])) {
    const spec = findReplicaSpec(view, replica)
    const obstacle = spec && findMoveObstacle(spec, volume, target)
    if (obstacle !== undefined) {
      throw wrongState(`service ${parseServiceName(replica)} cannot follow volume ${name}: ${obstacle}`)
    }
  }
}

function findMoveObstacle(spec: Service['spec'], volume: VolumeName, target: Node): string | undefined {
  if (spec.Mode?.Global !== undefined || spec.Mode?.GlobalJob !== undefined) {
    return 'it is global, so each node has its own volume'
  }
  const scratch = listSpecMounts(spec).find(
    (mount) => volumeKey(mount) === volumeKey(volume) && isDeclaredScratch(spec, mount.target),
  )
  if (scratch !== undefined) return `its label skep.scratch covers ${scratch.target}`
  const unmet = spec.TaskTemplate?.Placement?.Constraints?.find(
    (constraint) => !nodeMatches(parseStoredConstraints({ Constraints: [constraint] }), target),
  )
  return unmet && `${getHostname(target)} does not meet its constraint ${unmet}. Remove the constraint first`
}

function removeOldMoves(tx: Tx): void {
  const parents = tx.operations.unsorted().filter(({ status }) => status.state === 'running')
  const childIds = new Set(parents.flatMap(({ childIds }) => childIds))
  const isNeeded = (move: VolumeMove) => {
    const { id, setId = id, recovery, failover, restore } = move
    if (childIds.has(id) || childIds.has(setId)) return true
    if (recovery === undefined) return false
    return failover || recovery.step !== 'ended' || hasRestoredDump(tx, restore?.replica ?? '', move)
  }
  const ended = tx.volumeMoves.list().filter((move) => move.isCleanedUp && !isNeeded(move))
  for (const { id } of ended.toSorted((a, b) => b.version - a.version).slice(keptMoves)) {
    tx.remove('volumeMoves', id)
  }
}
