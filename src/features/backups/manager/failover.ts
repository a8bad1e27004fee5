import { skipFailing } from '../../../env/error-boundary.js'
import { ownValue } from '../../../env/own.js'
import { hostnameOfCopy, serviceOfReplica } from '../../../manager/data/copies.js'
import { mayMount } from '../../../manager/data/mounts.js'
import { formatDuration, nanosPerMs } from '../../../model/text/duration.js'
import { overlaps, parseSlot } from '../../../model/volumes/local-volumes.js'
import { restartGraceMs } from '../../../model/nodes/node-absence.js'
import type { LocalVolume, Node } from '../../../model/objects.js'
import { parseSchedule } from '../../../model/services/schedule.js'
import type { View } from '../../../store/store.js'
import { backupPlans, isRebuilding, getBackupSubject, type BackupPlan, type DataPlan } from './plans.js'
import { listRestoreAttempts, fittingNodes } from './writes.js'

/** The rules of `skep.failover`. `../DESIGN.md` shows why they allow no second writer. */

/** A backup is too old if this many later runs were due before the node went down. */
const maxMissedRuns = 3

/** A replica with the label `skep.failover`. */
export interface FailoverPlan extends DataPlan {
  readonly delayMs: number
  readonly nodeId: string
  readonly hostname: string
}

export const delayText = (delayMs: number): string => formatDuration(delayMs * nanosPerMs)

/** Lists the plans by the age of their backups. So of replicas that share data, the one with the newest fails over. */
export function failoverPlans(view: View, tryKey = skipFailing): readonly FailoverPlan[] {
  const savedAtMs = ({ id }: FailoverPlan) => view.backups.get(id)?.last?.snapshot?.clusterMs ?? 0
  const extend = (plan: BackupPlan): FailoverPlan | readonly [] => {
    if (plan.kind !== 'data' || plan.rules.failoverMs === undefined) return []
    const [first] = plan.copies
    const { Replicas = Infinity } = serviceOfReplica(view, plan.id)?.spec.Mode?.Replicated ?? {}
    if (first === undefined || (parseSlot(plan.id) ?? 0) > Replicas) return []
    const { nodeId } = first
    return { ...plan, delayMs: plan.rules.failoverMs, nodeId, hostname: hostnameOfCopy(view, first) }
  }
  const plans = backupPlans(view, tryKey).flatMap((plan) => tryKey(plan.id, () => extend(plan)) ?? [])
  return plans.toSorted((a, b) => savedAtMs(b) - savedAtMs(a))
}

/** Returns an obstacle if a replica that shares this data also has other data. A restore would move it away from that. */
function sharedDataObstacle(view: View, { copies, nodeId }: FailoverPlan): string | undefined {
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

/** Lists the other nodes that could take a replica, as far as the store shows. */
export function failoverCandidates(view: View, { id, copies, nodeId }: FailoverPlan): readonly Node[] {
  const names = copies.map(({ source }) => source)
  return fittingNodes(view, id, names).filter((node) => node.id !== nodeId)
}

/** Whether a replica's last backup is too old for a failover at `lostAtMs`, in cluster time. */
export function hasMissedBackups(view: View, plan: FailoverPlan, lostAtMs: number): boolean {
  const { id, schedule } = plan
  const snapshot = view.backups.get(id)?.last?.snapshot
  if (snapshot?.subject !== getBackupSubject(plan)) return false
  const cronSchedule = parseSchedule({ schedule, timezone: 'UTC' })
  let staleAtMs = snapshot.atMs
  for (let runs = 0; runs < maxMissedRuns; runs++) staleAtMs = cronSchedule.after(staleAtMs)
  // A node may have been away for this long before it is marked as down.
  return lostAtMs - restartGraceMs - snapshot.clusterMs > staleAtMs - snapshot.atMs
}

/** Says why a replica has no backup for a failover at `lostAtMs`, in cluster time. */
export function lackOfBackup(view: View, plan: FailoverPlan, lostAtMs: number): string | undefined {
  if (isRebuilding(view) || plan.copies.some(({ isUnconfirmed }) => isUnconfirmed))
    return 'the swarm is being rebuilt'
  if (view.backups.get(plan.id)?.last?.snapshot?.subject !== getBackupSubject(plan))
    return 'it has no backup of its present data in this mode yet'
  return hasMissedBackups(view, plan, lostAtMs)
    ? `it has missed ${maxMissedRuns} or more backups in a row`
    : undefined
}

/** Says why the rest of the swarm could not take a replica. */
function lackOfNodes(view: View, plan: FailoverPlan): string | undefined {
  const { unfitNodes = {} } = view.backups.get(plan.id) ?? {}
  const faults = failoverCandidates(view, plan).map(({ id }) => ownValue(unfitNodes, id))
  if (!faults.includes(undefined)) return faults[0] ?? 'no other node can take it'
  const managers = view.nodes.unsorted().filter(({ role }) => role === 'manager')
  const left = managers.filter(({ id, status }) => id !== plan.nodeId && status.state !== 'down')
  if (2 * left.length > managers.length || !managers.some(({ id }) => id === plan.nodeId)) return undefined
  return `without ${plan.hostname}, too few managers would be left to elect a leader`
}

/**
 * Says why a replica could not fail over if its node were lost now. It then gets no lease, because an expired lease
 * would stop it without a replacement.
 * @param nowMs cluster time.
 */
export function whyNoFailover(view: View, plan: FailoverPlan, nowMs: number): string | undefined {
  return lackOfBackup(view, plan, nowMs) ?? sharedDataObstacle(view, plan) ?? lackOfNodes(view, plan)
}

function lackOfLease({ copies, hostname }: FailoverPlan): string | undefined {
  if (copies.every(({ lease }) => lease !== undefined)) return undefined
  return `${hostname} has not confirmed that it stops the tasks when it is cut off`
}

/** Like `whyNoFailover`, but the node must also have confirmed its lease. */
export function whyNotReady(view: View, plan: FailoverPlan, nowMs: number): string | undefined {
  return whyNoFailover(view, plan, nowMs) ?? lackOfLease(plan)
}

/** Says why a replica must not leave its node, which is down. The loop also asks the host itself. */
export function findFailoverObstacle(
  view: View,
  plan: FailoverPlan,
  { status, spec }: Node,
): string | undefined {
  const { id, hostname, copies } = plan
  if (status.wasAnnounced)
    return `${hostname} has reported its own stop, so it probably still has the newest data`
  if (spec.Availability === 'drain') return `${hostname} is drained`
  if (
    copies
      .flatMap((copy) => listRestoreAttempts(view, copy))
      .some(({ state, failover }) => failover && state === 'cancelled')
  )
    return 'its restore was cancelled'
  const [noLease, earlier] = [lackOfLease(plan), view.backups.get(id)?.unready?.reason]
  return (
    sharedDataObstacle(view, plan) ??
    lackOfBackup(view, plan, status.sinceMs ?? Infinity) ??
    (noLease && earlier ? `it was not ready when ${hostname} went down (${earlier})` : noLease)
  )
}
