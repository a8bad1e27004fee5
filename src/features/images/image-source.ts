import { SwarmError } from '../../model/errors.js'
import type { FoundImage } from '../../model/images/local-images.js'

export type EngineImage = Omit<FoundImage, 'nodeId'>

export interface FindOptions {
  /**
   * Why the caller needs the image:
   * - `plan` only looks it up, for a dry run.
   * - `adopt` tags it so that tasks can start from it, but does not copy it into the blob store yet.
   * - `deploy` also copies it into this node's blob store, from which other nodes can fetch it.
   * - `stage` is like `deploy`, but keeps the image for an hour, so that a deployment can follow.
   */
  readonly use: 'plan' | 'adopt' | 'stage' | 'deploy'
  /** Called with the size of each chunk that is stored. */
  readonly onProgress?: (bytes: number) => void
}

export interface PinnedOptions extends Pick<FindOptions, 'onProgress'> {
  /** Gets the digest and the platform of the config that has arrived. If it throws, nothing is stored. */
  readonly verify: (image: EngineImage) => void
}

/**
 * Gives the manager and the API routes access to the images on their own node: those in the engine, and those in
 * skepd's blob store. `NodeImages` on the worker's side implements it.
 */
export abstract class ImageSource {
  /**
   * Looks up an image of the engine by tag or ID.
   * @throws {SwarmError} Unavailable if the engine is down; FailedPrecondition if the disk is too full.
   */
  abstract find(reference: string, options: FindOptions): Promise<EngineImage | undefined>
  /** Returns the digest of an image that this node has stored, by the ID that it has or had in the engine. */
  abstract findStoredDigest(id: string): string | undefined
  /**
   * Stores the image in an untrusted archive of `docker save` as `stage` does, and returns its digest. The engine gets
   * none of the archive's tags.
   * @param isLimited whether `createSizeLimiter` applies, as for a deployer.
   * @throws {SwarmError} InvalidArgument unless the archive has the whole image; as `find` and `createSizeLimiter`.
   */
  abstract receive(archive: AsyncIterable<Buffer>, isLimited?: boolean): Promise<string>
  /**
   * Like `receive`, for a registry's image that another node supplies after a failed pull. It goes only into the blob
   * store, not into the engine.
   * @throws also the errors of `verify`.
   */
  abstract receivePinned(archive: AsyncIterable<Buffer>, options: PinnedOptions): Promise<EngineImage>
  /**
   * Streams a blob of an image that this node holds. Each chunk is valid only until the next one is requested.
   * @throws {SwarmError} NotFound.
   */
  abstract readBlob(image: string, blob: string): AsyncIterable<Buffer>
}

/** @throws {SwarmError} Unavailable if the node is in no swarm. */
export function getImageSource({
  workerParts,
}: {
  readonly workerParts: readonly { readonly shared?: object }[]
}): ImageSource {
  const images = workerParts.map(({ shared }) => shared).find((part) => part instanceof ImageSource)
  if (images === undefined) throw new SwarmError('Unavailable', 'This node is not part of a swarm')
  return images
}
