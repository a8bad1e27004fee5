import { createHash } from 'node:crypto'
import { withAnySignal } from '../../../env/any-signal.js'
import { backoffMs } from '../../../env/backoff.js'
import { groupBy } from '../../../env/group-by.js'
import { skipFailing } from '../../../env/error-boundary.js'
import { memoize } from '../../../env/memoize.js'
import { findActiveMove } from '../../../manager/data/moves.js'
import { wholeCluster, type LoopFactory } from '../../../manager/loop/loop.js'
import { addRecentRun } from '../../../manager/policy/recent-runs.js'
import { FairQueue, awaitWithinTimeLimit } from '../../../manager/transfer/fair-queue.js'
import { maxClockStepMs } from '../../../model/backups/backups.js'
import { getCluster, requireCluster } from '../../../model/cluster/cluster-of.js'
import { errorText, hasReason } from '../../../model/errors.js'
import type { BackupJob, BackupTarget, Service } from '../../../model/objects.js'
import { getAuthSecret, listAccessRules } from '../../../model/services/sites.js'
import { parseSchedule } from '../../../model/services/schedule.js'
import type { Patch } from '../../../store/action.js'
import type { Tx, View } from '../../../store/store.js'
import { BackupAttempt, releaseLocks, type AttemptResult, type BackupContext } from './attempt.js'
import {
  awaitsBackupKey,
  awaitsStart,
  listBackupPlans,
  checkPlan,
  ensureBackupJob,
  isRebuilding,
  isRestoringFrom,
  computePeriod,
  requestBackup,
  swarmPlan,
  type BackupPlan,
} from './plans.js'
import { mayStartJob } from './concurrency.js'
import { followHolder } from './handover.js'
import { findHolder, isTakingOver } from './history.js'
import { keepsDump, skipForDump } from './restored-dumps.js'
import { isFollowedBy, precedes } from './sets.js'
import { Tidier } from './tidier.js'

const retryBackoff = { firstMs: 30_000, maxMs: 3600_000 }
/** The wall clock can step, so the loop does not rely on one long timer. */
const recheckMs = 10_000
/** Scheduled backups that follow each other closely share one comparison of the index with the target's packs. */
const packCheckEveryMs = 4.5 * 60_000
/** A data backup also triggers a backup of the swarm if the last one is this old, even if `summarizeState` is unchanged. */
const swarmEveryMs = 3600_000
/** The runs that one schedule makes due are requested within this time. */
const sameRequestMs = 5000

interface RunningAttempt {
  /** The result of `fingerprintPlan` when the attempt began. The attempt is aborted if that result changes. */
  readonly basis: string
  readonly plan: BackupPlan
  /** Monotonic time. */
  readonly startedAtMs: number
}

/**
 * The leader's control loop that starts the backup jobs that are due, and records their results. A "plan" says what a
 * job must save (see `plans.ts`), and the table `backups` has each job's state.
 */
export function createBackupLoop(
  obstaclesOn: BackupContext['obstaclesOn'],
  getCallee: BackupContext['getCallee'],
  ownNodeId: string,
): LoopFactory {
  return ({ env, store, newQueue }) => {
    const queue = newQueue()
    const tidier = new Tidier(
      { env, store, newQueue },
      () => getCallee(ownNodeId),
      () => queue.add(wholeCluster),
    )
    const context: BackupContext = { env, store, obstaclesOn, getCallee, ownNodeId, tidier }
    /**
     * Retries failed updates of job records, by job ID. It is separate from `queue`, because a job must release its
     * locks even if planning it keeps failing.
     */
    const records = newQueue()
    /** By job ID. */
    const attempts = new Map<string, RunningAttempt>()
    const fairQueue = new FairQueue()
    /** The result of `summarizeState` when the swarm's last backup began. */
    let savedSummary = ''
    /** When each job's last backup with a check of the packs began, in monotonic time. A failure deletes the entry. */
    const packsCheckedAtMs = new Map<string, number>()
    /** The `scheduledAfterMs` of each job's last scheduled run. A user's request changes the job's value. */
    const scheduledAtMs = new Map<string, number>()

    /** @param siblings the plans with the same repository. */
    function tryStart(plan: BackupPlan, siblings: readonly BackupPlan[], target: BackupTarget): boolean {
      const { view } = store
      const { id, repository } = plan
      const nowMs = env.monotonicMs()
      const running = Array.from(attempts.values(), (attempt) => ({
        ...attempt,
        ageMs: nowMs - attempt.startedAtMs,
      }))
      const state = view.nodes.get(getNodeId(plan))?.status.state ?? 'down'
      const isInUse = running.some(
        ({ plan: other }) => other.repository === repository && other.kind !== 'check',
      )
      const tidyWaits = tidier.isOverdue(repository)
      if (
        attempts.has(id) ||
        siblings.some((other) => waitsFor(plan, other)) ||
        !mayStartJob(plan, running, { periodMs: computePeriod(plan, env.nowMs()), tidyWaits }) ||
        yieldsToMove(view, plan) ||
        isTakingOver(view, id) ||
        (state !== 'ready' && state !== 'down') ||
        (plan.kind !== 'check' && !tidier.makeWay(repository, isInUse))
      )
        return false
      attempts.set(id, { basis: fingerprintPlan(plan), plan, startedAtMs: nowMs })
      queue.run(id, (signal) => {
        const ended = new AbortController()
        return withAnySignal([signal, ended.signal], (anySignal) =>
          runAttempt(plan, target, anySignal),
        ).finally(() => {
          ended.abort()
          queue.add(wholeCluster)
        })
      })
      return true
    }

    /**
     * Whether a job waits until a database of its stack is saved. It waits neither for a later request, nor beyond its
     * own next run, so that a busy or stuck database does not leave the files without backups.
     */
    function waitsFor(plan: BackupPlan, other: BackupPlan): boolean {
      const { view } = store
      const [own, first] = [view.backups.get(plan.id), view.backups.get(other.id)]
      if (own === undefined || first === undefined || !precedes(other, plan)) return false
      const canStart =
        view.nodes.get(getNodeId(other))?.status.state === 'ready' && !yieldsToMove(view, other)
      return (
        (first.run !== undefined || (first.isRequested === true && canStart)) &&
        first.scheduledAfterMs <= own.scheduledAfterMs + sameRequestMs &&
        env.nowMs() - own.scheduledAfterMs < computePeriod(plan, own.scheduledAfterMs)
      )
    }

    /** Requests the backups that complete the set of a successful one. */
    function requestFollowers(tx: Tx, plan: BackupPlan, isScheduled: boolean): void {
      for (const other of listBackupPlans(tx, skipFailing)) {
        if (!isFollowedBy(plan, other) || tx.backups.get(other.id)?.isRequested) continue
        if (isScheduled) scheduledAtMs.set(other.id, tx.nowMs)
        requestBackup(tx, other)
      }
    }

    async function runAttempt(plan: BackupPlan, target: BackupTarget, signal: AbortSignal): Promise<void> {
      const { id } = plan
      const write = (change: (tx: Tx) => unknown) =>
        store.update((tx) => {
          signal.throwIfAborted()
          change(tx)
        })
      const startedAtMs = env.nowMs()
      const run = { step: 'preparing', doneBytes: 0, totalBytes: 0 } as const
      const [beganAtMs, checkedAtMs = -Infinity] = [env.monotonicMs(), packsCheckedAtMs.get(id)]
      const isScheduled = store.view.backups.get(id)?.scheduledAfterMs === scheduledAtMs.get(id)
      const skipsPackCheck = isScheduled && beganAtMs - checkedAtMs < packCheckEveryMs
      packsCheckedAtMs.delete(id)
      await write((tx) => tx.update('backups', id, { isRequested: undefined, run }))
      if (plan.kind === 'swarm') savedSummary = summarizeState(store.view)
      const attempt = new BackupAttempt(context, plan, getNodeId(plan), target, signal)
      let result: AttemptResult
      try {
        result = await awaitWithinTimeLimit(env, attempt.run({ skipsPackCheck }))
      } catch (error) {
        // An attempt can notice a change before the loop aborts it. The next tick then requests the run again.
        if (signal.aborted || fingerprintPlan(plan) !== attempts.get(id)?.basis) return
        env.log.warn({ job: id, err: error }, 'backup failed')
        // A retry could stop the service again and again, so the job then waits for its schedule.
        await write((tx) => {
          endRun(tx, id, { failure: buildFailure(tx, id, errorText(error), !attempt.hasStopped) })
          recordRun(tx, id, startedAtMs, errorText(error), attempt.lastLines)
          // Request a repository check. Otherwise the next successful backup would hide that earlier ones are damaged.
          const check = checkPlan(plan.repository)
          if (hasLostPacks(error) && tx.backups.get(check.id)?.failure === undefined) requestBackup(tx, check)
        })
        // The next replica of the service must not stop before this one is back.
        return attempt.awaitReturn()
      }
      packsCheckedAtMs.set(id, skipsPackCheck ? checkedAtMs : beganAtMs)
      env.log.info({ job: id, ...result }, 'backup finished')
      await write((tx) => {
        recordSuccess(tx, plan, result)
        recordRun(tx, id, startedAtMs, result.error)
        requestFollowers(tx, plan, isScheduled)
        if (plan.kind === 'data' && isSwarmStale(tx)) requestBackup(tx, swarmPlan)
      })
    }

    function isSwarmStale(tx: Tx): boolean {
      const { isRequested, scheduledAfterMs } = ensureBackupJob(tx, swarmPlan)
      return (
        isRequested !== true &&
        (tx.nowMs - scheduledAfterMs >= swarmEveryMs || summarizeState(tx) !== savedSummary)
      )
    }

    function getNodeId(plan: BackupPlan): string {
      return (plan.kind === 'data' ? plan.copies[0]?.nodeId : undefined) ?? ownNodeId
    }

    /**
     * Summarizes the conditions that a running attempt relies on, such as the backup target and the state of the node.
     */
    function fingerprintPlan(plan: BackupPlan): string {
      const { view } = store
      const copies = plan.kind === 'data' ? plan.copies.map(({ id }) => id) : []
      const state = view.nodes.get(getNodeId(plan))?.status.state
      const yields = yieldsToMove(view, plan) || (plan.kind === 'swarm' && awaitsBackupKey(view))
      return [getCluster(view)?.backupTarget?.setAtMs, state, yields, ...copies].join()
    }

    return {
      name: 'backups',
      onChange({ table, before, after }) {
        const isRelevant =
          (table === 'nodes' && before?.status.state !== after?.status.state) ||
          (table === 'backups' && before?.isRequested !== after?.isRequested) ||
          (table === 'volumeMoves' && before?.state !== after?.state) ||
          (table === 'clusters' &&
            (before?.backupTarget !== after?.backupTarget ||
              before?.keyRotation !== after?.keyRotation ||
              before?.clusterVersion !== after?.clusterVersion)) ||
          (table === 'services' && before?.spec !== after?.spec && hasAccessRules(after)) ||
          // The backup of a removed service must end at once, because its volumes may be deleted next.
          (table === 'services' && after === undefined && attempts.size > 0) ||
          (table === 'standbyPairs' &&
            (before?.generation !== after?.generation || before?.isPromoting !== after?.isPromoting)) ||
          (table === 'localVolumes' && before?.users !== after?.users && hasSharedJob(store.view)) ||
          table === 'users' ||
          table === 'logins' ||
          table === 'stacks'
        if (isRelevant && store.view.backups.size > 0) queue.add(wholeCluster)
      },
      async tick(work) {
        const { view } = store
        for (const workQueue of [queue, records]) workQueue.take()
        if (view.backups.size === 0) return
        const target = getCluster(view)?.backupTarget
        if (target !== undefined) queue.addAfter(wholeCluster, recheckMs)
        const { tryKey } = queue.errors
        const plans = new Map(
          (isRebuilding(view) ? [] : listBackupPlans(view, tryKey)).map((plan) => [plan.id, plan]),
        )
        for (const [id, { basis }] of attempts) {
          const plan = plans.get(id)
          if (plan === undefined || tryKey(id, () => fingerprintPlan(plan)) !== basis) queue.forget(id)
          if (!queue.isRunning(id)) attempts.delete(id)
        }
        for (const times of [packsCheckedAtMs, scheduledAtMs])
          for (const id of times.keys()) if (!plans.has(id)) times.delete(id)
        tidier.interruptIfUnsafe([...plans.values()])
        const getNeededPlanIds = memoize((tx: Tx) => new Set(listBackupPlans(tx, tryKey).map(({ id }) => id)))
        const update = (tx: Tx, id: string) => {
          const job = tx.backups.get(id)
          const plan = plans.get(id)
          const isNeeded = getNeededPlanIds(tx).has(id)
          // The record shows a run that this leader is not executing, as after a leader change. Start that run again.
          if (job?.run !== undefined && !attempts.has(id)) endRun(tx, id, { isRequested: true })
          if (!attempts.has(id)) followHolder(tx, id)
          if (findHolder(tx, id) !== id) return
          if (job !== undefined && !isNeeded && !queue.errors.isSuspect(id)) retire(tx, id)
          // A swarm that is restored later finds a replica's backups only if the saved state includes its service.
          if (plan?.kind === 'data' && job === undefined && isSwarmStale(tx)) requestBackup(tx, swarmPlan)
          if (plan?.kind === 'swarm') backUpIfAccessChanged(tx)
          if (plan === undefined || !isDue(ensureBackupJob(tx, plan), plan, tx)) return
          scheduledAtMs.set(id, tx.nowMs)
          if (!keepsDump(tx, plan)) requestBackup(tx, plan)
          else if (job?.failure === undefined) skipForDump(tx, id)
        }
        const ids = new Set([...view.backups.list().map(({ id }) => id), ...plans.keys()])
        await work.updateInChunks(records, ids.size, update, ids)
        await work.end()
        // Within a stack, the job that has waited longest goes first, so that a frequent one cannot starve the others.
        const getScheduledTime = ({ id }: BackupPlan) => view.backups.get(id)?.scheduledAfterMs ?? 0
        const waiting = [...plans.values()].filter(({ id }) => view.backups.get(id)?.isRequested === true)
        if (target === undefined || !work.canContinue) return
        const siblings = groupBy([...plans.values()], ({ repository }) => repository)
        fairQueue.serve(
          waiting.toSorted((a, b) => getScheduledTime(a) - getScheduledTime(b)),
          ({ repository }) => repository,
          (plan) =>
            tryKey(plan.id, () => tryStart(plan, siblings.get(plan.repository) ?? [], target)) === true,
        )
        tidier.useGaps([...plans.values()], (id) => attempts.has(id))
      },
    }
  }
}

/**
 * Summarizes the state that a restored swarm needs to use the newest data backups: the service specs that wrote the
 * data, and the data's location. When the summary changes, the swarm's own backup is out of date.
 */
function summarizeState(view: View): string {
  return JSON.stringify([
    view.services.list().map(({ id, specVersion }) => [id, specVersion]),
    view.localVolumes.list().map(({ id, users, marker }) => [id, users, marker?.id]),
    view.backups
      .list()
      .flatMap(({ id, repository, volumes, last }) =>
        last && volumes.length > 0 ? [id, repository, volumes] : [],
      ),
  ])
}

const hasSharedJob = (view: View) => view.backups.unsorted().some(({ isShared }) => isShared)

const hasAccessRules = (service: Service | undefined) => listAccessRules(service?.spec.Labels).length > 0

/** Requests a backup of the swarm after its access rules change, so that a rebuild cannot restore revoked access. */
function backUpIfAccessChanged(tx: Tx): void {
  const { spec, joinTokens } = requireCluster(tx)
  const sites = tx.services.list().filter(hasAccessRules)
  const rules = [
    [spec.Labels, joinTokens],
    tx.users.list().map(({ id, version }) => [id, version]),
    tx.stacks.list().flatMap(({ id, grants }) => grants.map((grant) => [id, grant])),
    sites.map(({ id, spec: { Labels = {} } }) => [
      id,
      Object.entries(Labels).filter(([name]) => name.startsWith('skep.http')),
      tx.secrets.by('name', getAuthSecret(Labels)?.toLowerCase()).map((secret) => secret.id),
    ]),
    // Without its passkey, a restored user would need a new link.
    ...tx.logins.list().map(({ id, passkey }) => [id, passkey?.id]),
  ]
  const accessHash = createHash('sha256').update(JSON.stringify(rules)).digest('hex')
  if (ensureBackupJob(tx, swarmPlan).accessHash === accessHash || awaitsBackupKey(tx)) return
  requestBackup(tx, swarmPlan)
  tx.update('backups', swarmPlan.id, { accessHash })
}

/** Whether the job must wait for a volume move, which changes the data's node, or for a restore. */
function yieldsToMove(view: View, plan: BackupPlan): boolean {
  return plan.kind === 'data'
    ? plan.copies.some(({ source }) => findActiveMove(view, source) !== undefined)
    : isRestoringFrom(view, plan.repository)
}

/** Whether a run is due. Several missed runs, for example while there was no leader, result in a single one. */
function isDue(
  { scheduledAfterMs, failure, isRequested, run }: BackupJob,
  plan: BackupPlan,
  tx: Tx,
): boolean {
  if (isRequested === true || run !== undefined || (failure && awaitsStart(tx, plan))) return false
  return (
    parseSchedule({ schedule: plan.schedule, timezone: 'UTC' }).after(scheduledAfterMs) <= tx.nowMs ||
    scheduledAfterMs > tx.nowMs + maxClockStepMs ||
    (failure?.retryAtMs ?? Infinity) <= tx.clusterMs
  )
}

/**
 * Whether a node has reported that restic's data files (packs) are missing. The report needs no proof: a node that lies
 * only causes a check of a repository to which it can write anyway.
 */
function hasLostPacks(error: unknown): boolean {
  return error instanceof Error && hasReason(error.cause, 'packs-lost')
}

function endRun(tx: Tx, id: string, patch: Patch<BackupJob>): void {
  releaseLocks(tx, id)
  tx.update('backups', id, { run: undefined, ...patch })
}

/** Adds an attempt that ends now to the job's history. It has succeeded unless it has an `error`. */
function recordRun(
  tx: Tx,
  id: string,
  startedAtMs: number,
  error: string | undefined,
  lastLines?: readonly string[],
): void {
  const outcome =
    error === undefined ? { result: 'succeeded' as const } : { result: 'failed' as const, error }
  const run = { startedAtMs, endedAtMs: tx.nowMs, ...outcome, ...(lastLines && { lastLines }) }
  tx.update('backups', id, addRecentRun(tx, tx.backups.get(id) ?? {}, run))
}

function buildFailure(tx: Tx, id: string, error: string, retries: boolean): BackupJob['failure'] {
  const count = (tx.backups.get(id)?.failure?.count ?? 0) + 1
  return { error, count, ...(retries && { retryAtMs: tx.clusterMs + backoffMs(retryBackoff, count) }) }
}

function recordSuccess(tx: Tx, plan: BackupPlan, { error, ...result }: AttemptResult): void {
  const { id, repository } = plan
  const { volumes, isRequested, successes = 0 } = ensureBackupJob(tx, plan)
  const copies = plan.kind === 'data' ? plan.copies : []
  endRun(tx, id, {
    repository,
    volumes: [...new Set([...volumes, ...copies.map(({ source }) => source)])],
    last: { atMs: tx.nowMs, ...result, ...(copies[0] && { hostname: copies[0].hostname }) },
    successes: successes + 1,
    ...(error === undefined
      ? { failure: undefined, dueSinceMs: isRequested && tx.clusterMs }
      : { failure: buildFailure(tx, id, error, plan.kind !== 'data') }),
  })
  if (plan.kind === 'swarm') tx.update('clusters', requireCluster(tx).id, { lastBackupMs: tx.nowMs })
}

/** Ends a job that the swarm no longer needs. Keeps its record if it has made backups, so that restores find them. */
function retire(tx: Tx, id: string): void {
  const { volumes = [], dueSinceMs } = tx.backups.get(id) ?? {}
  if (volumes.length === 0) tx.remove('backups', id)
  else if (dueSinceMs !== undefined)
    tx.update('backups', id, { isRequested: undefined, dueSinceMs: undefined, failure: undefined })
}
