// Chooses the tags of a replica's snapshots. restic applies its retention rules to each set of tags.
import { createHash } from 'node:crypto'
import { replicaTag, subjectTag } from '../../../model/backups/backups.js'
import type { View } from '../../../store/schema.js'
import { listHistoryReplicas } from './history.js'
import { getBackupSubject, type DataPlan } from './plans.js'

/** Stands for the marker of a directory without files. */
export const emptyDirectory = 'empty'

/**
 * Tagging by directory keeps the snapshots of a new or empty directory from replacing those of the old one.
 * @param directories the marker ID of each directory that the plan saves.
 */
export function chooseTags(view: View, plan: DataPlan, directories: readonly string[]): readonly string[] {
  const inherited = findInheritedTags(view, plan)
  if (inherited !== undefined && !directories.includes(emptyDirectory)) return inherited
  const hash = createHash('sha256').update(directories.toSorted().join()).digest('hex')
  return [...buildOwnTags(plan), `data=${hash.slice(0, 12)}`]
}

/** Returns the tags that select the snapshots of a plan's present directories. */
export function getSubjectTags(view: View, plan: DataPlan): readonly string[] {
  return findInheritedTags(view, plan) ?? buildOwnTags(plan)
}

const buildOwnTags = (plan: DataPlan) => [replicaTag(plan.id), subjectTag(getBackupSubject(plan))]

function findInheritedTags(view: View, plan: DataPlan): readonly string[] | undefined {
  const { subject, tags } = view.backups.get(plan.id)?.inheritedTags ?? {}
  const isShared = listHistoryReplicas(view, plan.id).length > 1
  return isShared && subject === getBackupSubject(plan) ? tags : undefined
}
