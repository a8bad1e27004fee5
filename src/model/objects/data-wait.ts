import type { VolumeLock } from '../volumes/lock.js'
import type { Copy, LocalVolume, FoundDirectory } from './local-volume.js'
import type { NodeRef } from './node.js'

/**
 * Why a task is still pending because of its local data. A task must run on the node that has the files of its named
 * volumes and bind mounts. One node's files of one volume are called a copy (see `LocalVolume`).
 * `manager/data/waits.ts` has the messages and the remedies.
 */
export type DataWait =
  /** A move, a restore or a backup is working on the data. */
  | ({ readonly kind: 'locked' } & LockedVolume)
  /** A user has given up this copy, but the replica's former task may still be writing to it. See `DataLease`. */
  | { readonly kind: 'leased'; readonly copy: Copy }
  /** Another task uses the same volume, and has not yet reported on which node the volume is. */
  | { readonly kind: 'unrecorded'; readonly taskName: string }
  /** These nodes may have the volume, but did not respond. */
  | {
      readonly kind: 'unsearched'
      readonly volume: Pick<Copy, 'type' | 'source'>
      readonly hostnames: readonly string[]
    }
  /** These nodes have files in the volume that no task has used yet, so Skep cannot tell which are the right ones. */
  | {
      readonly kind: 'ambiguous'
      readonly volume: Pick<Copy, 'type' | 'source'>
      readonly hostnames: readonly string[]
    }
  /** Another service runs the same application on the volume. */
  | {
      readonly kind: 'duplicate'
      readonly volume: Pick<Copy, 'type' | 'source'>
      readonly serviceName: string
      /** Set if that is a database's server: another replica of the same service, or another service. */
      readonly server?: 'replica' | 'service'
    }
  /** A restored swarm has not found the copy's files, or has found newer ones on another node. */
  | {
      readonly kind: 'unconfirmed'
      readonly copy: Copy
      readonly newerOn?: NodeRef
      readonly seenOn?: FoundDirectory
    }
  /**
   * The task needs two copies that are on different nodes. `oldSinceMs` is set if the node of `stays` also has an
   * outdated copy of `moves`.
   */
  | { readonly kind: 'apart'; readonly stays: Copy; readonly moves: Copy; readonly oldSinceMs?: number }
  | NodeWait
  /** Another task on the copy's node must stop first. */
  | { readonly kind: 'occupied'; readonly copy: Copy; readonly taskName: string }

/** The node that has a copy cannot run the task. */
export type NodeWait = {
  readonly copy: Copy
  /** Set if the copy is an anonymous volume, which has no `LocalVolume`. `target` is its path in the container. */
  readonly anonymous?: { readonly serviceName: string; readonly target: string }
} &
  /** The node is down or removed. A ready node with its hostname may be the same host, but only the user knows. */
  (
    | { readonly kind: 'down' | 'removed'; readonly sameHostnameNodeId?: string }
    | { readonly kind: 'disconnected' | 'drained' | 'paused' }
    /** The scheduler's filters reject the node. Their `reasons` are only for display. */
    | { readonly kind: 'unfit'; readonly reasons: readonly string[] }
  )

export interface LockedVolume {
  readonly volume: Pick<LocalVolume, 'type' | 'source'>
  readonly lock: VolumeLock
}
