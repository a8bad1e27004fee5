import type { ClusterVolumeSpec, Topology } from '../spec/index.js'
import type { Meta } from './meta.js'

/** A cluster volume, created by a CSI plugin. */
export interface Volume extends Meta {
  readonly spec: ClusterVolumeSpec & {
    readonly Name: string
    readonly Labels: Readonly<Record<string, string>>
    readonly Driver: { readonly Name: string; readonly Options: Readonly<Record<string, string>> }
  }
  /** The volume's details from the CSI plugin. Absent until the volume is created; tasks cannot use it until then. */
  readonly info?: VolumeInfo
  /** The nodes that need the volume, and the publish state on each. */
  readonly publishStatus?: readonly VolumePublishStatus[]
  /**
   * The nodes to which the volume may be attached although `publishStatus` does not say so, because a restore or
   * recovery has lost the latest writes. No task mounts the volume until the volume's state on each of these nodes is
   * confirmed. Never empty.
   */
  readonly unconfirmed?: readonly UnconfirmedNode[]
  readonly pendingDelete?: boolean
  /** Why the last attempt to create or delete the volume failed. */
  readonly error?: string
}

export interface VolumeInfo {
  readonly capacityBytes: number
  readonly volumeContext: Readonly<Record<string, string>>
  /** The plugin's ID for the volume. */
  readonly volumeId: string
  /** The topologies from which the volume is accessible. Empty means everywhere. */
  readonly accessibleTopology: readonly Topology[]
}

export interface VolumePublishStatus {
  readonly nodeId: string
  readonly state: 'pending-publish' | 'published' | 'pending-node-unpublish' | 'pending-controller-unpublish'
  readonly publishContext: Readonly<Record<string, string>>
  /** The plugin's ID for the node. Kept so that the volume can be detached after the node's removal. */
  readonly pluginNodeId?: string
  /** Why the last attempt to publish or unpublish the volume on this node failed. */
  readonly error?: string
}

export type UnconfirmedNode = Pick<VolumePublishStatus, 'nodeId' | 'pluginNodeId' | 'error'>
