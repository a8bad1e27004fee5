import type { EngineDirectories } from '../engine/directories.js'

/** The disk cleaner's access to the engine's images and containers. Methods throw `SwarmError`. */
export interface EngineDisk {
  /** Known after `Executor.describe`. */
  readonly directories: EngineDirectories | undefined
  /** Whether a pull is in progress. */
  readonly isPulling: boolean
  /** Changes whenever Skep has pulled a new image. */
  readonly pulls: number
  /** Pulls an image, and records it as one that Skep may remove. */
  pullImage(image: string, registryAuth: string | undefined, signal: AbortSignal): Promise<void>
  /** Lists the images that Skep has pulled and no user has named, least recently used first. */
  pulledImages(): Promise<readonly PulledImage[]>
  /** Removes an image without force. A task that needs an image meanwhile waits for the end of the removal. */
  removeImage(image: PulledImage): Promise<void>
  /** Lists the stopped containers among `ids` that can be removed without losing a volume. */
  removableContainers(ids: readonly string[]): Promise<readonly string[]>
  /** Removes a container without force. */
  removeContainer(id: string): Promise<void>
  /** Measures the engine's disk usage, like `docker system df`. That takes long for large volumes. */
  sizes(signal: AbortSignal): Promise<EngineSizes>
}

export interface PulledImage {
  /** In the form `sha256:…`. */
  readonly id: string
  /** Its tags and digests, in the form of `imageKey`. */
  readonly names: readonly string[]
  /** The IDs of its containers, running or not. */
  readonly containers: readonly string[]
}

export interface EngineSizes {
  /** The size of the layers that no other image has, by image ID. */
  readonly imageBytes: ReadonlyMap<string, number>
  readonly volumeBytes: number
  readonly buildCacheBytes: number
}
