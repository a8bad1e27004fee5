// Keeps the one job of a database with a standby under the name of the replica that holds its data. So the schedule, a
// failure and a request outlast a switch, and all other code finds a replica's backups by its name.
import { keepRecentRuns } from '../../../manager/policy/recent-runs.js'
import { clusterVersion, databaseRestoreFeature } from '../../../model/cluster/cluster-version.js'
import type { BackupJob } from '../../../model/objects.js'
import type { Tx, View } from '../../../store/store.js'
import { findHolder, listHistoryReplicas } from './history.js'
import { ensureBackupJob, findDataPlan, getBackupSubject } from './plans.js'
import { chooseTags } from './tags.js'

/** Gives a job that does not run to the replica that now holds its data. */
export function followHolder(tx: Tx, id: string): void {
  const job = tx.backups.get(id)
  if (job === undefined || clusterVersion(tx) < databaseRestoreFeature.since) return
  if (listHistoryReplicas(tx, id).length === 1) return
  const holder = findHolder(tx, id)
  if (holder !== id) mergeJob(tx, job, holder)
  // Nothing else shows a shared history once the service and its label are gone.
  else if (!job.isShared) tx.update('backups', id, { isShared: true })
}

/** The holder may have a job already, because cluster version 3 keeps one for each replica. */
function mergeJob(tx: Tx, former: BackupJob, holder: string): void {
  const own = tx.backups.get(holder)
  const jobs = own === undefined ? [former] : [own, former]
  const isFormerNewer = own?.last === undefined || own.last.atMs < (former.last?.atMs ?? 0)
  const dueTimes = jobs.flatMap(({ dueSinceMs }) => dueSinceMs ?? [])

  ensureBackupJob(tx, { id: holder, repository: former.repository })
  tx.update('backups', holder, {
    ...(isFormerNewer && continueSeries(tx, former, holder)),
    isShared: true,
    volumes: [...new Set(jobs.flatMap(({ volumes }) => volumes))],
    scheduledAfterMs: Math.max(...jobs.map(({ scheduledAfterMs }) => scheduledAfterMs)),
    isRequested: own?.isRequested ?? former.isRequested,
    dueSinceMs: dueTimes.length === 0 ? undefined : Math.min(...dueTimes),
    failure: own?.failure ?? former.failure,
    successes: jobs.reduce((sum, { successes = 0 }) => sum + successes, 0),
    recentRuns: keepRecentRuns(jobs.flatMap(({ recentRuns = [] }) => recentRuns)),
  })
  tx.remove('backups', former.id)
}

/** Returns the fields by which the holder's directories count as those that the former job has saved. */
function continueSeries(
  view: View,
  { id, repository, last, inheritedTags }: BackupJob,
  holder: string,
): Pick<BackupJob, 'repository' | 'last' | 'inheritedTags'> {
  const kept = { repository, ...(last && { last }), ...(inheritedTags && { inheritedTags }) }
  const plan = findDataPlan(view, holder)
  if (plan === undefined || last?.snapshot === undefined) return kept
  const formerPlan = findDataPlan(view, id)
  // The database has got other directories since its last backup.
  if (formerPlan !== undefined && getBackupSubject(formerPlan) !== last.snapshot.subject) return kept

  const subject = getBackupSubject(plan)
  const directories = formerPlan?.copies.map(({ marker }) => marker?.id ?? '') ?? []
  return {
    ...kept,
    last: { ...last, snapshot: { ...last.snapshot, subject } },
    // Data that a user has given up may have had newer rows, so later backups must not push its own out.
    ...(formerPlan && { inheritedTags: { subject, tags: chooseTags(view, formerPlan, directories) } }),
  }
}
