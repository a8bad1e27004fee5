// Turns the replicas' reports into what the pair stores about their health. This file does no I/O.
import { fieldGroup } from '../../../model/field-group.js'
import type { Proof, ReplicaNote } from '../../../model/objects.js'
import type { DatabaseReport } from '../calls.js'
import type { Members, PairMember, StoredPair } from './inputs.js'

/** Whether the standby could take over now. Updates, drains and moves wait for that. */
export function canTakeOver({ sync, proof, primarySlot, notes = [] }: StoredPair): boolean {
  // A primary that stops first gives the standby time to fetch new settings.
  const canFetch = notes.every(({ slot, fault }) => slot === primarySlot || fault === undefined)
  return sync === 'on' && (proof === 'fresh' || (proof === 'other-settings' && canFetch))
}

/** Whether an update has stopped a replica's task, and the next one has started no server yet. */
export function isBetweenTasks({ task, report }: PairMember): boolean {
  return task === 'replaced' || (task === 'starting' && (report?.server ?? 'waiting') === 'waiting')
}

export function judgeProof({ primary, standby }: Members): Proof {
  const heartbeat = primary.report?.heartbeat
  if (heartbeat === undefined) return 'no-commit'
  if (heartbeat !== 'replayed' || standby.report === undefined) return 'no-replay'
  if (standby.report.isDiskFull) return 'no-room'
  return primary.report?.settings === standby.report.settings ? 'fresh' : 'other-settings'
}

/** @param known the stored note. Kept files stay in it while their node is away. */
export function buildNoteFields(
  report: DatabaseReport | undefined,
  known: ReplicaNote | undefined,
): Omit<ReplicaNote, 'slot'> | undefined {
  return fieldGroup({
    isCloning: report?.server === 'cloning' || undefined,
    fault: report && describeFault(report),
    keptPath: (report ?? known)?.keptPath,
    asyncCommitter: report?.asyncCommitter,
    unreplicated: report?.unreplicated,
  })
}

function describeFault(report: DatabaseReport): string | undefined {
  if (report.isDiskFull) return 'its disk is full'
  if (report.isSyncOverridden)
    return 'its commits are not safe: remove your settings of fsync, synchronous_commit and synchronous_standby_names'
  if (report.isReplayPaused) return 'its replay is paused: run pg_wal_replay_resume() there'
  if (report.settings === undefined)
    return "an earlier version of Skep has started it, so it has no heartbeat: run 'skep restart' on the service"
  return report.fault
}
