import { backupRulesOf } from '../../model/backups.js'
import { secondOf } from '../../model/data-check.js'
import { serviceNameIn } from '../../model/local-volumes.js'
import type { VolumeMove } from '../../model/objects.js'
import { argv, inline } from '../../model/shell.js'
import type { View } from '../../store/store.js'
import { serviceOfReplica } from './copies.js'
import { mayStillWrite } from './leases.js'

type Restore = Pick<VolumeMove, 'volumes' | 'from' | 'restore' | 'outage' | 'failover'>

/**
 * Whether a user restores the data of a service with `skep.backup.before`. That may be a dump, which the user has yet
 * to load, and which the next backup overwrites.
 */
export function mayRestoreDump(view: View, replica: string, { failover }: Restore): boolean {
  const service = serviceOfReplica(view, replica)
  return !failover && backupRulesOf(service?.spec.Labels)?.before !== undefined
}

export function oldWriterText({ from, restore }: Restore): string {
  return `the old task of ${restore?.replica} may still run and write on ${from.hostname}, because no lease of skep.failover stops it: make sure that this host is off`
}

/** Tells a user what a planned or running restore costs. */
export function restoreWarnings(view: View, move: Restore): readonly string[] {
  const { restore, outage, from } = move
  if (restore?.replica === undefined) return []
  const { replica, snapshot, jobs = [], rerunsJobs } = restore
  const until = outage?.lostAtMs && `, until ${from.hostname} went down at ${secondOf(outage.lostAtMs)}`
  const remedy = (job: string) =>
    rerunsJobs
      ? 'It runs again'
      : `To repeat it after the restore, run ${inline(argv('docker service update --detach --force', job))}`
  return [
    `${replica} loses what it wrote after ${secondOf(snapshot.atMs)}${until ?? ''}`,
    ...((outage?.mayStillWrite ?? mayStillWrite(view, move)) ? [oldWriterText(move)] : []),
    ...(mayRestoreDump(view, replica, move)
      ? [
          `the backups of ${replica} pause for a day, so that they overwrite no restored dump. Once you have loaded it, run ${inline(argv('skep backup now', serviceNameIn(replica)))}`,
        ]
      : []),
    ...jobs.map((job) => `the backup lacks the work of ${job}, which finished later. ${remedy(job)}`),
  ]
}
