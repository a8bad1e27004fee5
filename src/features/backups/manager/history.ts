// The two replicas of a database with `skep.standby` take turns at holding the same data. So their backups form one
// history, which outlasts the label. This file says who holds that data now, and `handover.ts` moves the job there.
import { findReplicaService } from '../../../manager/data/copies.js'
import { listRevisions } from '../../../manager/releases/revisions.js'
import { hasStandby } from '../../../model/services/standby.js'
import { isLive } from '../../../model/tasks/task-predicates.js'
import { parseServiceName, replicaName } from '../../../model/volumes/local-volumes.js'
import type { View } from '../../../store/schema.js'

const hasData = (view: View, replica: string) => view.localVolumes.countBy('replica', replica) > 0

/** Lists the replicas under whose names the target has the backups of this one's data. It is always one of them. */
export function listHistoryReplicas(view: View, replica: string): readonly string[] {
  const name = parseServiceName(replica)
  const both = [`${name}.1`, `${name}.2`]
  if (!both.includes(replica)) return [replica]
  const pair = view.standbyPairs.get(name)
  // Before the first primary is chosen, each replica may have a database of its own.
  if (pair !== undefined) return pair.generation > 0 ? both : [replica]
  if (both.every((one) => hasData(view, one))) return [replica]
  const isShared = both.some((one) => view.backups.get(one)?.isShared) || hadStandby(view, replica)
  return isShared ? both : [replica]
}

/** Cluster version 3 has no `isShared`, so only its earlier specs show that a service had a standby then. */
function hadStandby(view: View, replica: string): boolean {
  const service = findReplicaService(view, replica)
  if (service === undefined) return false
  return listRevisions(view, service.id).some(({ spec }) => hasStandby(spec.Labels))
}

/** Returns the replica that holds the data of a replica's backups now, or that will get it from a restore. */
export function findHolder(view: View, replica: string): string {
  const replicas = listHistoryReplicas(view, replica)
  const [first = replica, second] = replicas
  if (second === undefined) return replica
  const pair = view.standbyPairs.get(parseServiceName(replica))
  if (pair !== undefined) return pair.primarySlot === 1 ? first : second
  const running = view.tasks
    .by('service', findReplicaService(view, replica)?.id)
    .filter(isLive)
    .map(replicaName)
  return replicas.find((one) => hasData(view, one)) ?? replicas.find((one) => running.includes(one)) ?? first
}

/** Finds the standby of a replica that is a primary. */
export function findStandby(view: View, replica: string): string | undefined {
  if (findHolder(view, replica) !== replica) return undefined
  return listHistoryReplicas(view, replica).find((other) => other !== replica)
}

/** Whether a replica's files may still be those of a standby, which would start read-only after a restore. */
export function isTakingOver(view: View, replica: string): boolean {
  const { isPromoting, isUnconfirmed } = view.standbyPairs.get(parseServiceName(replica)) ?? {}
  return isPromoting === true || isUnconfirmed === true
}
