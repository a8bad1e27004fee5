// The backup target is the authority on which backups exist. The table `backups` can lag behind it: a restored swarm
// has an older table, and a leader can die after a backup and before recording it.
import { isMissing } from '../../../manager/data/copies.js'
import { wholeCluster, type LoopFactory } from '../../../manager/loop/loop.js'
import type { ManagerContext } from '../../../manager/part.js'
import { repositoryAccess, replicaTag, snapshotPath } from '../../../model/backups/backups.js'
import { getCluster } from '../../../model/cluster/cluster-of.js'
import type { LocalVolume } from '../../../model/objects.js'
import type { Tx, View } from '../../../store/store.js'
import type { Callee } from '../../../wire/rpc/index.js'
import { backupCalls } from '../calls.js'
import { listFailoverPlans } from './failover.js'
import { listHistoryReplicas } from './history.js'
import {
  ensureBackupJob,
  isRebuilding,
  listPossibleJobs,
  requireTarget,
  getBackupSubject,
  type JobName,
} from './plans.js'
import { getSubjectTags } from './tags.js'

const backoff = { firstMs: 5000, maxMs: 60_000 }
/** Limits concurrent snapshot listings. A node serves only a few at once, and a user's restore needs one too. */
const maxConcurrent = 2

/**
 * Lists a job's snapshots under all keys that the target has had, oldest first.
 * @param filter a snapshot must have all the `paths`, and all tags in the comma-separated `tag`.
 * @throws {SwarmError} if the target cannot be read, or lacks a repository that the job has written to.
 */
export async function listSnapshots(
  view: View,
  callee: Callee,
  { id, repository }: JobName,
  filter: { readonly tag: string; readonly paths: string[] },
) {
  const target = requireTarget(view)
  const { length: formerKeys } = target.former ?? []
  const snapshots = []
  for (let generation = 0; generation <= formerKeys; generation++) {
    const mayBeMissing = formerKeys > 0 || view.backups.get(id)?.last === undefined
    const args = { ...filter, mayBeMissing, repository: repositoryAccess(target, repository, generation) }
    const listed = await callee.call(backupCalls.list, args)
    snapshots.push(...listed.map((snapshot) => ({ ...snapshot, generation })))
  }
  return snapshots
}
export type Snapshot = Awaited<ReturnType<typeof listSnapshots>>[number]

/**
 * Lists the snapshots of a replica's data that have all these paths, oldest first, whichever replica has made them.
 * @throws {SwarmError} as `listSnapshots`.
 */
export async function listHistory(view: View, callee: Callee, job: JobName, paths: string[]) {
  const snapshots: Snapshot[] = []
  for (const replica of listHistoryReplicas(view, job.id))
    snapshots.push(...(await listSnapshots(view, callee, job, { tag: replicaTag(replica), paths })))
  return snapshots.sort((a, b) => a.generation - b.generation || a.timeMs - b.timeMs)
}

/**
 * Control loop that lists the snapshots of lost data in the backup target, and corrects the table `backups`. Failovers
 * and the advice of `skep status` read only that table. `isCatalogued` marks the data that has been looked up.
 */
export function createCatalogueLoop({ getCallee, nodeId }: ManagerContext): LoopFactory {
  return ({ env, store, newQueue }) => {
    const { view } = store
    const changes = newQueue()
    const lookUps = newQueue(backoff)

    async function lookUp(copy: LocalVolume): Promise<void> {
      const { setAtMs } = requireTarget(view)
      const paths = [snapshotPath(copy)]
      const responses: { job: JobName; isSaved: boolean; subject: string; usable: Snapshot[] }[] = []
      for (const job of listPossibleJobs(view, copy)) {
        const callee = getCallee(nodeId)
        const plan = listFailoverPlans(view).find(({ id }) => id === job.id)
        const subject = plan === undefined ? '' : getBackupSubject(plan)
        const tag = plan && getSubjectTags(view, plan).join()
        const usable = tag === undefined ? [] : await listSnapshots(view, callee, job, { tag, paths })
        const isSaved = usable.length > 0 || (await listHistory(view, callee, job, paths)).length > 0
        responses.push({ job, subject, usable, isSaved })
      }
      await store.update((tx) => {
        if (getCluster(tx)?.backupTarget?.setAtMs !== setAtMs || !needsCatalogue(tx, copy.id)) return
        for (const { job, isSaved, subject, usable } of responses) {
          recordName(tx, job, copy.source, isSaved)
          recordNewest(tx, job.id, subject, usable)
        }
        tx.update('localVolumes', copy.id, { isCatalogued: true })
      })
    }

    return {
      name: 'backup catalogue',
      onChange({ table, id, before, after }) {
        if (
          table === 'clusters' ||
          (table === 'nodes' && before?.status.state !== after?.status.state) ||
          (table === 'localVolumes' && needsCatalogue(view, id) !== (after?.isCatalogued === true))
        )
          changes.add(wholeCluster)
      },
      async tick(work) {
        for (const queue of [changes, lookUps]) queue.take()
        const copies = view.localVolumes.list()
        for (const copy of copies.filter(
          ({ id, isCatalogued }) => !isCatalogued && needsCatalogue(view, id),
        )) {
          const isBusy = lookUps.isRunning(copy.id) || lookUps.isWaiting(copy.id)
          if (isBusy || lookUps.startedWithin(Infinity) >= maxConcurrent) continue
          lookUps.run(copy.id, () =>
            lookUp(copy).catch((error: unknown) => {
              env.log.warn(
                { data: copy.source, err: error },
                'cannot list the backups of missing data; retrying',
              )
              throw error
            }),
          )
          // Queue the key again, so that the end of this lookup causes a tick, which starts the next lookup.
          lookUps.add(copy.id)
        }
        const found = copies.flatMap(({ id, isCatalogued }) =>
          isCatalogued && !needsCatalogue(view, id) ? id : [],
        )
        await work.updateInChunks(changes, 1, clearCatalogued, new Set(found))
      },
    }
  }
}

function needsCatalogue(view: View, copyId: string): boolean {
  const copy = view.localVolumes.get(copyId)
  if (copy === undefined || copy.users.length === 0 || getCluster(view)?.backupTarget === undefined)
    return false
  return isMissing(view, copy) || isRebuilding(view)
}

/** Clears `isCatalogued` once the data is back, so that the target is queried again if it is lost again. */
function clearCatalogued(tx: Tx, id: string): void {
  if (tx.localVolumes.get(id)) tx.update('localVolumes', id, { isCatalogued: undefined })
}

function recordName(tx: Tx, job: JobName, name: string, isSaved: boolean): void {
  if (isSaved === (tx.backups.get(job.id)?.volumes.includes(name) ?? false)) return
  const { id, volumes } = ensureBackupJob(tx, job)
  tx.update('backups', id, {
    volumes: isSaved ? [...volumes, name] : volumes.filter((volume) => volume !== name),
  })
}

/**
 * Records the snapshot that a failover would restore. If the job's record is up to date, it keeps the recorded
 * snapshot, because the timestamps of snapshots come from a node's clock and may be wrong.
 */
function recordNewest(tx: Tx, jobId: string, subject: string, usable: readonly Snapshot[]): void {
  const { last, dueSinceMs } = tx.backups.get(jobId) ?? {}
  const recorded = usable.find(({ id }) => last?.snapshot !== undefined && id.startsWith(last.snapshot.id))
  const newest = usable.findLast(({ timeMs }) => timeMs <= tx.nowMs)
  if (newest === undefined) return
  // A failover must not pass over a newer backup, even if that one has other mounts or another mode.
  if (last?.snapshot && last.snapshot.subject !== subject && newest.timeMs <= last.snapshot.atMs) return
  if (recorded !== undefined && (dueSinceMs === undefined || newest.timeMs <= recorded.timeMs)) return
  const { id, generation, timeMs: atMs, bytes } = newest
  const snapshot = { id, generation, subject, atMs, clusterMs: tx.clusterMs - (tx.nowMs - atMs) }
  tx.update('backups', jobId, { last: { atMs, bytes, snapshot } })
}
