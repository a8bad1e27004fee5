import type { RecentRun } from '../services/cron.js'
import type { TransferProgress } from './local-image.js'
import type { Meta } from './meta.js'

/** Where the swarm stores its backups, and the secrets to access them. */
export interface BackupTarget {
  /** In restic's syntax. The repositories are directories below it. */
  readonly url: string
  /** The content of the user's credentials file. See `toEnvironment`. */
  readonly credentials: string
  /** The main key, as `SWMKEY-1-…`. Each repository's password is derived from it. */
  readonly key: string
  /** The image that has restic. */
  readonly image: string
  readonly setAtMs?: number
  /**
   * The keys that `skep keys rotate` has replaced, oldest first, each with the directory of its repositories. If there
   * are any, `url` is a subdirectory too. The directories are relative to the parent of `url`. The first key's
   * directory is '', the parent itself.
   */
  readonly former?: readonly { readonly key: string; readonly directory: string }[]
}

/**
 * The state of one recurring backup, which a `BackupPlan` describes. The ID names the replica whose data the job saves,
 * such as `db.1`. Other jobs have a name in parentheses, such as `(swarm)` for the swarm's own state.
 */
export interface BackupJob extends Meta {
  /** The repository of its last backup, below the target's URL. */
  readonly repository: string
  /** The volumes and paths that it has saved. If data is lost, the leader corrects this list from the backup target. */
  readonly volumes: readonly string[]
  /** Set if the backups of the service's replicas 1 and 2 form one history, because they take turns at its data. */
  readonly isShared?: true
  /** The tags of the other replica's snapshots. This replica's get them too, as long as it has this `subject`. */
  readonly inheritedTags?: { readonly subject: string; readonly tags: readonly string[] }
  /** The next scheduled run is the first one after this time. */
  readonly scheduledAfterMs: number
  /** Set while a run is due, but has not started. */
  readonly isRequested?: true
  /** When a run was first requested after the last success, in cluster time. */
  readonly dueSinceMs?: number
  readonly run?: BackupRun
  /** Set from a failure until the next success. `retryAtMs` is in cluster time. */
  readonly failure?: { readonly error: string; readonly count: number; readonly retryAtMs?: number }
  /** The last success. `stoppedMs` is the time from the stop request until the replica ran again. */
  readonly last?: {
    readonly atMs: number
    readonly bytes: number
    readonly stoppedMs?: number
    /** The host that had the data. A restore prefers it if the volume has been deleted since. */
    readonly hostname?: string
    readonly snapshot?: SavedSnapshot
    /** Set by a repository check if the target refused to delete old snapshots. */
    readonly isAppendOnly?: boolean
  }
  /** Only for the swarm's job: a hash of the users, grants and access rules for which a run was last requested. */
  readonly accessHash?: string
  /** The newest first. An attempt that was aborted is left out, because it starts again. */
  readonly recentRuns?: readonly RecentRun[]
  /** The number of successful runs. */
  readonly successes?: number
  /**
   * Why the replica does not fail over (start on another node from its last backup), although its node is down. Only
   * for display.
   */
  readonly failoverObstacle?: string
  /** Why a failover would have been impossible when the replica's node was last up. `sinceMs` is in cluster time. */
  readonly unready?: { readonly reason: string; readonly sinceMs: number }
  /** Why other nodes could not run the replica when the leader last tested them, by node ID. */
  readonly unfitNodes?: Readonly<Record<string, string>>
}

/** A published snapshot of a replica. It has all writes before `atMs`, which is `clusterMs` in cluster time. */
export interface SavedSnapshot {
  readonly id: string
  /** Which of the target's keys opens the snapshot, counted from 0 for the oldest. See `repositoryAccess`. */
  readonly generation: number
  /** Identifies the saved directories. See `getBackupSubject`. */
  readonly subject: string
  readonly atMs: number
  readonly clusterMs: number
}

/** The steps of a running job, in order. Only `mode=stop` has `stopping`, and `mode=live` has no `copying changes`. */
export const backupSteps = ['preparing', 'copying', 'stopping', 'copying changes', 'finishing'] as const

export interface BackupRun extends TransferProgress {
  readonly step: (typeof backupSteps)[number]
}
