// Guards against two writers when a replica's data is restored from a backup on another node. With `skep.failover`, a
// node holds a lease, and stops the replica's task if it loses the leader. The replica starts elsewhere only after that
// lease has expired. Without a lease, Skep can only warn. A "copy" is the record of a volume on one node.
import { parseBackupRules } from '../../model/backups/backups.js'
import { formatSecond } from '../../model/volumes/data-check.js'
import {
  getOldSinceMs,
  isUnconfirmed,
  parseVolumeName,
  parseServiceName,
  type VolumeName,
} from '../../model/volumes/local-volumes.js'
import type { LocalVolume, Outage, VolumeMove } from '../../model/objects.js'
import { isActivePassive } from '../../model/services/active-passive.js'
import { argv, quoteCommand } from '../../model/text/shell.js'
import type { Tx, View } from '../../store/store.js'
import { nodeArgument } from '../policy/node-argument.js'
import { listCopies, findCopy, findReplicaService, isScaledAway } from './copies.js'

type Source = Pick<VolumeMove, 'volumes' | 'from'>

type Restore = Pick<VolumeMove, 'volumes' | 'from' | 'restore' | 'outage' | 'failover'>

export const isLeased = ({ lease }: LocalVolume): boolean => lease !== undefined && lease.hasExpired !== true

export function isDownOrRemoved(view: View, nodeId: string): boolean {
  return (view.nodes.get(nodeId)?.status.state ?? 'down') === 'down'
}

/**
 * Lists the copies to which a replica's former task may still write: their lease has not expired, and either their node
 * is lost or the replica no longer uses them.
 */
export function listLeftLeases(view: View, replica: string, volume: VolumeName): readonly LocalVolume[] {
  return listCopies(view, volume)
    .filter((copy) => isLeased(copy) && copy.lease?.holders.includes(replica))
    .filter(({ users, nodeId }) => !users.includes(replica) || isDownOrRemoved(view, nodeId))
}

export function listSourceCopies(view: View, { volumes, from }: Source): readonly LocalVolume[] {
  return volumes.flatMap((name) => findCopy(view, parseVolumeName(name), from.nodeId) ?? [])
}

/** Returns when the last lease ends for which a restore waits, in Unix ms. */
export function findLeaseEndMs(view: View, move: VolumeMove): number | undefined {
  if (move.restore === undefined || move.state !== 'stopping') return undefined
  const ends = listSourceCopies(view, move)
    .filter(isLeased)
    .flatMap(({ lease }) => lease?.endsAtMs ?? [])
  return ends.length === 0 ? undefined : Math.max(...ends)
}

/**
 * Whether tasks may still run on a restore's old node, because it vanished without notice and no lease will stop them.
 * A swarm that was itself restored from a backup assumes that they are gone.
 */
export function mayStillWrite(view: View, move: Source): boolean {
  const { nodeId } = move.from
  if (!isDownOrRemoved(view, nodeId)) return false
  if (view.nodes.get(nodeId)?.status.wasAnnounced === true) return false
  const usedCopies = listSourceCopies(view, move).filter(({ users }) => users.length > 0)
  return usedCopies.some((copy) => !copy.lease && !isUnconfirmed(copy))
}

/** Describes the absence of a restore's old node. Returns undefined if it is present. */
export function describeOutage(tx: Tx, move: Source): Outage | undefined {
  if (!isDownOrRemoved(tx, move.from.nodeId)) return undefined
  const downSinceMs = tx.nodes.get(move.from.nodeId)?.status.sinceMs
  let outage: Outage = {}
  if (downSinceMs !== undefined) {
    outage = { downSinceMs }
    // A restored swarm knows only when it found the node missing, not when the node went down.
    const isRestoredSwarm = listSourceCopies(tx, move).some(isUnconfirmed)
    if (!isRestoredSwarm) outage = { ...outage, lostAtMs: tx.nowMs - (tx.clusterMs - downSinceMs) }
  }
  return mayStillWrite(tx, move) ? { ...outage, mayStillWrite: true } : outage
}

/** Whether a restore's old node, which was down when the restore began, has come back since. */
export function hasReturned(view: View, { from, outage }: VolumeMove): boolean {
  const node = view.nodes.get(from.nodeId)
  return outage !== undefined && node !== undefined && node.status.sinceMs !== outage.downSinceMs
}

/**
 * Whether this is a user's restore of a service with `skep.backup.before`. That command often writes a database dump.
 * The user has yet to load the restored dump, and the next backup would overwrite it.
 */
export function mayRestoreDump(view: View, replica: string, { failover }: Restore): boolean {
  const service = findReplicaService(view, replica)
  return !failover && parseBackupRules(service?.spec.Labels)?.before !== undefined
}

/** Whether a restore may have brought back a replica's dump, and no backup has followed it. */
export function hasRestoredDump(view: View, replica: string, move: VolumeMove): boolean {
  const savedAtMs = view.backups.get(replica)?.last?.snapshot?.clusterMs ?? 0
  return (move.recovery?.sinceMs ?? 0) > savedAtMs && mayRestoreDump(view, replica, move)
}

export function formatOldWriter({ from, restore }: Restore): string {
  return `the old task of ${restore?.replica} may still run and write on ${from.hostname}, because no lease of skep.failover stops it: make sure that this host is off`
}

/** Returns the warnings about a planned or running restore, such as which writes it loses. */
export function restoreWarnings(view: View, move: Restore): readonly string[] {
  const { restore, outage, from } = move
  if (restore?.replica === undefined) return []
  const { replica, snapshot, jobs = [], rerunsJobs } = restore
  const until = outage?.lostAtMs && `, until ${from.hostname} went down at ${formatSecond(outage.lostAtMs)}`
  const warnings = [`${replica} loses what it wrote after ${formatSecond(snapshot.atMs)}${until ?? ''}`]
  if (outage !== undefined)
    for (const name of restore.names ?? [])
      warnings.push(...describeOldCopies(view, replica, name, snapshot.atMs))
  if (isScaledAway(view, replica))
    warnings.push(
      `${replica} does not run, so clients see none of these files until its service is scaled up`,
    )
  if (outage?.mayStillWrite ?? mayStillWrite(view, move)) warnings.push(formatOldWriter(move))
  if (mayRestoreDump(view, replica, move)) {
    const command = quoteCommand(argv('skep backup now', parseServiceName(replica)))
    warnings.push(
      `the backups of ${replica} pause, so that they overwrite no restored dump. Once you have loaded it, run ${command}`,
    )
  }
  for (const job of jobs) {
    const command = quoteCommand(argv('docker service update --detach --force', job))
    const remedy = rerunsJobs ? 'It runs again' : `To repeat it after the restore, run ${command}`
    warnings.push(`the backup lacks the work of ${job}, which finished later. ${remedy}`)
  }
  return warnings
}

/**
 * Lists the copies of lost data that a move has left on other nodes, with the command that goes on with each.
 * @param backupAtMs leaves out the copies that were given up before that time.
 */
export function listOldCopies(view: View, replica: string, name: string, backupAtMs = 0) {
  // The files of a passive replica would start read-only.
  if (isActivePassive(findReplicaService(view, replica)?.spec.Labels)) return []
  return listCopies(view, parseVolumeName(name)).flatMap((copy) => {
    const sinceMs = getOldSinceMs(copy) ?? 0
    if (sinceMs <= backupAtMs || isDownOrRemoved(view, copy.nodeId)) return []
    const command = argv('skep volume use', name, nodeArgument(view, copy))
    return { hostname: copy.hostname, time: formatSecond(sinceMs), command }
  })
}

/** Warns of the copies of `listOldCopies`, because they may have more than a backup. */
export function describeOldCopies(
  view: View,
  replica: string,
  name: string,
  backupAtMs = 0,
): readonly string[] {
  const newer = backupAtMs === 0 ? '' : ', which is later than the backup'
  return listOldCopies(view, replica, name, backupAtMs).map(
    ({ hostname, time, command }) =>
      `${hostname} still has ${name} as of ${time}${newer}. To go on with those files, run ${quoteCommand(command)}`,
  )
}
