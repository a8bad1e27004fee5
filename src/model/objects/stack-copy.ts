import type { Meta } from './meta.js'
import type { VolumeRestore } from './volume-move.js'

/** The states of a stack copy. `clearing` deletes the data from before a refresh. Only a `ready` copy can have services. */
export const stackCopyStates = ['clearing', 'restoring', 'ready', 'failed', 'removing'] as const

/** The settings that decide which specs a stack copy may have. */
export interface StackCopyTerms {
  /** The name of the stack whose backups fill the copy, and whose users and grants apply to it. */
  readonly original: string
  readonly isSealed: boolean
  /** Set if it has none of the original's data, and so none of its variables. Since cluster version 4. */
  readonly isEmpty?: true
}

/**
 * Marks a stack as a copy of another one (`skep deploy --from`). The ID is the stack's name. The record stays until the
 * stack's volumes are deleted, so that nothing runs on them without the seal.
 */
export interface StackCopy extends Meta, StackCopyTerms {
  /** A `removed` copy has only its name and its own variables left. That state exists since cluster version 4. */
  readonly state: (typeof stackCopyStates)[number] | 'removed'
  /** Set if no user has asked for its removal. */
  readonly hasExpired?: true
  /** Why the copy has failed. */
  readonly error?: string
  /** Why the leader cannot delete the copy's volumes yet. */
  readonly obstacle?: string
  /** Set if the leader deploys the original's own specs, to prove a backup. Only administrators see such a copy. */
  readonly isDrill?: true
  /** Protects the sites that have no password of their own. */
  readonly sitePassword: string
  /** The original's host names at the last refresh. They stay reserved while the original is removed. */
  readonly originalHosts: readonly string[]
  /** The leader removes the copy this long after its last refresh or deployment. */
  readonly lifetimeMs?: number
  /** When the copy was made or last refreshed, in cluster time. */
  readonly requestedAtMs: number
  readonly restores: readonly StackCopyRestore[]
  /** The time from `requestedAtMs` until all files were in place. */
  readonly restoreMs?: number
}

/** Fills volumes of a stack copy from one snapshot. */
export interface StackCopyRestore extends Pick<VolumeRestore, 'snapshot' | 'sources'> {
  readonly moveId: string
  readonly nodeId: string
}
