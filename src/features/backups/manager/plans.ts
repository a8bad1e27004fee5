// Derives the backup jobs that the swarm needs from the services' labels. A "plan" says what one job does and when: it
// saves a replica's data, saves the swarm's state, or checks a restic repository. A "copy" (`LocalVolume`) is the
// record of one volume or host path on one node.

import { groupBy } from '../../../env/group-by.js'
import {
  awaitsCatalogue,
  listBackups,
  listCopies,
  findCopy,
  findReplicaCopy,
  isMissing,
  isRestorable,
  isScaledAway,
  findReplicaService,
} from '../../../manager/data/copies.js'
import { isInLastBackup } from '../../../manager/data/last-backup.js'
import { formatSubject } from '../../../model/backups/backup-subject.js'
import { getReplicaVersion, findDeclaringSpec } from '../../../manager/data/mounts.js'
import {
  isLeftOut,
  getRepository,
  savesMount,
  swarmJobId,
  swarmRepository,
  type BackupRules,
} from '../../../model/backups/backups.js'
import { getCluster } from '../../../model/cluster/cluster-of.js'
import { SwarmError, wrongState } from '../../../model/errors.js'
import { hasReached } from '../../../model/cluster/key-rotation.js'
import {
  isUnconfirmed,
  isBelow,
  listTaskMounts,
  parseVolumeName,
  isReadOnlyBind,
  replicaName,
  buildReplicaIdentity,
  parseServiceName,
  parseSlot,
  volumeKey,
  type VolumeName,
} from '../../../model/volumes/local-volumes.js'
import { isDeclaredScratch } from '../../../model/volumes/mount-kinds.js'
import { hasEnded } from '../../../model/volumes/volume-move.js'
import type { BackupJob, BackupTarget, LocalVolume, Service, Task } from '../../../model/objects.js'
import type { Mount } from '../../../model/spec/index.js'
import { getStackName } from '../../../model/stacks/stack.js'
import { isActiveTask, mayRun } from '../../../model/tasks/task-predicates.js'
import { parseSchedule } from '../../../model/services/schedule.js'
import type { View } from '../../../store/schema.js'
import type { Tx } from '../../../store/transaction.js'
import { errorWithRemedies, option } from '../../../model/problems/remedies.js'
import { noBoundary, skipFailing } from '../../../env/error-boundary.js'
import { getSafeBackupRules, listDatabaseMounts } from './live-databases.js'
import { findHolder } from './history.js'

export const swarmPlan = {
  kind: 'swarm',
  id: swarmJobId,
  repository: swarmRepository,
  schedule: '0 0,12 * * *',
} as const
const checkSchedule = '0 5 * * 0'
/**
 * A job that has neither succeeded nor failed is overdue after this many periods of its schedule, within these limits.
 * A running job gets more time, because a large change takes long to copy.
 */
const overdue = { periods: 3, minWaitMs: 5 * 60_000, minRunMs: 30 * 60_000, maxMs: 6 * 3600_000 } as const

export const checkPlan = (repository: string): BackupPlan => ({
  kind: 'check',
  id: `(check of ${repository})`,
  repository,
  schedule: checkSchedule,
})

export type JobName = Pick<BackupJob, 'id' | 'repository'>

/** The work that the `BackupJob` with the same ID must do. */
export type BackupPlan = JobName & { readonly schedule: string } & (
    | { readonly kind: 'swarm' | 'check' }
    /** `copies` are those that the backup saves. */
    | {
        readonly kind: 'data'
        readonly rules: BackupRules
        readonly copies: readonly LocalVolume[]
        readonly hasDatabase?: boolean
      }
  )

export type DataPlan = Extract<BackupPlan, { kind: 'data' }>

/**
 * Identifies the directories that a plan saves, and whether its mode gives a consistent copy. A failover uses only a
 * snapshot with the current subject. A restore changes the subject, so a failover cannot bring back data that a user
 * has replaced.
 */
export function getBackupSubject({ copies, rules }: DataPlan): string {
  return formatSubject(rules.mode === 'live', copies)
}

/** The local data that one replica, such as `db.1`, has written and still mounts. */
interface ReplicaData {
  readonly replica: string
  readonly service: Service
  readonly copies: readonly LocalVolume[]
}

/** Returns the first replica of each service that uses a copy. */
function firstReplicas({ users }: LocalVolume): readonly string[] {
  return [...groupBy(users, parseServiceName).values()].flatMap((replicas) =>
    replicas.toSorted((a, b) => (parseSlot(a) ?? 0) - (parseSlot(b) ?? 0)).slice(0, 1),
  )
}

/** Lists the data of all services. If replicas of one service share a copy, only the first one lists it. */
export function listReplicaData(view: View, tryKey = noBoundary): readonly ReplicaData[] {
  const uses = view.localVolumes.list().flatMap((copy) =>
    firstReplicas(copy).flatMap((replica) => {
      const service = findReplicaService(view, replica)
      return service !== undefined &&
        tryKey(replica, () => findMount(view, service, replica, copy)) !== undefined
        ? { replica, service, copy }
        : []
    }),
  )
  return Array.from(groupBy(uses, ({ replica }) => replica).values()).flatMap((group) =>
    group
      .slice(0, 1)
      .map(({ replica, service }) => ({ replica, service, copies: group.map(({ copy }) => copy) })),
  )
}

/** Leaves out the data of standbys. Their files would start read-only, and a pause would hold up the primary's commits. */
export function listHeldData(view: View, tryKey = noBoundary): readonly ReplicaData[] {
  return listReplicaData(view, tryKey).filter(({ replica }) => findHolder(view, replica) === replica)
}

/** A copy is not lost if a node has newer files of it, because the user must then choose. */
export const isLost = (view: View, copy: LocalVolume): boolean =>
  !(copy.state?.kind === 'unconfirmed' && copy.state.newerOn) && isMissing(view, copy)

/** Finds the mount through which a replica writes to a volume or path. */
export function findMount(
  view: View,
  service: Service,
  replica: string,
  volume: VolumeName,
): Mount | undefined {
  const task = buildReplicaIdentity(getReplicaVersion(view, service, replica), parseSlot(replica) ?? 0)
  const found = listTaskMounts(task).find(
    (mount) => volumeKey(mount) === volumeKey(volume) && !isReadOnlyBind(mount),
  )
  return found && task.spec.ContainerSpec?.Mounts?.[found.index]
}

/**
 * Lists the copies whose tasks must stop for a backup of `copies`: these, and their subdirectories that tasks mount.
 * @throws {SwarmError} FailedPrecondition if a task writes to a subdirectory that is neither recorded as data nor
 * listed in `skep.scratch`. Without a record to lock, Skep cannot stop that task.
 */
export function findCopiesToLock(
  view: View,
  copies: readonly LocalVolume[],
  nodeId: string,
): readonly LocalVolume[] {
  const isSubdirectory = ({ source }: VolumeName) => copies.some((copy) => isBelow(source, copy.source))
  for (const task of view.tasks.by('node', nodeId).filter(mayRun)) {
    const { Labels = {} } = findDeclaringSpec(view, task)
    const mount = listTaskMounts(task)
      .filter(({ isReadOnly, target }) => !isReadOnly && !isDeclaredScratch({ Labels }, target))
      .find((mount) => isSubdirectory(mount) && findCopy(view, mount, nodeId) === undefined)
    if (mount !== undefined)
      throw wrongState(
        `Skep cannot stop ${task.serviceAnnotations.name}, which writes to ${mount.source}: name ${mount.target} in its label skep.data or skep.scratch`,
      )
  }
  const isOwn = ({ id }: LocalVolume) => copies.some((copy) => copy.id === id)
  return view.localVolumes
    .list()
    .filter((copy) => isOwn(copy) || (copy.nodeId === nodeId && isSubdirectory(copy)))
}

/** Lists the jobs that the swarm needs: one for each labelled replica, one for itself, and a check of each repository. */
export function listBackupPlans(view: View, tryKey = noBoundary): readonly BackupPlan[] {
  if (getCluster(view)?.backupTarget === undefined) return []
  const data = listHeldData(view, tryKey).flatMap(
    (data) => tryKey(data.replica, () => dataPlan(view, data)) ?? [],
  )
  const saves = [...data, swarmPlan]
  const filled = saves.filter(({ id, repository }) => {
    const job = view.backups.get(id)
    return job?.last !== undefined && job.repository === repository
  })
  const checks = Array.from(new Set(filled.map(({ repository }) => repository)), checkPlan)
  return [...saves, ...checks]
}

function dataPlan(view: View, { replica: id, service, copies: all }: ReplicaData): DataPlan | undefined {
  const rules = getSafeBackupRules(view, service.spec)
  const repository = getRepository(service.spec.Name, getStackName(service))
  const copies = all.filter((copy) => !isLeftOut(service, id, copy))
  if (rules === undefined || copies.length === 0) return undefined
  const hasDatabase = listDatabaseMounts(service.spec).some((mount) => savesMount(service.spec, mount))
  return { kind: 'data', id, repository, schedule: rules.schedule, rules, copies, hasDatabase }
}

/** Returns the plan that a replica has, or would have if it were no standby. */
export function findDataPlan(view: View, replica: string): DataPlan | undefined {
  const data = listReplicaData(view, skipFailing).find((data) => data.replica === replica)
  return data && dataPlan(view, data)
}

/** Lists the data that a plan saves, but that its last backup lacks. Empty if it has made none. */
export function listUnsavedCopies(view: View, plan: BackupPlan): readonly LocalVolume[] {
  const job = view.backups.get(plan.id)
  if (plan.kind !== 'data' || job?.last === undefined) return []
  return plan.copies.filter((copy) => !isInLastBackup(view, job, copy))
}

/** Lists a replica's tasks that should run, including one that has no node yet. */
export function listActiveTasks(view: View, { id, copies }: DataPlan): readonly Task[] {
  const tasks = copies.flatMap((copy) => view.tasks.by('localVolume', volumeKey(copy)))
  return tasks.filter((task) => replicaName(task) === id && isActiveTask(task))
}

/** Whether a job must wait for a user to start its replica, because `skep.backup.before` needs a running container. */
export function awaitsStart(view: View, plan: BackupPlan): boolean {
  return plan.kind === 'data' && plan.rules.before !== undefined && listActiveTasks(view, plan).length === 0
}

/** Lists a replica's volumes that are still missing after a restore of the swarm, and that may have a backup. */
export function listAwaitedRestores(view: View, plan: BackupPlan): readonly LocalVolume[] {
  const copies = plan.kind === 'data' ? plan.copies : []
  return copies.filter(
    (copy) => isUnconfirmed(copy) && (isRestorable(view, plan.id, copy) || awaitsCatalogue(view, copy)),
  )
}

/**
 * Whether the swarm was restored from a backup, and `skep backup take-over` has not run yet. Until then the swarm only
 * reads its backup target, because this may be a recovery drill while the original swarm still runs.
 */
export function isRebuilding(view: View): boolean {
  return getCluster(view)?.awaitsTakeOver === true
}

export const rebuildingText =
  "the swarm was restored, and only reads its backups until 'skep backup take-over'"

/**
 * @throws {SwarmError} FailedPrecondition while a restored swarm lacks data. A backup of that incomplete state would
 * hide the last complete one.
 */
export function checkTakeOver(view: View): void {
  const [copy] = listBackupPlans(view).flatMap((plan) => listAwaitedRestores(view, plan))
  if (copy !== undefined)
    throw wrongState(`the swarm cannot take over before it has ${volumeKey(copy)} again: see 'skep status'`)
}

/**
 * Whether the swarm's keys have been rotated, while the backup target still has its old key, which an attacker may
 * know.
 */
export function awaitsBackupKey(view: View): boolean {
  const rotation = getCluster(view)?.keyRotation
  return rotation !== undefined && !hasReached(rotation, 'backups')
}

/** Returns the milliseconds between a job's next two runs. */
export function computePeriod({ schedule }: BackupPlan, afterMs: number): number {
  const cronSchedule = parseSchedule({ schedule, timezone: 'UTC' })
  const nextMs = cronSchedule.after(afterMs)
  return cronSchedule.after(nextMs) - nextMs
}

/**
 * Whether this repository has ever had a backup. If so, Skep must not create it again, because that would hide its
 * loss.
 */
export function hasBackups(view: View, repository: string): boolean {
  return view.backups.unsorted().some((job) => job.repository === repository && job.last !== undefined)
}

/** Whether a restore reads the repository. It takes no lock, so nothing may be deleted there meanwhile. */
export function isRestoringFrom(view: View, repository: string): boolean {
  return view.volumeMoves
    .unsorted()
    .some((move) => !hasEnded(move) && move.restore?.snapshot.repository === repository)
}

/** Says why a job has failed or is overdue, if it is either. @param nowMs cluster time. */
export function findBackupFault(view: View, plan: BackupPlan, nowMs: number): string | undefined {
  if (isRebuilding(view)) return rebuildingText
  const { failure, run, dueSinceMs = nowMs, last } = view.backups.get(plan.id) ?? {}
  if (failure !== undefined) return failure.error
  if (nowMs - dueSinceMs < (run === undefined ? overdue.minWaitMs : overdue.minRunMs)) return undefined
  // The first copy takes much longer than the others.
  const periodMs = last === undefined ? Infinity : computePeriod(plan, last.atMs)
  if (nowMs - dueSinceMs < Math.min(overdue.periods * periodMs, overdue.maxMs)) return undefined
  return run === undefined
    ? 'it waits for its node, a move, a check or another backup'
    : `it is still ${run.step}`
}

/** @throws {SwarmError} FailedPrecondition if the swarm has no target. */
export function requireTarget(view: View): BackupTarget {
  const target = getCluster(view)?.backupTarget
  if (target !== undefined) return target
  throw wrongState("the swarm has no backup target: set one with 'skep backup target'")
}

/** Lists the jobs that may have saved a copy. Labels do not count, because a restored swarm may have older ones. */
export function listPossibleJobs(view: View, copy: LocalVolume): readonly JobName[] {
  return firstReplicas(copy).flatMap((user) => {
    const id = findHolder(view, user)
    const service = findReplicaService(view, id)
    return (
      view.backups.get(id) ??
      (service ? { id, repository: getRepository(parseServiceName(id), getStackName(service)) } : [])
    )
  })
}

/**
 * Finds the job whose snapshots may contain a volume or host path. Either replica of a database with a standby stands
 * for the one that holds its data.
 * @throws {SwarmError} NotFound; FailedPrecondition if `replica` is empty, and several replicas have their own copy.
 */
export function findBackup(view: View, name: string, wanted: string): JobName {
  const replica = findHolder(view, wanted)
  const key = volumeKey(parseVolumeName(name))
  const recorded = listBackups(view, name).map(({ id, repository }) => ({
    id: findHolder(view, id),
    repository,
  }))
  const isOnRecord = recorded.some(({ id }) => replica === '' || id === replica)
  const possible = isOnRecord
    ? []
    : listCopies(view, parseVolumeName(name)).flatMap((copy) => listPossibleJobs(view, copy))
  const all = [...groupBy([...recorded, ...possible], ({ id }) => id).values()].flatMap((jobs) =>
    jobs.slice(0, 1),
  )
  const jobs = all.filter(({ id }) => replica === '' || id === replica)
  const owners = jobs.filter(({ id }) => findReplicaCopy(view, id, key) !== undefined)
  if (new Set(owners.map(({ id }) => findReplicaCopy(view, id, key))).size > 1) {
    const names = owners.map(({ id }) => id).toSorted()
    throw errorWithRemedies(
      'FailedPrecondition',
    )`${names.join(', ')} each have their own ${key}: choose one with ${option('replica')}`
  }
  const [job] = [
    ...owners.filter(({ id }) => isRestorable(view, id, parseVolumeName(name))),
    ...owners,
    ...jobs,
  ]
  if (job !== undefined) return job
  if (all.length === 0)
    throw new SwarmError(
      'NotFound',
      `no service has used ${key}, so Skep cannot look for its backups: deploy its service first`,
    )
  const choices = all.map(({ id }) => id).toSorted()
  throw errorWithRemedies(
    'NotFound',
  )`${option('replica')} must be ${choices.join(' or ')} for ${key}, not ${wanted}`
}

/**
 * Like `findBackup`, for a restore that replaces the data.
 * @throws {SwarmError} also FailedPrecondition if the service runs without that replica, and the user has not named it.
 */
export function findBackupToRestore(view: View, name: string, wanted: string): JobName {
  const job = findBackup(view, name, wanted)
  if (wanted !== '' || !isScaledAway(view, job.id)) return job
  throw errorWithRemedies(
    'FailedPrecondition',
  )`only ${job.id} has backups of ${name}, but its service now runs without it, so clients would not see them: restore a copy with ${option('as')}, or name it with ${option('replica')}`
}

/** Leaves out the paths that another one contains. */
export function keepOutermost(names: readonly string[]): readonly string[] {
  return names.filter((name) => !names.some((other) => isBelow(name, other)))
}

/** Makes a job run as soon as possible. A running job runs again when it has finished. */
export function requestBackup(tx: Tx, plan: BackupPlan): void {
  const { id, dueSinceMs = tx.clusterMs } = ensureBackupJob(tx, plan)
  tx.update('backups', id, { isRequested: true, scheduledAfterMs: tx.nowMs, dueSinceMs })
}

export function ensureBackupJob(tx: Tx, { id, repository }: JobName): BackupJob {
  return (
    tx.backups.get(id) ?? tx.create('backups', { id, repository, volumes: [], scheduledAfterMs: tx.nowMs })
  )
}
