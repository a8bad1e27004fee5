import { withAnySignal } from '../../../env/any-signal.js'
import { withDeadline } from '../../../env/deadline.js'
import { sleep } from '../../../env/env.js'
import { listTasksUsing } from '../../../manager/data/copies.js'
import { findActiveMove } from '../../../manager/data/moves.js'
import { listImagesToSave } from '../../../manager/policy/local-images.js'
import { keepsRecentRuns } from '../../../manager/policy/recent-runs.js'
import { prepareSuccessors, type SuccessorContext } from '../../../manager/transfer/successors.js'
import { repositoryAccess, replicaTag, snapshotPath } from '../../../model/backups/backups.js'
import { requireCluster } from '../../../model/cluster/cluster-of.js'
import { describeDifference } from '../../../model/volumes/data-check.js'
import { formatDuration, nanosPerMs } from '../../../model/text/duration.js'
import { printableLines } from '../../../model/text/printable.js'
import {
  parseServiceName,
  replicaName,
  volumeKey,
  expandVolumeName,
} from '../../../model/volumes/local-volumes.js'
import {
  createdClusterMs,
  type BackupRun,
  type BackupTarget,
  type LocalVolume,
  type SavedSnapshot,
  type Task,
} from '../../../model/objects.js'
import { hasFailed, isActiveTask, isRunning } from '../../../model/tasks/task-predicates.js'
import { TaskState } from '../../../model/tasks/task-state.js'
import { slotKey } from '../../../store/index-keys.js'
import type { Store, Tx, View } from '../../../store/store.js'
import { volumeCalls } from '../../../wire/calls/volume-calls.js'
import type { Callee } from '../../../wire/rpc/index.js'
import { backupCalls, type Repository } from '../calls.js'
import { listHistoryReplicas } from './history.js'
import {
  listActiveTasks,
  awaitsBackupKey,
  findCopiesToLock,
  hasBackups,
  getBackupSubject,
  type BackupPlan,
  type DataPlan,
} from './plans.js'
import { withProgress } from './progress.js'
import { chooseTags, emptyDirectory } from './tags.js'
import type { Tidier } from './tidier.js'

const pollMs = 50
const beforeTimeoutMs = 3 * 3600_000
/** The maximum wait for built images to reach the leader, and for a replica to start. */
const maxWaitMs = 120_000
/**
 * The maximum number of copies in one backup of the swarm. A deployment during a copy makes the backup start over, so
 * without a limit it might never finish.
 */
const maxSwarmCopies = 3

export interface BackupContext extends SuccessorContext {
  readonly store: Store
  readonly ownNodeId: string
  readonly tidier: Tidier
}

export interface AttemptResult {
  readonly bytes: number
  readonly stoppedMs?: number
  readonly snapshot?: SavedSnapshot
  readonly isAppendOnly?: boolean
  /** Set if the snapshot was published but is incomplete, or if a replica that was stopped has not started again. */
  readonly error?: string
}

/** Releases a job's locks on volumes, so that the tasks that it has stopped can start again. */
export function releaseLocks(tx: Tx, jobId: string): void {
  for (const { id } of tx.localVolumes.by('lockOwner', jobId))
    tx.update('localVolumes', id, { lock: undefined })
}

/**
 * One attempt of a backup job, run by the leader. The node with the data saves a draft snapshot, and publishes it once
 * the copy is known to be consistent. To stop the tasks meanwhile, the attempt locks the records of their volumes:
 * tasks do not run on locked data.
 * After a leader change, the new leader releases the locks and starts a new attempt.
 */
export class BackupAttempt {
  /** Whether this attempt has stopped or paused tasks. */
  hasStopped = false
  /** The end of the error output of `skep.backup.before`, if that has failed. It may hold secrets. */
  lastLines: readonly string[] | undefined
  readonly #context: BackupContext
  readonly #plan: BackupPlan
  readonly #nodeId: string
  readonly #callee: Callee
  readonly #target: BackupTarget
  readonly #task: { readonly job: string; readonly repository: Repository }
  readonly #signal: AbortSignal
  /** When the last copy began. The snapshot contains all writes before that time. */
  #copiedAt = { atMs: 0, clusterMs: 0 }

  constructor(
    context: BackupContext,
    plan: BackupPlan,
    nodeId: string,
    target: BackupTarget,
    signal: AbortSignal,
  ) {
    this.#context = context
    this.#plan = plan
    this.#nodeId = nodeId
    this.#callee = context.getCallee(nodeId)
    this.#target = target
    this.#task = { job: plan.id, repository: repositoryAccess(target, plan.repository) }
    this.#signal = signal
  }

  /** @throws {Error} with the reason why there is no new backup. The caller must then release the locks. */
  async run({ skipsPackCheck }: { readonly skipsPackCheck: boolean }): Promise<AttemptResult> {
    const plan = this.#plan
    const options = { signal: this.#signal }
    if (plan.kind === 'check') return this.#check()
    const { id, ...result } = await (plan.kind === 'data' ? this.#saveData(plan) : this.#saveSwarm())
    const published = await this.#callee.call(
      backupCalls.publish,
      { ...this.#task, id, skipsPackCheck },
      options,
    )
    this.#context.tidier.noteBackup(plan.repository, published.indexFiles)
    if (plan.kind !== 'data') return result
    const subject = getBackupSubject(plan)
    const generation = this.#target.former?.length ?? 0
    return { ...result, snapshot: { id: published.id, generation, subject, ...this.#copiedAt } }
  }

  /** Waits, up to a limit, until the replica that a failed attempt has stopped runs again. Release the locks first. */
  async awaitReturn(): Promise<void> {
    if (this.hasStopped && this.#plan.kind === 'data') await this.#waitForReplica(this.#plan)
  }

  async #check(): Promise<AttemptResult> {
    const { tidier } = this.#context
    const tidy = (onlyDrafts: boolean) => tidier.tidy(this.#plan.repository, { onlyDrafts }, this.#signal)
    // A damaged draft must not fail the check, and a damaged repository must keep its old backups.
    await tidy(true)
    await this.#callee.call(backupCalls.check, this.#task, { signal: this.#signal })
    return { bytes: 0, ...(await tidy(false)) }
  }

  /** Returns the parent of a first copy: the last backup, unless it has other directories or is less consistent. */
  #findParent(plan: DataPlan): { readonly parent?: string | null } {
    const { snapshot } = this.#context.store.view.backups.get(plan.id)?.last ?? {}
    if (snapshot === undefined) return {}
    return { parent: snapshot.subject === getBackupSubject(plan) ? snapshot.id : null }
  }

  async #saveSwarm() {
    const { view } = this.#context.store
    if (awaitsBackupKey(view))
      throw new Error("the old backup key would reveal the swarm's new keys: finish 'skep keys rotate'")
    // The swarm's backup includes the locally built images that services use, so wait until this node has them.
    const missing = () => listImagesToSave(view).filter(({ storedOn }) => !storedOn.includes(this.#nodeId))
    const args = { ...this.#task, swarmId: requireCluster(view).id, key: this.#target.key }
    for (let copies = 1; ; copies++) {
      await this.#waitAWhile(() => missing().every(({ storedOn }) => storedOn.length === 0))
      const [known, [absent]] = [listImagesToSave(view).map(({ id }) => id), missing()]
      const draft = await this.#copy('copying', this.#signal, (options) =>
        this.#callee.call(backupCalls.saveSwarm, args, options),
      )
      // After a deployment during the copy, the saved state may name an image that the snapshot lacks.
      const newer = listImagesToSave(view).find(({ id }) => !known.includes(id))
      if (newer !== undefined && copies < maxSwarmCopies) continue
      const lacking = absent ?? newer
      return {
        ...draft,
        ...(lacking && {
          error: `it lacks the built image ${lacking.id}, which has not reached the leader in time`,
        }),
      }
    }
  }

  async #saveData(plan: DataPlan) {
    const { env, store } = this.#context
    const { rules, copies } = plan
    for (const copy of copies) {
      const location = `${volumeKey(copy)} is on ${copy.hostname}`
      if (copy.nodeId !== this.#nodeId) throw new Error(`${location}, apart from the replica's other data`)
      if (store.view.nodes.get(copy.nodeId)?.status.state !== 'ready')
        throw new Error(`${location}, which is down`)
    }
    if (listActiveTasks(store.view, plan).some((task) => isRunning(task) && task.nodeId !== this.#nodeId))
      throw new Error('it runs on another node than its recorded data')
    if (!hasBackups(store.view, plan.repository)) {
      const { getCallee, ownNodeId } = this.#context
      await getCallee(ownNodeId).call(backupCalls.create, this.#task.repository, { signal: this.#signal })
    }
    if (rules.before !== undefined) await this.#runBefore(plan, rules.before)
    // With `stop` and `pause`, this first copy runs while the service does. The second one then saves only the changes,
    // which keeps the downtime short.
    const atMs = env.monotonicMs()
    const first = await this.#saveCopies(plan, this.#signal)
    const base = { id: first.id, atMs }
    if (rules.mode === 'live') return first
    if (rules.mode === 'pause') return this.#saveCopies(plan, this.#signal, base)

    // Check first that the tasks could start again. A missing backup does less harm than a service that stays stopped.
    const tasks = () =>
      this.#listUsingTasks(findCopiesToLock(store.view, copies, this.#nodeId)).filter(isRunning)
    const stop = { tasks, nodeId: this.#nodeId, refusal: 'could not start again after a stop' }
    await prepareSuccessors(this.#context, stop, this.#signal)
    const locked = findCopiesToLock(store.view, copies, this.#nodeId)
    const stopped = tasks()
    const stoppedAtMs = env.monotonicMs()
    const draft = await this.#within(
      rules.maxStopMs,
      'the service was stopped for skep.backup.max-stop',
      async (signal) => {
        this.hasStopped = true
        await this.#update({ step: 'stopping' }, (tx) => lockCopies(tx, plan.id, locked))
        while (this.#listUsingTasks(locked).length > 0) await sleep(env, pollMs, signal)
        return this.#saveCopies(plan, signal, base)
      },
    )
    if (this.#listUsingTasks(findCopiesToLock(store.view, copies, this.#nodeId)).length > 0)
      throw new Error('a task started on a subdirectory of its data during the copy')
    // This write fails if leadership was lost. So its success proves that the locks lasted for the whole copy.
    await this.#update({ step: 'finishing' }, (tx) => releaseLocks(tx, plan.id))
    // The next replica of the service must not stop before this one is back.
    await this.#waitForReplica(plan)
    const lost = stopped.filter((task) => failsToReturn(store.view, task)).map(replicaName)
    return {
      ...draft,
      stoppedMs: Math.round(env.monotonicMs() - stoppedAtMs),
      ...(lost.length > 0 && { error: `the data is saved, but ${lost.join(', ')} did not start again` }),
    }
  }

  /** Runs `skep.backup.before` in the replica's container. Without it, the files would lack the latest writes. */
  async #runBefore(plan: DataPlan, command: string): Promise<void> {
    await this.#waitForReplica(plan)
    const isOwn = (task: Task) =>
      task.serviceAnnotations.name === parseServiceName(plan.id) && isRunning(task)
    const containerId = this.#listUsingTasks(plan.copies).find(isOwn)?.status.container?.containerId
    if (containerId === undefined)
      throw new Error(
        `${plan.id} does not run, so skep.backup.before cannot save its latest writes: start it first`,
      )
    const repliesWithFailure = keepsRecentRuns(this.#context.store.view)
    const failure = await this.#within(
      beforeTimeoutMs,
      'the command of skep.backup.before took too long',
      (signal) =>
        this.#callee.call(backupCalls.prepare, { containerId, command, repliesWithFailure }, { signal }),
    )
    if (failure === null) return
    const failed = `the command of skep.backup.before ended with code ${failure.exitCode}`
    if (failure.stderr === '') throw new Error(`${failed}, and printed no error`)
    this.lastLines = printableLines(failure.stderr).split('\n')
    throw new Error(`${failed}: its output is in the backup's recent runs ('skep backup history')`)
  }

  /**
   * Checks that the node has the data that the replica last wrote, and saves it as a draft snapshot.
   * @param base only for the second copy: the first one's draft, and when it began, in monotonic time.
   */
  async #saveCopies(
    plan: DataPlan,
    signal: AbortSignal,
    base?: { readonly id: string; readonly atMs: number },
  ) {
    const { id, copies, rules } = plan
    const { env, store } = this.#context
    const { view } = store
    const step = base === undefined ? 'copying' : 'copying changes'
    const { Hostname: hostname = '', Platform: platform = {} } =
      view.nodes.get(this.#nodeId)?.description ?? {}
    const names = copies.map((copy) => expandVolumeName(copy, { id: this.#nodeId, hostname, platform }))
    const markers = copies.map((copy) => view.localVolumes.get(copy.id)?.marker)
    const facts = await this.#callee.call(volumeCalls.inspect, names, { signal })
    const volumes = copies.map((copy, at) => {
      const found = facts[at] ?? { isLocal: true, exists: false }
      const fault =
        rules.mode !== 'live' && found.writer !== undefined
          ? `is being written by container ${found.writer}`
          : describeDifference(found, markers[at] ?? { atMs: 0 })
      if (fault !== undefined) throw new Error(`${volumeKey(copy)} on ${copy.hostname} ${fault}`)
      return { type: copy.type, source: names[at]?.source ?? copy.source, path: snapshotPath(copy) }
    })
    const directories = facts.map(({ marker, hasFiles }) =>
      hasFiles === false ? emptyDirectory : (marker?.id ?? ''),
    )
    const tags = [...chooseTags(view, plan, directories)]
    const args = { ...this.#task, volumes, tags, ...(base ? { parent: base.id } : this.#findParent(plan)) }
    const draft = await this.#copy(step, signal, (options) => {
      this.#copiedAt = { atMs: env.nowMs(), clusterMs: store.clock.nowMs() }
      const age = base !== undefined && { baseAgeMs: env.monotonicMs() - base.atMs }
      const isBase = rules.mode !== 'live' && !age
      if (!age || rules.mode !== 'pause')
        return this.#callee.call(backupCalls.save, { ...args, ...age, isBase }, options)
      const pause = {
        keys: findCopiesToLock(view, copies, this.#nodeId).map(volumeKey),
        maxMs: Math.ceil(rules.maxStopMs),
      }
      this.hasStopped = true
      return this.#callee.call(backupCalls.savePaused, { ...args, ...age, pause }, options)
    })
    if (draft.bytes > 0) return draft
    // An empty snapshot must not become the newest if the last one has files. The store forgets earlier backups when
    // the target changes, so ask the repository.
    const snapshots = []
    for (const replica of listHistoryReplicas(view, id)) {
      const query = { repository: this.#task.repository, tag: replicaTag(replica), paths: [] }
      snapshots.push(...(await this.#callee.call(backupCalls.list, query, { signal })))
    }
    const newest = snapshots.sort((a, b) => a.timeMs - b.timeMs).at(-1)
    if ((newest?.bytes ?? 0) === 0) return draft
    throw new Error('its data is empty, so the last backup with files stays the newest')
  }

  async #copy<T>(
    step: BackupRun['step'],
    signal: AbortSignal,
    call: (options: { signal: AbortSignal }) => Promise<T>,
  ) {
    await this.#update({ step, doneBytes: 0, totalBytes: 0 })
    const watch = { env: this.#context.env, callee: this.#callee, job: this.#plan.id, signal }
    return withProgress(watch, call({ signal }), (progress) => this.#update(progress))
  }

  #listUsingTasks(copies: readonly LocalVolume[]): readonly Task[] {
    return copies.flatMap((copy) => listTasksUsing(this.#context.store.view, copy, copy.nodeId))
  }

  #waitForReplica(plan: DataPlan): Promise<void> {
    return this.#waitAWhile(() => {
      // The slot may also have a waiting task of a new release, besides the running one.
      const tasks = listActiveTasks(this.#context.store.view, plan)
      return tasks.length === 0 || tasks.some(isRunning)
    })
  }

  async #waitAWhile(condition: () => boolean): Promise<void> {
    const { env } = this.#context
    const untilMs = env.monotonicMs() + maxWaitMs
    while (!condition() && env.monotonicMs() < untilMs) await sleep(env, pollMs, this.#signal)
  }

  #within<T>(limitMs: number, reason: string, work: (signal: AbortSignal) => Promise<T>): Promise<T> {
    return withDeadline(this.#context.env, limitMs, (deadline) =>
      withAnySignal([deadline, this.#signal], work).catch((cause: unknown) => {
        throw deadline.aborted
          ? new Error(`${reason} (${formatDuration(limitMs * nanosPerMs)})`, { cause })
          : cause
      }),
    )
  }

  async #update(change: Partial<BackupRun>, alsoWrite?: (tx: Tx) => void): Promise<void> {
    await this.#context.store.update((tx) => {
      this.#signal.throwIfAborted()
      alsoWrite?.(tx)
      const run = tx.backups.get(this.#plan.id)?.run
      if (run === undefined) throw new Error('the run has ended')
      tx.update('backups', this.#plan.id, { run: { ...run, ...change } })
    })
  }
}

/**
 * Whether a replica has failed to restart after a backup. False if it is only slow to become healthy, or was scaled
 * away.
 */
function failsToReturn(view: View, stopped: Task): boolean {
  const later = view.tasks
    .by('slot', slotKey(stopped))
    .filter((task) => createdClusterMs(task) > createdClusterMs(stopped))
  const isStuck = (task: Task) => isActiveTask(task) && task.status.state < TaskState.Starting
  return !later.some(isRunning) && later.some((task) => hasFailed(task) || isStuck(task))
}

function lockCopies(tx: Tx, jobId: string, copies: readonly LocalVolume[]): void {
  for (const copy of copies) {
    if (tx.localVolumes.get(copy.id)?.lock !== undefined || findActiveMove(tx, copy.source) !== undefined)
      throw new Error(`${volumeKey(copy)} is being moved or restored`)
    tx.update('localVolumes', copy.id, { lock: { kind: 'backup', ownerId: jobId } })
  }
}
