// Orders the backups of a stack, and chooses those that belong together. Applications write a file before the row that
// refers to it. So if the database is saved first, each restored row finds its file.
import { chooseSnapshot } from '../../../model/backups/backups.js'
import { argv, quoteCommand } from '../../../model/text/shell.js'
import { formatSecond } from '../../../model/volumes/data-check.js'
import { parseServiceName } from '../../../model/volumes/local-volumes.js'
import type { BackupPlan, DataPlan } from './plans.js'

/** Lower ranks are saved first. Data that needs a pause or a stop may be a database that Skep does not know. */
function getRank({ hasDatabase, rules }: DataPlan): number {
  if (hasDatabase || rules.before !== undefined) return 0
  return rules.mode === 'live' ? 2 : 1
}

/** Whether `first` should be saved before `second`, if both are due. */
export function precedes(first: BackupPlan | undefined, second: BackupPlan | undefined): boolean {
  if (first?.kind !== 'data' || second?.kind !== 'data') return false
  return first.repository === second.repository && getRank(first) < getRank(second)
}

/**
 * Whether each backup of `first` is followed by one of `second`, so that they form a set. A service that halts for its
 * backups follows only on its own schedule, because its users notice each one.
 */
export function isFollowedBy(first: BackupPlan | undefined, second: BackupPlan | undefined): boolean {
  if (second?.kind !== 'data' || !precedes(first, second)) return false
  return second.rules.mode === 'live' || second.schedule === first?.schedule
}

/** The backups of one replica. It has no plan if it has lost its label. */
interface ReplicaBackups<S> {
  readonly replica: string
  readonly plan: DataPlan | undefined
  /** Oldest first. */
  readonly snapshots: readonly S[]
}

/**
 * Chooses the newest set until a time: the last backup of each database that its files have followed, and the first
 * backup of the files after it. Later backups of the files would lack those that were deleted meanwhile.
 * @returns the members in the order of their restore. The files come first, or new rows would lose their files. A
 *   replica without a backup is left out.
 * @throws {SwarmError} as `chooseSnapshot`.
 */
export function chooseSet<S extends { readonly timeMs: number }, C>(
  candidates: readonly (C & ReplicaBackups<S>)[],
  untilMs: number,
  nowMs: number,
) {
  const members = candidates
    .flatMap((candidate) => {
      const newest = chooseSnapshot(candidate.snapshots, untilMs, nowMs)
      return newest === undefined ? [] : { ...candidate, newest, chosen: newest }
    })
    .sort((a, b) => (b.plan ? getRank(b.plan) : 0) - (a.plan ? getRank(a.plan) : 0))

  for (const member of members) {
    const followers = members.filter(({ plan }) => isFollowedBy(member.plan, plan))
    const limitMs = Math.min(untilMs, ...followers.map(({ chosen }) => chosen.timeMs))
    member.chosen = member.snapshots.findLast(({ timeMs }) => timeMs <= limitMs) ?? member.newest
  }
  for (const member of members.toReversed()) {
    const leaders = members.filter(({ plan }) => isFollowedBy(plan, member.plan))
    if (leaders.length === 0) continue
    const sinceMs = Math.max(...leaders.map(({ chosen }) => chosen.timeMs))
    member.chosen =
      member.snapshots.find(({ timeMs }) => timeMs >= sinceMs && timeMs <= untilMs) ?? member.chosen
  }

  const warnings = members.flatMap(({ replica, plan, chosen, newest }) => {
    const later = members.find((other) => precedes(other.plan, plan) && other.chosen.timeMs > chosen.timeMs)
    if (later !== undefined)
      return `the backup of ${replica} is older than that of ${later.replica}, so restored rows may lack their files`
    if (chosen === newest) return []
    // Without the time, the command would find the backup that follows this restore.
    const command = quoteCommand(
      argv('skep volume restore', parseServiceName(replica), { '--at': formatSecond(newest.timeMs) }),
    )
    return `${replica} has a newer backup, which belongs to no complete set. ${command} restores it alone`
  })
  return { members, warnings }
}
