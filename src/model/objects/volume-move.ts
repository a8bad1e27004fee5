import type { MoveState, recoverySteps } from '../volumes/volume-move.js'
import type { Meta } from './meta.js'
import type { NodeRef } from './node.js'

/**
 * A move of named local volumes to another node. A restore from a backup is stored as a move too, with `restore` set.
 * See `src/worker/transfer/DESIGN.md`.
 */
export interface VolumeMove extends Meta {
  readonly volumes: readonly string[]
  readonly from: NodeRef
  readonly to: NodeRef
  /** If true, the move may replace existing files in these volumes on the target. */
  readonly replace: boolean
  readonly state: MoveState
  readonly totalBytes: number
  readonly copiedBytes: number
  /** Why the move failed, or why its current step is being retried. */
  readonly error?: string
  /** Set if the move failed because the target has files in one of the volumes, and `replace` is false. */
  readonly needsReplace?: true
  /**
   * IDs of temporary `LocalVolume` records. They exist only so that their `lock` field can stop tasks from using the
   * volumes during the move.
   */
  readonly placeholders: readonly string[]
  /** The volumes on the target node that keep the files which this move replaced. */
  readonly setAsideVolumes: readonly string[]
  /** Set if the move was aborted while it installed the copy. The target then restores its volumes when it cleans up. */
  readonly needsUndo?: true
  /** True once the move has ended and the target node has removed the temporary volumes that it used for the copy. */
  readonly isCleanedUp: boolean
  /** Set if the files come from a backup. `volumes` may then be host paths, and `from` may be `to`, or gone. */
  readonly restore?: VolumeRestore
  /** The user who has started it. Since cluster version 4. */
  readonly author?: string | undefined
  /** The operation that restores this part together with others. Since cluster version 4. */
  readonly setId?: string
  /** Set while such a part has finished `copying` or `installing`. The operation then takes the next step for all. */
  readonly awaitsSet?: true
  /** Set if `skep.failover` has begun the restore, until a person has acknowledged the lost writes. */
  readonly failover?: true
  /** Set for a restore if `from` is down or removed. */
  readonly outage?: Outage
  /** Set once a restore has installed the files, and assigned them to a replica. */
  readonly recovery?: RestoreRecovery
}

/** Describes the failure of the node whose data a restore replaces. */
export interface Outage {
  /** The node's `status.sinceMs`, which changes when it returns. Absent for a removed node. */
  readonly downSinceMs?: number
  /** The same moment in Unix ms. Absent if a rebuilt swarm cannot know it. */
  readonly lostAtMs?: number
  /**
   * Set if the node's tasks may still run: they have no `DataLease` that would stop them, and the node has not reported
   * their end.
   */
  readonly mayStillWrite?: true
}

/** The work that follows a restore: it brings the application up, and makes a new backup. */
export interface RestoreRecovery {
  readonly step: (typeof recoverySteps)[number]
  /** When the replica got the restored files, in cluster time. */
  readonly sinceMs: number
  /** The names of the services that the recovery has started again. */
  readonly restarted: readonly string[]
  /** The name of the service that the recovery waits for, or that has failed. */
  readonly awaited?: string
  /** Why the step makes no progress. A user probably has to act. */
  readonly obstacle?: string
}

export interface VolumeRestore {
  /** `bytes` is the size of the requested files. */
  readonly snapshot: {
    readonly repository: string
    /** See `repositoryAccess`. */
    readonly generation?: number
    readonly id: string
    readonly atMs: number
    /** `atMs` in cluster time, if the swarm knows that. */
    readonly clusterMs?: number
    readonly bytes: number
  }
  /** The volumes and paths to fill, each with its path in the snapshot, and its labels in case it is new. */
  readonly sources: readonly {
    readonly name: string
    readonly path: string
    readonly labels: Readonly<Record<string, string>>
  }[]
  /** The replica that gets the files. Absent if they are restored under a new name, beside the original. */
  readonly replica?: string
  /** The names by which the replica mounts the restored volumes and paths. */
  readonly names?: readonly string[]
  /** The jobs, such as migrations, that services depend on and whose work the restore undoes. Never empty. */
  readonly jobs?: readonly string[]
  /** Set if those jobs run again after the restore. */
  readonly rerunsJobs?: true
}
