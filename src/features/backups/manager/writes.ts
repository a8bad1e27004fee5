// The store transactions behind the backup commands: set the backup target, request a backup, and begin a restore. A
// restore is recorded as a volume move whose files come from a snapshot.

import { isDeepStrictEqual } from 'node:util'
import type { Env } from '../../../env/env.js'
import { newId } from '../../../env/id.js'
import type { WriteArgs } from '../../../manager/control/interface.js'
import { findNode } from '../../../manager/control/lookup.js'
import { checkTarget, createMove } from '../../../manager/control/volume-moves.js'
import {
  listCopies,
  findCopy,
  findReplicaCopy,
  getCopyHostname,
  isMissing,
  isRestorable,
  findReplicaService,
  findReplicaSpec,
} from '../../../manager/data/copies.js'
import { hasReturned, describeOutage } from '../../../manager/data/leases.js'
import { findActiveMove, mustNotBeMoving } from '../../../manager/data/moves.js'
import { findStackNodes } from '../../../manager/data/stack-nodes.js'
import { cutOffNodeIds } from '../../../manager/policy/broken-networks.js'
import {
  getKeyGeneration,
  getWitnessAccess,
  isLeftOut,
  snapshotPath,
} from '../../../model/backups/backups.js'
import { removeWitnessCommand, wantsBucketWitness } from '../../../model/cluster/bucket-witness.js'
import { requireCluster } from '../../../model/cluster/cluster-of.js'
import { databaseRestoreFeature, requireFeature } from '../../../model/cluster/cluster-version.js'
import { parseStoredConstraints, nodeMatches } from '../../../model/placement/constraint.js'
import { SwarmError, wrongState } from '../../../model/errors.js'
import {
  isUnconfirmed,
  isBelow,
  isCurrent,
  isPlainVolume,
  overlaps,
  parseVolumeName,
  parseServiceName,
  volumeKey,
} from '../../../model/volumes/local-volumes.js'
import { acceptsTasks } from '../../../model/nodes/node-absence.js'
import {
  getHostname,
  type BackupTarget,
  type Cluster,
  type LocalVolume,
  type Node,
  type VolumeMove,
} from '../../../model/objects.js'
import { getStackName } from '../../../model/stacks/stack.js'
import { quoteCommand } from '../../../model/text/shell.js'
import { restoredNamePattern } from '../../../model/volumes/volume-move.js'
import type { Tx, View } from '../../../store/store.js'
import { findStandby } from './history.js'
import {
  listBackupPlans,
  checkTakeOver,
  isRebuilding,
  findMount,
  keepOutermost,
  rebuildingText,
  listReplicaData,
  requestBackup,
  requireTarget,
  swarmPlan,
  type BackupPlan,
} from './plans.js'
import { listJobsUndoneBy } from './reruns.js'
import { isFollowedBy } from './sets.js'
import { errorWithRemedies, option } from '../../../model/problems/remedies.js'

type RestoreArgs = WriteArgs<'restoreVolume'>
type TargetArgs = WriteArgs<'setBackupTarget'>

/**
 * Sets or removes the backup target. `former` has the keys that `skep keys rotate` has replaced, which are still needed
 * to read older backups.
 */
export function writeBackupTarget(tx: Tx, { target, isEmpty, takesOver }: TargetArgs): void {
  const { id: swarmId, backupTarget: before, formerBackupTarget } = requireCluster(tx)
  const rotated = before?.former ? { url: before.url, former: before.former } : formerBackupTarget
  if (before?.former?.some(({ key }) => key === target?.key))
    throw wrongState(`'skep keys rotate' has replaced this key: use the new one, with ${before.url}`)
  // The same URL, or a copy of the target, still leads to the backups of the earlier keys.
  const isCopy = isEmpty !== true && before?.key === target?.key
  const former =
    target?.former ?? (rotated?.url === target?.url ? rotated : isCopy ? before : undefined)?.former
  const after = target && { ...target, ...(former && { former }), setAtMs: tx.nowMs }
  mustKeepWitness(requireCluster(tx), after)
  tx.update('clusters', swarmId, {
    backupTarget: after,
    // Keep the earlier keys even if the new target does not need them, because the swarm may have their only copy.
    formerBackupTarget: former ? undefined : rotated,
  })
  // The recorded successes belong to the former target, even if this one has older backups.
  if (isEmpty || (isEmpty === false && target?.url !== before?.url))
    for (const { id } of tx.backups.list()) tx.update('backups', id, { last: undefined })
  if (takesOver === true && isRebuilding(tx)) takeOver(tx)
  else
    for (const { id, isCatalogued } of tx.localVolumes.list())
      if (isCatalogued) tx.update('localVolumes', id, { isCatalogued: undefined })
  if (target !== undefined) requestBackup(tx, swarmPlan)
}

/**
 * Refuses a target in which the managers would not find the bucket's votes. New credentials and a rotated key are fine.
 * @throws {SwarmError} FailedPrecondition.
 */
function mustKeepWitness(cluster: Cluster, after: BackupTarget | undefined): void {
  const { backupTarget: before, bucketWitness, awaitsTakeOver } = cluster
  const isInUse = wantsBucketWitness(cluster) || bucketWitness !== undefined
  if (before === undefined || !isInUse || awaitsTakeOver === true) return
  const generation = bucketWitness?.generation ?? getKeyGeneration(before)
  if (after && isDeepStrictEqual(getWitnessAccess(after, generation), getWitnessAccess(before, generation)))
    return
  throw wrongState(
    `the swarm's witness depends on this backup target: run ${quoteCommand(removeWitnessCommand)} first`,
  )
}

/** Lets a restored swarm write to its backup target (`skep backup take-over`). */
function takeOver(tx: Tx): void {
  checkTakeOver(tx)
  tx.update('clusters', requireCluster(tx).id, { awaitsTakeOver: undefined })
  // The restored state may show a backup as running. Repeating it would stop a service that has just come back.
  for (const { id, failure } of tx.backups.list())
    tx.update('backups', id, { isRequested: undefined, dueSinceMs: failure && tx.clusterMs })
}

export function startBackup(tx: Tx, { name, check }: WriteArgs<'startBackup'>): { ids: string[] } {
  requireTarget(tx)
  const all = listBackupPlans(tx)
  if (isRebuilding(tx)) throw wrongState(rebuildingText)
  const named = all.filter(({ id, kind }) => {
    const spec = kind === 'data' ? findReplicaService(tx, id)?.spec : undefined
    return (
      name === '' || (spec !== undefined && [parseServiceName(id), getStackName({ spec })].includes(name))
    )
  })
  if (named.length === 0)
    throw new SwarmError('NotFound', `no service or stack ${name} has local data and the label skep.backup`)
  const isSaved = (plan: BackupPlan) =>
    plan.kind === 'data' && named.some((other) => other === plan || isFollowedBy(other, plan))
  const plans = check
    ? all.filter(
        ({ kind, repository }) =>
          kind === 'check' && named.some((snapshot) => snapshot.repository === repository),
      )
    : [...all.filter(isSaved), swarmPlan]
  if (plans.length === 0) throw wrongState("there is no backup to check yet: run 'skep backup now' first")
  for (const plan of plans) requestBackup(tx, plan)
  return { ids: plans.map(({ id }) => id) }
}

/**
 * Begins a restore, whether a user, a rebuild or `skep.failover` asks for it.
 * @throws {SwarmError} if the restore is not possible in the swarm's current state.
 */
export function createRestore(env: Env, tx: Tx, args: RestoreArgs): { id: string } {
  const { names, as, node, snapshot } = args
  const [first = ''] = names
  const running = findActiveMove(tx, as || first)
  if (
    running?.restore?.snapshot.id === snapshot.id &&
    (node === '' || findNode(tx, node).id === running.to.nodeId)
  )
    return { id: running.id }
  const move = planRestore(tx, args, tx.clusterMs)
  const outage = describeOutage(tx, move)
  return createMove(tx, { id: newId(env), author: args.author, ...move, ...(outage && { outage }) })
}

/**
 * Decides what a restore replaces, and where.
 * @throws {SwarmError} if the restore is not possible in the swarm's current state.
 */
export function planRestore(
  view: View,
  { names, as, node, replica, snapshot, rerunsJobs }: RestoreArgs,
  clusterMs: number,
) {
  const bad = (as === '' ? names : [as]).find((name) => !restoredNamePattern.test(name))
  if (bad !== undefined)
    throw errorWithRemedies(
      'InvalidArgument',
    )`"${bad}" is neither a volume's name nor a plain absolute path: set ${option('as')}`
  if (as !== '' && listCopies(view, parseVolumeName(as)).some(({ users }) => users.length > 0))
    throw wrongState(`a service has its data in ${volumeKey(parseVolumeName(as))}: choose another name`)

  const used = names.flatMap((name) => findReplicaCopy(view, replica, volumeKey(parseVolumeName(name))) ?? [])
  const replaced = as === '' ? names : []
  // An older leader would let the standby take the place of the restored primary.
  if (as === '' && view.standbyPairs.get(parseServiceName(replica)) !== undefined)
    requireFeature(view, databaseRestoreFeature)
  const unsaved = replaced
    .map(parseVolumeName)
    .find((volume) => isLeftOut(findReplicaService(view, replica), replica, volume))
  if (unsaved !== undefined)
    throw errorWithRemedies(
      'FailedPrecondition',
    )`skep.backup.paths leaves out ${volumeKey(unsaved)}, so ${replica} must not start on an earlier backup of it: restore that with ${option('as')}`
  const target = node === '' ? chooseNode(view, replica, replaced, used[0], clusterMs) : findNode(view, node)
  checkTarget(view, target)
  const to = { nodeId: target.id, hostname: getHostname(target) }
  const [source] = as === '' ? used : []
  if (source !== undefined) checkWholeReplica(view, replica, used, source, target)
  const resident = findOtherReplica(view, replica, replaced, target)
  if (resident !== undefined)
    throw wrongState(`${resident} has its own data there on ${to.hostname}: choose another node`)

  // Restoring a directory also replaces its subdirectories, so the tasks that mount those must stop too.
  const below = view.localVolumes
    .unsorted()
    .filter((copy) => copy.nodeId === target.id && replaced.some((name) => isBelow(copy.source, name)))
  const volumes = as === '' ? [...new Set([...names, ...below.map((copy) => copy.source)])] : [as]
  for (const name of volumes) mustNotBeMoving(view, name)
  const sources = keepOutermost(names).map((name) => ({
    name: as || name,
    path: snapshotPath(parseVolumeName(name)),
    labels: labelsOfPlainVolume(view, replica, as || name),
  }))
  const jobs = listJobsUndoneBy(view, replica, snapshot).map(({ spec }) => spec.Name)
  const successor = {
    replica,
    names,
    ...(jobs.length > 0 && { jobs }),
    ...((rerunsJobs === true || used.some(isUnconfirmed)) && {
      rerunsJobs: true as const,
    }),
  }
  return {
    volumes,
    from: source === undefined ? to : { nodeId: source.nodeId, hostname: getCopyHostname(view, source) },
    to,
    replace: as === '',
    restore: { snapshot, sources, ...(as === '' && successor) },
  }
}

/**
 * Returns the labels that a replica's spec gives a volume.
 * @throws {SwarmError} FailedPrecondition if it also gives driver options. On a new node, a restore would create the
 *   volume without them, and the engine would then ignore those of the spec.
 */
function labelsOfPlainVolume(view: View, replica: string, name: string): Readonly<Record<string, string>> {
  const service = findReplicaService(view, replica)
  const { Labels = {}, DriverConfig } =
    (service && findMount(view, service, replica, parseVolumeName(name)))?.VolumeOptions ?? {}
  if (isPlainVolume({ Driver: 'local', Options: DriverConfig?.Options ?? {} })) return Labels
  throw errorWithRemedies(
    'FailedPrecondition',
  )`volume ${name} has driver options, so Skep cannot replace it: restore it with ${option('as')}, copy the files into a volume ${name} with these options, and run 'skep volume use'`
}

/** Whether another restore, such as an earlier part of the same set, is bringing this data to a node. */
function isArriving(view: View, { source, nodeId }: LocalVolume, targetId: string): boolean {
  const move = findActiveMove(view, source)
  return move?.restore !== undefined && move.from.nodeId === nodeId && move.to.nodeId === targetId
}

/** Refuses to spread a replica's data over several nodes, where its task could not start. */
function checkWholeReplica(
  view: View,
  replica: string,
  used: readonly LocalVolume[],
  source: LocalVolume,
  target: Node,
) {
  const apart = used.find(({ nodeId }) => nodeId !== source.nodeId)
  if (apart !== undefined)
    throw wrongState(`${volumeKey(apart)} is on another node than ${source.source}: restore each alone`)
  if (source.nodeId === target.id) return
  const left = (listReplicaData(view).find((data) => data.replica === replica)?.copies ?? []).filter(
    (copy) => copy.nodeId === source.nodeId && !used.includes(copy) && !isArriving(view, copy, target.id),
  )
  const need = `${replica} needs all its data on ${getHostname(target)}`
  const saved = left.flatMap((copy) => (isRestorable(view, replica, copy) ? copy.source : []))
  if (saved.length > 0) throw wrongState(`${need}: also name ${saved.join(' ')}`)
  // Lost data without a backup is no obstacle. It keeps its record, so the task waits until a user gives that data up.
  const intact = left.find((copy) => !isMissing(view, copy))
  if (intact !== undefined)
    throw errorWithRemedies(
      'FailedPrecondition',
    )`${need}, but ${volumeKey(intact)} has no backup: leave out ${option('node')}, or add ${option('as')}`
}

/**
 * Finds another replica whose files the restore would replace, although it does not share them with `replica`. Its own
 * standby does not count, because that must copy the restored database anyway.
 */
function findOtherReplica(
  view: View,
  replica: string,
  names: readonly string[],
  node: Node,
): string | undefined {
  return names.map(parseVolumeName).flatMap((volume) => {
    const sharers = findReplicaCopy(view, replica, volumeKey(volume))?.users ?? [replica]
    const residents = findCopy(view, volume, node.id)?.users ?? []
    return residents
      .filter((other) => !sharers.includes(other) && other !== findStandby(view, replica))
      .filter((other) => findReplicaService(view, other) !== undefined)
  })[0]
}

/** Lists the restores of a copy since its node last went down. */
export function listRestoreAttempts(view: View, { nodeId, source }: LocalVolume): readonly VolumeMove[] {
  return view.volumeMoves
    .list()
    .filter(
      (move) =>
        move.outage &&
        move.from.nodeId === nodeId &&
        move.volumes.includes(source) &&
        !hasReturned(view, move),
    )
}

/** Lists the nodes that could take a replica and its data. Some may be reconnecting. */
export function listFittingNodes(view: View, replica: string, names: readonly string[]): readonly Node[] {
  const constraints = parseStoredConstraints(findReplicaSpec(view, replica)?.TaskTemplate?.Placement)
  return view.nodes
    .list()
    .filter(
      ({ status, spec, witness }) =>
        status.state !== 'down' && (spec.Availability ?? 'active') === 'active' && !witness,
    )
    .filter(
      (node) => nodeMatches(constraints, node) && findOtherReplica(view, replica, names, node) === undefined,
    )
}

/** Leaves out the node of a replica's standby, unless no other is left. */
function spareStandby(view: View, replica: string, nodes: readonly Node[]): readonly Node[] {
  const copies = view.localVolumes.by('replica', findStandby(view, replica))
  const others = nodes.filter(({ id }) => !copies.some(({ nodeId }) => nodeId === id))
  return others.length > 0 ? others : nodes
}

/**
 * Chooses where data is restored. It prefers, in this order: its own node, the node with the replica's other data or
 * with a directory above or below it, a node with the old host name, one with the stack's other data, and the node with
 * the least data. The last three must have free space and a working network, because the scheduler avoids the others.
 */
function chooseNode(
  view: View,
  replica: string,
  names: readonly string[],
  used: LocalVolume | undefined,
  clusterMs: number,
): Node {
  const own = view.nodes.get(used?.nodeId)
  if (own !== undefined && own.status.state !== 'down') return own
  const all = spareStandby(view, replica, listFittingNodes(view, replica, names).filter(acceptsTasks))
  const failedOn = [
    ...Object.keys(view.backups.get(replica)?.unfitNodes ?? {}),
    ...(used ? listRestoreAttempts(view, used) : []).flatMap(({ state, to }) =>
      state === 'failed' ? to.nodeId : [],
    ),
  ]
  const failures = ({ id }: Node) => failedOn.filter((other) => other === id).length
  const fewest = Math.min(...all.map(failures))
  const fitting = all.filter((node) => failures(node) === fewest)
  const current = view.localVolumes.unsorted().filter(isCurrent)
  const isNested = (copy: LocalVolume) =>
    used !== undefined && copy.source !== used.source && overlaps(copy, used)
  const load = ({ id }: Node) => current.filter(({ nodeId }) => nodeId === id).length
  const cutOff = cutOffNodeIds(view.nodes.unsorted(), clusterMs)
  const healthy = fitting.filter(({ id, diskPressure }) => diskPressure === undefined && !cutOff.includes(id))
  const stackNodeIds = findStackNodes(view, findReplicaService(view, replica))
  const node =
    fitting.find(({ id }) =>
      view.localVolumes
        .by('replica', replica)
        .some((copy) => copy.nodeId === id || isArriving(view, copy, id)),
    ) ??
    fitting.find(({ id }) => current.some((copy) => copy.nodeId === id && isNested(copy))) ??
    healthy.find((node) => getHostname(node) === (used ?? view.backups.get(replica)?.last)?.hostname) ??
    healthy.find(({ id }) => stackNodeIds?.has(id)) ??
    healthy.toSorted((a, b) => load(a) - load(b))[0] ??
    fitting[0]
  if (node !== undefined) return node
  throw wrongState(
    `no active node meets the constraints of ${replica} and is free of its siblings' data: add or label a node`,
  )
}
