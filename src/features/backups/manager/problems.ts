import { backupLabel } from '../../../model/backups.js'
import { clusterOf } from '../../../model/cluster-of.js'
import { serviceNameIn } from '../../../model/local-volumes.js'
import { argv } from '../../../model/shell.js'
import { isRunning } from '../../../model/task-predicates.js'
import type { View } from '../../../store/schema.js'
import {
  awaitedRestores,
  backupFault,
  backupPlans,
  isRebuilding,
  replicaData,
  type BackupPlan,
} from './plans.js'
import { isUnrecorded } from '../../../manager/data/mounts.js'
import { problemId, type Problem, type ProblemFacts } from '../../../manager/problems/problem.js'

/** Finds the backups that have failed, are overdue, cannot run at all, or wait for the end of a rebuild. */
export function backupProblems({ view, nowMs }: ProblemFacts): readonly Problem[] {
  const plans = backupPlans(view)
  if (isRebuilding(view, plans)) return plans.flatMap((plan) => missingRestore(view, plan))
  return [
    ...idleLabels(view, plans),
    ...lapsedBackups(view, plans),
    ...plans.flatMap((plan) => faultOfJob(view, plan, nowMs)),
  ]
}

function missingRestore(view: View, plan: BackupPlan): readonly Problem[] {
  return awaitedRestores(view, plan).map((name) => ({
    id: problemId('restore', plan.id, name),
    kind: 'no-backup',
    text: `the swarm was restored, and all backups are paused until ${plan.id} has ${name} again`,
    advice: [
      { text: 'Restore all data that was lost with its node.', command: argv('skep volume restore --lost') },
      { text: "If a node still has the files, start it, or name it with 'skep volume use'." },
    ],
    services: [serviceNameIn(plan.id)],
  }))
}

function faultOfJob(view: View, { id, kind, repository }: BackupPlan, nowMs: number): readonly Problem[] {
  const job = view.backups.get(id)
  const fault = backupFault(job, nowMs)
  if (fault === undefined) return []
  const [subject, command] = {
    data: [`backup of ${id}`, argv('skep backup now', serviceNameIn(id))] as const,
    swarm: ['backup of the swarm', argv('skep backup now')] as const,
    check: [`check of the repository ${repository}`, argv('skep backup now --check')] as const,
  }[kind]
  return [
    {
      id: problemId('backup', id, job?.dueSinceMs),
      topic: problemId('backup', id),
      kind: 'backup',
      text: `the ${subject} ${job?.failure ? 'failed' : 'is overdue'}: ${fault}`,
      advice: [{ text: 'Remove the cause, and try again.', command }],
      services: kind === 'data' ? [serviceNameIn(id)] : [],
    },
  ]
}

/** Finds the data that once had backups, and has lost its label or, with a new target, all of them. */
function lapsedBackups(view: View, plans: readonly BackupPlan[]): readonly Problem[] {
  if (plans.length === 0) return []
  return replicaData(view).flatMap(({ replica, service: { spec } }): Problem | readonly [] => {
    const job = view.backups.get(replica)
    const hasLabel = spec.Labels?.[backupLabel] !== undefined
    if (job === undefined || job.volumes.length === 0) return []
    if (hasLabel && (job.last !== undefined || job.dueSinceMs !== undefined)) return []
    const name = serviceNameIn(replica)
    const [text, advice] = hasLabel
      ? [
          `${replica} has had no backup since the target was set`,
          { text: 'Make one, or wait for its schedule.', command: argv('skep backup now', name) },
        ]
      : [
          `${replica} had backups, but has lost the label ${backupLabel}`,
          { text: 'Add its labels again. If it has a Compose file, add them there.' },
        ]
    const id = problemId('lapsed', replica, job.scheduledAfterMs)
    return { id, kind: hasLabel ? 'backup' : 'no-backup', text, advice: [advice], services: [name] }
  })
}

/** Finds the services whose label promises a backup that nothing will make. */
function idleLabels(view: View, plans: readonly BackupPlan[]): readonly Problem[] {
  const planned = new Set(plans.map(({ id }) => serviceNameIn(id)))
  const hasTarget = clusterOf(view)?.backupTarget !== undefined
  return view.services.unsorted().flatMap(({ id, spec: { Name = '', Labels } }): Problem | readonly [] => {
    if (Labels?.[backupLabel] === undefined || planned.has(Name)) return []
    if (
      hasTarget &&
      !view.tasks.by('service', id).some((task) => isRunning(task) && !isUnrecorded(view, task))
    )
      return []
    const [reason, advice] = hasTarget
      ? [
          'Skep knows no local data of it',
          'Declare its mounts with skep.data. Data on a network file system needs another backup.',
        ]
      : ['the swarm has no backup target', "Set one with 'skep backup target'."]
    return {
      id: problemId('no-backup', id, Number(hasTarget)),
      kind: 'no-backup',
      text: `${Name} has the label ${backupLabel}, but ${reason}`,
      advice: [{ text: advice }],
      services: [Name],
    }
  })
}
