import { hostnameOfCopy } from '../../../manager/data/copies.js'
import { formatDuration, nanosPerMs } from '../../../model/duration.js'
import { SwarmError } from '../../../model/errors.js'
import { volumeKey } from '../../../model/local-volumes.js'
import { restartGraceMs } from '../../../model/node-absence.js'
import type { LocalVolume, Node, VolumeMove } from '../../../model/objects.js'
import { timetableOf } from '../../../model/timetable.js'
import { hasEnded } from '../../../model/volume-move.js'
import type { Store, View } from '../../../store/store.js'
import type { Lease } from '../calls.js'
import { backupPlans, isRebuilding, replicaData } from './plans.js'

/** The rules of `skep.failover`. `../DESIGN.md` shows why they allow no second writer. */

/** A backup is too old if this many later runs were due before the node went down. */
const maxMissedRuns = 3

/** A replica with the label `skep.failover`. */
export interface FailoverPlan {
  /** The replica, and the ID of its backup job. */
  readonly id: string
  readonly schedule: string
  readonly delayMs: number
  /** All its data, saved or not. */
  readonly copies: readonly LocalVolume[]
  readonly nodeId: string
  readonly hostname: string
}

export const delayText = (delayMs: number): string => formatDuration(delayMs * nanosPerMs)

export function failoverPlans(view: View): readonly FailoverPlan[] {
  const rules = new Map(
    backupPlans(view).map((plan) => [plan.id, plan.kind === 'data' ? plan.rules : undefined]),
  )
  if (rules.size === 0) return []
  return replicaData(view).flatMap(({ replica: id, copies }) => {
    const { schedule = '', failoverMs: delayMs } = rules.get(id) ?? {}
    const [first] = copies
    if (delayMs === undefined || first === undefined) return []
    return { id, schedule, delayMs, copies, nodeId: first.nodeId, hostname: hostnameOfCopy(view, first) }
  })
}

/** Returns the delay of each copy that needs a lease, by its ID. If services share a copy, the shortest one counts. */
export function wantedLeases(plans: readonly FailoverPlan[]): ReadonlyMap<string, number> {
  const longestFirst = plans.toSorted((a, b) => b.delayMs - a.delayMs)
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
  const { id, copies, schedule, hostname } = plan
  if (isRebuilding(view) || copies.some(({ isUnconfirmed }) => isUnconfirmed))
    return 'the swarm is being rebuilt'
  const snapshot = view.backups.get(id)?.last?.snapshot
  if (snapshot === undefined) return 'it has no backup yet'
  const unsaved = copies.find(({ source }) => !snapshot.volumes.includes(source))
  if (unsaved !== undefined) return `its last backup lacks ${volumeKey(unsaved)}`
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
