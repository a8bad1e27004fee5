import { skipFailing } from '../../../env/error-boundary.js'
import { hostnameOfCopy, serviceOfReplica } from '../../../manager/data/copies.js'
import { mayMount } from '../../../manager/data/mounts.js'
import { constraintsIn, nodeMatches } from '../../../model/constraint.js'
import { formatDuration, nanosPerMs } from '../../../model/duration.js'
import { SwarmError } from '../../../model/errors.js'
import { overlaps, slotIn, volumeKey } from '../../../model/local-volumes.js'
import { restartGraceMs } from '../../../model/node-absence.js'
import type { LocalVolume, Node, VolumeMove } from '../../../model/objects.js'
import { timetableOf } from '../../../model/timetable.js'
import { hasEnded } from '../../../model/volume-move.js'
import type { Store, View } from '../../../store/store.js'
import type { Lease } from '../calls.js'
import { backupPlans, isRebuilding, subjectOf, type BackupPlan, type DataPlan } from './plans.js'

/** The rules of `skep.failover`. `../DESIGN.md` shows why they allow no second writer. */

/** A backup is too old if this many later runs were due before the node went down. */
const maxMissedRuns = 3

/** A replica with the label `skep.failover`. */
export interface FailoverPlan extends DataPlan {
  readonly delayMs: number
  /** Says what ties it to its node, if anything does. It then gets no lease, which could only stop it in vain. */
  readonly tie: string | undefined
  readonly nodeId: string
  readonly hostname: string
}

export const delayText = (delayMs: number): string => formatDuration(delayMs * nanosPerMs)

/** Lists the plans by the age of their backups. So of replicas that share data, the one with the newest fails over. */
export function failoverPlans(view: View, guard = skipFailing): readonly FailoverPlan[] {
  const savedAtMs = ({ id }: FailoverPlan) => view.backups.get(id)?.last?.snapshot?.clusterMs ?? 0
  const extend = (plan: BackupPlan): FailoverPlan | readonly [] => {
    if (plan.kind !== 'data' || plan.rules.failoverMs === undefined) return []
    const [first] = plan.copies
    const { Replicas = Infinity } = serviceOfReplica(view, plan.id)?.spec.Mode?.Replicated ?? {}
    if (first === undefined || (slotIn(plan.id) ?? 0) > Replicas) return []
    const { nodeId } = first
    const [hostname, tie] = [hostnameOfCopy(view, first), tieOf(view, plan, nodeId)]
    return { ...plan, delayMs: plan.rules.failoverMs, nodeId, hostname, tie }
  }
  const plans = backupPlans(view, guard).flatMap((plan) => guard(plan.id, () => extend(plan)) ?? [])
  return plans.toSorted((a, b) => savedAtMs(b) - savedAtMs(a))
}

/** A restore takes along all replicas that share the data. It must not tear them from their other data. */
function tieOf(view: View, { id, copies }: DataPlan, nodeId: string): string | undefined {
  const constraints = constraintsIn(serviceOfReplica(view, id)?.spec.TaskTemplate?.Placement)
  if (
    !view.nodes
      .unsorted()
      .some((node) => node.id !== nodeId && !node.witness && nodeMatches(constraints, node))
  )
    return 'no other node meets its constraints'
  const isShared = (copy: LocalVolume) =>
    copy.nodeId === nodeId && copies.some((own) => own.id === copy.id || overlaps(own, copy))
  const left = view.localVolumes
    .list()
    .filter(isShared)
    .flatMap(({ users }) => users.filter((replica) => serviceOfReplica(view, replica)))
    .flatMap((replica) =>
      view.localVolumes.by('replica', replica).filter((copy) => mayMount(view, replica, copy)),
    )
    .find((copy) => !copies.some((own) => own.id === copy.id))
  // That service may belong to another stack, so this names neither it nor its data.
  return left && 'another service shares its data, and has a data mount that this one lacks'
}

/** Returns the delay of each copy that needs a lease, by its ID. If services share a copy, the shortest one counts. */
export function wantedLeases(plans: readonly FailoverPlan[]): ReadonlyMap<string, number> {
  const longestFirst = plans.filter(({ tie }) => tie === undefined).toSorted((a, b) => b.delayMs - a.delayMs)
  return new Map(
    longestFirst.flatMap(({ copies, delayMs }) => copies.map(({ id }) => [id, delayMs] as const)),
  )
}

function failoversFrom(view: View, nodeId: string): readonly VolumeMove[] {
  return view.volumeMoves.list().filter(({ failover, from }) => failover && from.nodeId === nodeId)
}

/**
 * Renews a node's leases, and records which of them it has secured. Call it after a read barrier, so that each
 * renewal precedes the commit that marks the node as down.
 * @throws {SwarmError} Unavailable while the node is down, or its data is failing over.
 */
export async function renewLeases(
  store: Store,
  nodeId: string,
  secured: readonly Lease[],
): Promise<readonly Lease[]> {
  const { view } = store
  if (
    (view.nodes.get(nodeId)?.status.state ?? 'down') === 'down' ||
    !failoversFrom(view, nodeId).every(hasEnded)
  )
    throw new SwarmError('Unavailable', 'this node counts as down')
  const wanted = wantedLeases(failoverPlans(view))
  const reported = new Map(secured.map(({ key, delayMs }) => [key, delayMs]))
  const copies = view.localVolumes.list().filter((copy) => copy.nodeId === nodeId)
  const leaseMsOf = (copy: LocalVolume) =>
    reported.get(volumeKey(copy)) === wanted.get(copy.id) ? wanted.get(copy.id) : undefined
  const changed = copies.filter((copy) => copy.leaseMs !== leaseMsOf(copy))
  // The store must forget a lease before the node learns that it has changed.
  if (changed.length > 0) {
    await store.update((tx) => {
      for (const copy of changed.filter(({ id }) => tx.localVolumes.get(id)))
        tx.update('localVolumes', copy.id, { leaseMs: leaseMsOf(copy) })
    })
  }
  return copies.flatMap((copy) => {
    const delayMs = wanted.get(copy.id)
    return delayMs === undefined ? [] : { key: volumeKey(copy), delayMs }
  })
}

/** Says why a replica could not fail over if its node went down at `lostAtMs`, in cluster time. */
export function unreadiness(view: View, plan: FailoverPlan, lostAtMs: number): string | undefined {
  const { id, copies, schedule, hostname, tie } = plan
  if (tie !== undefined) return tie
  if (isRebuilding(view) || copies.some(({ isUnconfirmed }) => isUnconfirmed))
    return 'the swarm is being rebuilt'
  const snapshot = view.backups.get(id)?.last?.snapshot
  if (snapshot?.subject !== subjectOf(plan)) return 'it has no backup of its present data in this mode yet'
  const timetable = timetableOf({ schedule, timezone: 'UTC' })
  let staleAtMs = snapshot.atMs
  for (let runs = 0; runs < maxMissedRuns; runs++) staleAtMs = timetable.after(staleAtMs)
  // A node may have been away for this long before it is marked as down.
  if (lostAtMs - restartGraceMs - snapshot.clusterMs > staleAtMs - snapshot.atMs)
    return `it has missed ${maxMissedRuns} or more backups in a row`
  if (copies.some(({ leaseMs }) => leaseMs === undefined))
    return `${hostname} has not confirmed that it stops the tasks when it is cut off`
  return undefined
}

/** Says why a replica must not leave its node, which is down. The loop also asks the host itself. */
export function obstacleOf(view: View, plan: FailoverPlan, { status, spec }: Node): string | undefined {
  const { hostname } = plan
  if (status.wasAnnounced)
    return `${hostname} has reported its own stop, so it probably still has the newest data`
  if (spec.Availability === 'drain') return `${hostname} is drained`
  if (status.tasksHeldUntilMs !== undefined) return 'many nodes have vanished at once (skep.brake.delay)'
  if (attemptsOf(view, plan).some(({ state }) => state === 'cancelled')) return 'its restore was cancelled'
  return unreadiness(view, plan, status.sinceMs ?? Infinity)
}

/** Lists the restores of a replica's data since its node last went down, oldest first. */
export function attemptsOf(view: View, { nodeId, copies }: FailoverPlan): readonly VolumeMove[] {
  const { sinceMs } = view.nodes.get(nodeId)?.status ?? {}
  return failoversFrom(view, nodeId)
    .filter(
      ({ failover, volumes }) =>
        failover?.downSinceMs === sinceMs && copies.some(({ source }) => volumes.includes(source)),
    )
    .toSorted((a, b) => a.version - b.version)
}
