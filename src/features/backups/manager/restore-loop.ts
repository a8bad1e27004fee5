import { isDeepStrictEqual } from 'node:util'
import type { Env } from '../../../env/env.js'
import { skipFailing } from '../../../env/error-boundary.js'
import { newId } from '../../../env/id.js'
import type { ControlPart } from '../../../manager/control/context.js'
import { findReplicaService } from '../../../manager/data/copies.js'
import { hasReturned, mayRestoreDump, listSourceCopies } from '../../../manager/data/leases.js'
import { abandonMove } from '../../../manager/data/moves.js'
import type { Loop, LoopContext } from '../../../manager/loop/loop.js'
import { getCluster } from '../../../model/cluster/cluster-of.js'
import { SwarmError } from '../../../model/errors.js'
import type { RestoreRecovery, VolumeMove, VolumeRestore } from '../../../model/objects.js'
import { hasEnded } from '../../../model/volumes/volume-move.js'
import type { Tx } from '../../../store/store.js'
import { lostWritesId } from './failover-problems.js'
import { findHolder } from './history.js'
import { findBackupFault, listBackupPlans, isRebuilding, requestBackup } from './plans.js'
import { planNextStep } from './recovery.js'
import { removeRerunJob, rerun, listStackServices } from './reruns.js'
import { skipForDump } from './restored-dumps.js'

const recheckMs = 500

/**
 * Control loop for volume restores. A restore is a volume move whose files come from a backup. While the move runs,
 * this loop cancels it if the lost node returns. Afterwards the loop runs the "recovery": it brings the application up
 * again (see `recovery.ts`), and then requests a new backup.
 */
export function restoreLoop(
  parts: readonly ControlPart[],
  { env, store: { view }, newQueue }: LoopContext,
): Loop {
  const moves = newQueue()
  const addAll = () => moves.addAll(view.volumeMoves.list().filter(({ restore }) => restore))

  function advance(tx: Tx, id: string): void {
    const move = tx.volumeMoves.get(id)
    if (move?.restore === undefined) return
    const { recovery, failover } = move
    const restore = { ...move.restore, replica: findCurrentReplica(tx, move.restore) }
    const isDump = mayRestoreDump(tx, restore.replica, move)
    if (isDump) postponeBackup(tx, restore.replica, move)
    if (recovery === undefined) return abandonIfObsolete(tx, move)
    if (
      failover &&
      getCluster(tx)?.acknowledgements?.some((acknowledgement) => acknowledgement.id === lostWritesId(move))
    )
      tx.update('volumeMoves', id, { failover: undefined })
    if (recovery.step === 'ended') return
    const next = recover(env, parts, tx, restore, recovery, isDump)
    if (!isDeepStrictEqual(next, recovery)) tx.update('volumeMoves', id, { recovery: next })
    if (next.step !== recovery.step) removeRerunJobs(tx, restore)
    if (next.step !== 'deferred') moves.addAfter(id, recheckMs)
  }

  addAll()
  return {
    name: 'restores',
    onChange({ table, id, before, after }) {
      if (table === 'volumeMoves' && after?.restore && before?.recovery === undefined) moves.add(id)
      if (table === 'clusters' || (table === 'nodes' && before?.status.state !== after?.status.state))
        addAll()
    },
    tick: (work) => work.updateInChunks(moves, 1, advance),
  }
}

/**
 * Postpones a backup that has failed or has been waiting for the restore. Its `skep.backup.before` command could
 * overwrite a database dump that was just restored.
 */
function postponeBackup(tx: Tx, id: string, { state, recovery }: VolumeMove): void {
  if (state !== 'installing' && recovery?.step !== 'starting') return
  const { isRequested, failure } = tx.backups.get(id) ?? {}
  if (failure?.retryAtMs === undefined && !(isRequested && state === 'installing')) return
  skipForDump(tx, id)
}

/** Cancels a restore if its lost node has returned. Fails it if its target node is down and it must not wait. */
function abandonIfObsolete(tx: Tx, move: VolumeMove): void {
  const { id, from, to, failover } = move
  if (hasEnded(move)) return
  if (hasReturned(tx, move)) {
    abandonMove(tx, move)
    const error = `${from.hostname} is back, and its data may be newer than the backup. To replace it anyway, restore it again`
    tx.update('volumeMoves', id, { error })
  } else if (tx.nodes.get(to.nodeId)?.status.state === 'down' && !awaitsTarget(tx, move))
    abandonMove(tx, move, `${to.hostname} went down${failover ? '' : ': restore again to use another node'}`)
}

/**
 * Whether a restore keeps waiting for a destination node that is down. A failover never waits. A user's restore waits,
 * unless it has fetched nothing yet, or its waiting would block a failover.
 */
function awaitsTarget(tx: Tx, move: VolumeMove): boolean {
  if (move.failover || move.state === 'checking') return false
  return move.state === 'installing' || !listSourceCopies(tx, move).some(({ lease }) => lease)
}

/** Returns the replica that uses the restored files. Its service may have been renamed, or its standby promoted. */
function findCurrentReplica(tx: Tx, { replica = '' }: VolumeRestore): string {
  const users = tx.localVolumes.by('replica', replica).flatMap((copy) => copy.users)
  return findHolder(tx, [replica, ...users].find((user) => findReplicaService(tx, user)) ?? replica)
}

/** Removes the one-off jobs that `rerun` has created, unless another restore in the same stack still needs them. */
function removeRerunJobs(tx: Tx, { replica = '' }: VolumeRestore): void {
  const needed = tx.volumeMoves
    .list()
    .flatMap(({ restore, recovery }) =>
      recovery?.step === 'starting' ? listStackServices(tx, restore?.replica ?? '') : [],
    )
  for (const service of listStackServices(tx, replica))
    if (!needed.includes(service)) removeRerunJob(tx, service)
}

/** Takes the next step of a recovery. @returns its new state. */
function recover(
  env: Env,
  parts: readonly ControlPart[],
  tx: Tx,
  restore: VolumeRestore,
  recovery: RestoreRecovery,
  isDump: boolean,
): RestoreRecovery {
  const { step, sinceMs, restarted } = recovery
  const now = { step, sinceMs, restarted }
  // If a user has restored the same data again without rerunning jobs, the earlier restore must not rerun them either.
  const overrules = (other: VolumeMove) =>
    other.restore?.replica === restore.replica &&
    !other.restore?.rerunsJobs &&
    (other.recovery?.sinceMs ?? 0) > sinceMs
  if (tx.volumeMoves.list().some(overrules)) return { ...now, step: 'ended' }

  const next =
    step === 'starting' ? planNextStep({ ...restore, ...recovery, view: tx, nowMs: tx.clusterMs }) : undefined
  if (next !== undefined) {
    const awaited = next.service.spec.Name
    if (next.kind === 'wait') return { ...now, awaited, ...(next.obstacle && { obstacle: next.obstacle }) }
    try {
      if (next.kind === 'rerun') rerun(tx, next.service, newId(env), parts)
      else for (const { id } of next.tasks) tx.update('tasks', id, { requested: { retry: true } })
    } catch (error) {
      if (!(error instanceof SwarmError)) throw error
      return { ...now, awaited, obstacle: error.message }
    }
    return { ...now, awaited, restarted: [...restarted, awaited] }
  }

  const backup = listBackupPlans(tx, skipFailing).find(({ id }) => id === restore.replica)
  if (backup === undefined || isDump) return { ...now, step: 'ended' }
  if (isRebuilding(tx)) return { ...now, step: 'deferred' }
  if (step !== 'saving') {
    requestBackup(tx, backup)
    // Backups that failed during the outage say nothing about the restored data, so forget their failures.
    tx.update('backups', backup.id, { failure: undefined, dueSinceMs: tx.clusterMs })
    return { ...now, step: 'saving' }
  }
  if ((tx.backups.get(backup.id)?.last?.snapshot?.clusterMs ?? 0) >= sinceMs) return { ...now, step: 'ended' }
  const obstacle = findBackupFault(tx, backup, tx.clusterMs)
  return obstacle === undefined ? now : { ...now, step: 'ended', obstacle }
}
