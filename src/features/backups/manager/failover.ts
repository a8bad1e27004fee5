import { skipFailing } from '../../../env/error-boundary.js'
import { ownValue } from '../../../env/own.js'
import { getCopyHostname, findReplicaService } from '../../../manager/data/copies.js'
import { mayMount } from '../../../manager/data/mounts.js'
import { formatDuration, nanosPerMs } from '../../../model/text/duration.js'
import { isUnconfirmed, overlaps, parseSlot } from '../../../model/volumes/local-volumes.js'
import { restartGraceMs } from '../../../model/nodes/node-absence.js'
import type { LocalVolume, Node } from '../../../model/objects.js'
import { parseSchedule } from '../../../model/services/schedule.js'
import type { View } from '../../../store/store.js'
import { listBackupPlans, isRebuilding, getBackupSubject, type BackupPlan, type DataPlan } from './plans.js'
import { listRestoreAttempts, listFittingNodes } from './writes.js'
import { hasQuorumWithout } from '../../../manager/policy/quorum.js'

/**
 * The rules of the label `skep.failover`, which restores a replica's last backup on another node when its node is lost.
 * These functions say whether a replica may fail over, and if not, why. `../DESIGN.md` shows why the rules allow no
 * second writer.
 */

/** A backup is too old if this many later runs were due before the node went down. */
const maxMissedRuns = 3

/** A replica with the label `skep.failover`. */
export interface FailoverPlan extends DataPlan {
  readonly delayMs: number
  readonly nodeId: string
  readonly hostname: string
}

export const formatDelay = (delayMs: number): string => formatDuration(delayMs * nanosPerMs)

/**
 * Lists the replicas that can fail over, newest backup first. If several replicas share data, the first one restores
 * it.
 */
export function listFailoverPlans(view: View, tryKey = skipFailing): readonly FailoverPlan[] {
  const plans: FailoverPlan[] = []
  for (const backupPlan of listBackupPlans(view, tryKey)) {
    const plan = tryKey(backupPlan.id, () => toFailoverPlan(view, backupPlan))
    if (plan !== undefined) plans.push(plan)
  }
  const savedAtMs = ({ id }: FailoverPlan) => view.backups.get(id)?.last?.snapshot?.clusterMs ?? 0
  return plans.toSorted((a, b) => savedAtMs(b) - savedAtMs(a))
}

function toFailoverPlan(view: View, plan: BackupPlan): FailoverPlan | undefined {
  if (plan.kind !== 'data' || plan.rules.failoverMs === undefined) return undefined
  const [copy] = plan.copies
  if (copy === undefined) return undefined

  // The data of a replica stays after its service is scaled down, but nothing needs it.
  const replicas = findReplicaService(view, plan.id)?.spec.Mode?.Replicated?.Replicas ?? Infinity
  if ((parseSlot(plan.id) ?? 0) > replicas) return undefined
  return {
    ...plan,
    delayMs: plan.rules.failoverMs,
    nodeId: copy.nodeId,
    hostname: getCopyHostname(view, copy),
  }
}

/** Returns an obstacle if a replica shares this data and also has other data, which a restore would leave behind. */
function sharedDataObstacle(view: View, { copies, nodeId }: FailoverPlan): string | undefined {
  const isRestored = (copy: LocalVolume) => copies.some(({ id }) => id === copy.id)
  const isShared = (copy: LocalVolume) =>
    copy.nodeId === nodeId && (isRestored(copy) || copies.some((own) => overlaps(own, copy)))

  const replicas = view.localVolumes
    .list()
    .filter(isShared)
    .flatMap(({ users }) => users)
  for (const replica of replicas) {
    if (findReplicaService(view, replica) === undefined) continue
    const mounted = view.localVolumes.by('replica', replica).filter((copy) => mayMount(view, replica, copy))
    // That service may belong to another stack, so the text names neither it nor its data.
    if (!mounted.every(isRestored))
      return 'another service shares its data, and has a data mount that this one lacks'
  }
  return undefined
}

/** Lists the other nodes that could take a replica, as far as the store shows. */
export function listFailoverCandidates(view: View, { id, copies, nodeId }: FailoverPlan): readonly Node[] {
  const names = copies.map(({ source }) => source)
  return listFittingNodes(view, id, names).filter((node) => node.id !== nodeId)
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
export function explainMissingBackup(view: View, plan: FailoverPlan, lostAtMs: number): string | undefined {
  if (isRebuilding(view) || plan.copies.some(isUnconfirmed)) return 'the swarm is being rebuilt'
  if (view.backups.get(plan.id)?.last?.snapshot?.subject !== getBackupSubject(plan))
    return 'it has no backup of its present data in this mode yet'
  if (hasMissedBackups(view, plan, lostAtMs)) return `it has missed ${maxMissedRuns} or more backups in a row`
  return undefined
}

/** Says why the rest of the swarm could not take a replica. */
function explainMissingNode(view: View, plan: FailoverPlan): string | undefined {
  const { unfitNodes = {} } = view.backups.get(plan.id) ?? {}
  const faults = listFailoverCandidates(view, plan).map(({ id }) => ownValue(unfitNodes, id))
  const hasFitNode = faults.includes(undefined)
  if (!hasFitNode) return faults[0] ?? 'no other node can take it'

  if (hasQuorumWithout(view, plan.nodeId)) return undefined
  return `without ${plan.hostname}, too few managers would be left to elect a leader`
}

/**
 * Says why a replica could not fail over if its node were lost now. Such a replica gets no lease on its data: a node
 * stops the tasks when a lease expires, and no replacement would start.
 * @param nowMs cluster time.
 */
export function explainWhyNoFailover(view: View, plan: FailoverPlan, nowMs: number): string | undefined {
  return (
    explainMissingBackup(view, plan, nowMs) ??
    sharedDataObstacle(view, plan) ??
    explainMissingNode(view, plan)
  )
}

function explainMissingLease({ copies, hostname }: FailoverPlan): string | undefined {
  if (copies.every(({ lease }) => lease !== undefined)) return undefined
  return `${hostname} has not confirmed that it stops the tasks when it is cut off`
}

/** Like `explainWhyNoFailover`, but the node must also have confirmed its lease. */
export function explainWhyNotReady(view: View, plan: FailoverPlan, nowMs: number): string | undefined {
  return explainWhyNoFailover(view, plan, nowMs) ?? explainMissingLease(plan)
}

/** Says why a replica must not leave its node, which is down. The failover loop also probes the host. */
export function findFailoverObstacle(
  view: View,
  plan: FailoverPlan,
  { status, spec }: Node,
): string | undefined {
  const { id, hostname, copies } = plan
  if (status.wasAnnounced)
    return `${hostname} has reported its own stop, so it probably still has the newest data`
  if (spec.Availability === 'drain') return `${hostname} is drained`

  const attempts = copies.flatMap((copy) => listRestoreAttempts(view, copy))
  if (attempts.some(({ state, failover }) => failover && state === 'cancelled'))
    return 'its restore was cancelled'

  const dataObstacle =
    sharedDataObstacle(view, plan) ?? explainMissingBackup(view, plan, status.sinceMs ?? Infinity)
  if (dataObstacle !== undefined) return dataObstacle

  // If the replica had no lease because it was not ready, that reason tells the user more.
  const noLease = explainMissingLease(plan)
  const unreadyReason = view.backups.get(id)?.unready?.reason
  if (noLease && unreadyReason) return `it was not ready when ${hostname} went down (${unreadyReason})`
  return noLease
}
