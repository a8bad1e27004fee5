// The problems and warnings about backups that `skep status` shows.

import { skipFailing } from '../../../env/error-boundary.js'
import { groupBy } from '../../../env/group-by.js'
import { explainUnconfirmed } from '../../../manager/data/choose.js'
import { nodeArgument } from '../../../manager/policy/node-argument.js'
import { suggestDataWaitRemedies } from '../../../manager/problems/data.js'
import { describeUnsafeVersion, updateCommand } from '../../../manager/problems/system-images.js'
import { backupLabel } from '../../../model/backups/backups.js'
import { getCluster } from '../../../model/cluster/cluster-of.js'
import { formatSecond } from '../../../model/volumes/data-check.js'
import { readLabel } from '../../../model/labels/index.js'
import {
  listTaskMounts,
  buildReplicaIdentity,
  parseServiceName,
  parseSlot,
  volumeKey,
} from '../../../model/volumes/local-volumes.js'
import type { Service } from '../../../model/objects.js'
import {
  followedImage,
  isFollowed,
  isUnsafe,
  systemImages,
  versionInTag,
} from '../../../model/images/system-images.js'
import { argv, quoteCommand } from '../../../model/text/shell.js'
import { isRunning } from '../../../model/tasks/task-predicates.js'
import type { View } from '../../../store/schema.js'
import {
  listAwaitedRestores,
  awaitsStart,
  findBackupFault,
  listBackupPlans,
  isRebuilding,
  listHeldData,
  listUnsavedCopies,
  type BackupPlan,
} from './plans.js'
import { getReplicaVersion, isUnrecorded } from '../../../manager/data/mounts.js'
import { findAnonymousDatabase } from '../../../manager/data/anonymous-databases.js'
import { mountByNameCommand } from '../../../manager/data/waits.js'
import {
  blameDownNode,
  problemId,
  type Remedy,
  type Problem,
  type ProblemFacts,
  type Warning,
} from '../../../manager/problems/problem.js'

const { restic } = systemImages

/** Finds the backups that have failed, are overdue, cannot run at all, or wait for the end of a rebuild. */
export function findBackupProblems({ view, nowMs }: ProblemFacts): readonly Problem[] {
  const plans = listBackupPlans(view, skipFailing)
  if (isRebuilding(view)) {
    const missing = plans.flatMap((plan) => missingRestore(view, plan))
    return missing.length > 0 ? missing : [awaitedTakeOver]
  }
  return [
    ...findIneffectiveLabels(view, plans),
    ...lapsedBackups(view, plans),
    ...plans.flatMap((plan) => findJobProblems(view, plan, nowMs)),
  ]
}

/** Warns about new data that waits for its first backup, while the last success of its replica suggests otherwise. */
export function findUnsavedWarnings(view: View): readonly Warning[] {
  if (isRebuilding(view)) return []
  return listBackupPlans(view, skipFailing).flatMap((plan) => {
    const names = listUnsavedCopies(view, plan).map(volumeKey)
    if (names.length === 0) return []
    const name = parseServiceName(plan.id)
    const command = quoteCommand(argv('skep backup now', name))
    const text = `${plan.id} has no backup of ${names.join(' and ')} yet: wait for its schedule, or run ${command}`
    return { text, services: [name] }
  })
}

/** Warns about repositories whose old snapshots cannot be deleted. */
export function findGrowthWarnings(view: View): readonly Warning[] {
  const names = view.backups.list().flatMap(({ repository, last }) => (last?.isAppendOnly ? repository : []))
  const text = `the backup target does not let Skep delete old backups in ${names.toSorted().join(', ')}: see "A target that refuses deletions" in docs/reference/backups.md`
  return names.length === 0 ? [] : [{ text, services: [] }]
}

const awaitedTakeOver: Problem = {
  id: problemId('take-over'),
  kind: 'backup',
  text: 'the swarm was restored, and makes no backups until it takes over',
  remedies: [
    { text: 'If this is a drill, and the original swarm still runs, change nothing.' },
    {
      text: 'If the original is gone for good, let this swarm write to its backups.',
      command: argv('skep backup take-over'),
    },
  ],
  services: [],
}

function missingRestore(view: View, plan: BackupPlan): readonly Problem[] {
  return listAwaitedRestores(view, plan).map((copy) => ({
    id: problemId('restore', plan.id, copy.source),
    kind: 'backup',
    text: `the swarm was restored, and all backups are paused until ${plan.id} has ${copy.source} again`,
    remedies:
      copy.state?.kind === 'unconfirmed' && (copy.state.seenOn ?? copy.state.newerOn)
        ? suggestDataWaitRemedies(view, explainUnconfirmed(view, copy))
        : [
            {
              text: `If the host ${nodeArgument(view, copy)} still has the files, start it or join it again. They may be newer than the backup.`,
            },
            {
              text: 'Otherwise, restore all data that was lost with its node.',
              kind: 'restore',
              command: argv('skep volume restore --lost'),
            },
          ],
    services: [parseServiceName(plan.id)],
  }))
}

function findJobProblems(view: View, plan: BackupPlan, nowMs: number): readonly Problem[] {
  const { id, kind, repository } = plan
  const job = view.backups.get(id)
  const fault = findBackupFault(view, plan, nowMs)
  if (fault === undefined) return []
  const [subject, command] = {
    data: [`backup of ${id}`, argv('skep backup now', parseServiceName(id))] as const,
    swarm: ['backup of the swarm', argv('skep backup now')] as const,
    check: [`check of the repository ${repository}`, argv('skep backup check')] as const,
  }[kind]
  const age = job?.last === undefined ? 'no success yet' : `no success since ${formatSecond(job.last.atMs)}`
  const retry = { ...(kind === 'data' && ({ kind: 'backup' } as const)), command }
  let remedy: Remedy = { text: 'Remove the cause, and try again.', ...retry }
  if (awaitsStart(view, plan)) remedy = { text: 'Start the service, and try again.', ...retry }
  else if (job?.run !== undefined)
    remedy = { text: 'Wait for the attempt that is in progress.', command: argv('skep backup ls') }
  return [
    {
      id: problemId('backup', id, job?.dueSinceMs),
      topic: problemId('backup', id),
      // A stopped replica writes nothing new. So use the kind `no-backup`, which a user can acknowledge permanently.
      kind: awaitsStart(view, plan) ? 'no-backup' : 'backup',
      text: `${age}: the ${subject} ${job?.failure ? 'failed' : 'is overdue'}: ${fault}`,
      remedies: [remedy],
      services: kind === 'data' ? [parseServiceName(id)] : [],
      ...blameDownNode(view, plan.kind === 'data' ? plan.copies.map(({ nodeId }) => nodeId) : []),
    },
  ]
}

/** Finds data that had backups, but has lost its `skep.backup` label, or has no backup on a new target. */
function lapsedBackups(view: View, plans: readonly BackupPlan[]): readonly Problem[] {
  if (plans.length === 0) return []
  return listHeldData(view, skipFailing).flatMap(({ replica, service: { spec } }): Problem | readonly [] => {
    const job = view.backups.get(replica)
    const hasLabel = spec.Labels?.[backupLabel] !== undefined
    if (job === undefined || job.volumes.length === 0) return []
    if (hasLabel && (job.last !== undefined || job.dueSinceMs !== undefined)) return []
    const name = parseServiceName(replica)
    const [text, remedy]: [string, Remedy] = hasLabel
      ? [
          `${replica} has had no backup since the target was set`,
          {
            text: 'Make one, or wait for its schedule.',
            kind: 'backup',
            command: argv('skep backup now', name),
          },
        ]
      : [
          `${replica} had backups, but has lost the label ${backupLabel}`,
          { text: 'Add its labels again. If it has a Compose file, add them there.' },
        ]
    const id = problemId('lapsed', replica, job.scheduledAfterMs)
    return { id, kind: hasLabel ? 'backup' : 'no-backup', text, remedies: [remedy], services: [name] }
  })
}

/** Finds the services whose backup label will produce no backup. */
function findIneffectiveLabels(view: View, plans: readonly BackupPlan[]): readonly Problem[] {
  const planned = groupBy(plans, ({ id }) => parseServiceName(id))
  const hasTarget = getCluster(view)?.backupTarget !== undefined
  const labelled = view.services.unsorted().filter(({ spec }) => spec.Labels?.[backupLabel] !== undefined)
  return labelled.flatMap((service): Problem | readonly [] => {
    const { Name } = service.spec
    const path = unsavedPath(view, service, planned.get(Name) ?? [])
    const tasks = view.tasks.by('service', service.id)
    const running = tasks.find(isRunning)
    const database = hasTarget && running !== undefined ? findAnonymousDatabase(view, running) : undefined
    if (database !== undefined) {
      const { copy, target } = database
      const command = mountByNameCommand(Name, { name: copy.source, target })
      return {
        id: problemId('no-backup', service.id, copy.source),
        kind: 'no-backup',
        text: `${Name} has the label ${backupLabel}, but backups leave out its database in ${target}, which is in an anonymous volume`,
        remedies: [{ text: 'Mount that volume by its name.', kind: 'service-update', command }],
        services: [Name],
      }
    }
    if (planned.has(Name) && path === undefined) return []
    if (hasTarget && !tasks.some((task) => isRunning(task) && !isUnrecorded(view, task))) return []
    const [reason, remedy] = hasTarget
      ? [
          `Skep knows no local data of it${path === undefined ? '' : ` at ${path}`}`,
          'Declare its mounts with skep.data. Data on a network file system needs another backup.',
        ]
      : ['the swarm has no backup target', "Set one with 'skep backup target'."]
    return {
      id: problemId('no-backup', service.id, Number(hasTarget)),
      kind: 'no-backup',
      text: `${Name} has the label ${backupLabel}, but ${reason}`,
      remedies: [{ text: remedy }],
      services: [Name],
    }
  })
}

/** Finds a path in `skep.backup.paths` that none of the service's plans saves, for example because it is on NFS. */
function unsavedPath(view: View, service: Service, plans: readonly BackupPlan[]): string | undefined {
  // The label may name a mount that only the newest release has.
  if (plans.some(({ id }) => getReplicaVersion(view, service, id).spec !== service.spec)) return undefined
  const saved = plans.flatMap((plan) => {
    const keys = plan.kind === 'data' ? plan.copies.map(volumeKey) : []
    return listTaskMounts(buildReplicaIdentity(service, parseSlot(plan.id) ?? 0)).filter((mount) =>
      keys.includes(volumeKey(mount)),
    )
  })
  return readLabel(service.spec.Labels, 'skep.backup.paths').find(
    (path) => path !== 'all' && !saved.some(({ target }) => target === path),
  )
}

/** Finds a backup target whose image names a restic with known vulnerabilities. */
export function findResticWarnings(view: View): readonly Warning[] {
  const image = getCluster(view)?.backupTarget?.image ?? ''
  const version = versionInTag(restic, image)
  if (version === undefined || !isUnsafe(restic, version)) return []
  const command = isFollowed(restic, image)
    ? updateCommand
    : argv('skep backup target', { '--image': followedImage(restic, image) }, '...')
  return [{ text: `backups run ${describeUnsafeVersion(restic, version, command)}`, services: [] }]
}
