import type { Platform } from '../spec/index.js'
import type { Meta } from './meta.js'

/**
 * An image that Skep copies between nodes without a registry, for services labelled `skep.image=local`. Its ID is the
 * digest of the image's config. The record is deleted when no service revision uses the image and no node has it. See
 * `src/features/images/DESIGN.md`.
 */
export interface LocalImage extends Meta {
  readonly platform: Platform
  /** The digest of its manifest. Absent only in a dry run, which stores nothing. */
  readonly manifest?: string
  /** The IDs of the nodes that keep its blobs in Skep's own data. */
  readonly storedOn: readonly string[]
  /** The IDs of the nodes whose engines had it at the last check. A prune can remove it there at any time. */
  readonly cachedOn: readonly string[]
  /** The running transfers, by the ID of the receiving node. Only these nodes may fetch its blobs. */
  readonly transfers: Readonly<Record<string, TransferProgress>>
  /** The error of the last failed attempt to copy the image to each node, by node ID. */
  readonly failures: Readonly<Record<string, string>>
  /**
   * Set if `skep prune` has deleted a copy. The image is then copied to further nodes for storage only while a recent
   * spec uses it.
   */
  readonly wasPruned?: true
  /** Set for a registry's image that the leader copied from a node: the verified values of `PinnedImage.cacheKey`. */
  readonly cacheKeys?: readonly string[]
  /** The IDs of the nodes that have asked for a transfer, until it ends. */
  readonly requestedBy?: readonly string[]
}

/** The progress of a transfer. For an image, the total grows while the engine requests further layers. */
export interface TransferProgress {
  readonly doneBytes: number
  readonly totalBytes: number
}
