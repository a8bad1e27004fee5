// A local image reaches the nodes without a registry: they copy it from each other. A service's spec names such an
// image by the digest of its config.

import { Type } from 'typebox'
import type { LocalImage, Task } from '../objects.js'
import type { ServiceSpec, TaskSpec } from '../spec/index.js'

/** A service label. With the value `local`, nodes copy the image from each other and never pull it from a registry. */
export const imageSourceLabel = 'skep.image'

/** An image label that `skep deploy` sets to `true` on the images it builds. Skep may remove such images. */
export const builtImageLabel = 'skep.built'

/** The placeholder registry in the image tags that Skep creates. No DNS server resolves `.invalid`. */
export const ownRegistry = 'skep.invalid'

/** How many nodes keep an image's blobs in Skep's own data. With two, the image survives the loss of any one node. */
export const minStorageNodes = 2

export const DigestSchema = Type.String({ pattern: '^sha256:[0-9a-f]{64}$' })

/** An image that a manager has found on its own engine. */
export interface FoundImage extends Pick<LocalImage, 'platform' | 'manifest'> {
  /** The digest of the image's config: `sha256:…`. */
  readonly digest: string
  readonly nodeId: string
}

type Labels = Readonly<Record<string, string>> | undefined

export function usesLocalImage(serviceLabels: Labels): boolean {
  return serviceLabels?.[imageSourceLabel] === 'local'
}

/** The digest of the service's local image. Undefined if the image comes from a registry. */
export function getLocalDigest(spec: ServiceSpec | undefined): string | undefined {
  return pinnedDigest(spec?.Labels, spec?.TaskTemplate)
}

/** The digest of the task's local image. Undefined if the image comes from a registry. */
export function localDigestOfTask(task: Pick<Task, 'spec' | 'serviceAnnotations'>): string | undefined {
  return pinnedDigest(task.serviceAnnotations.labels, task.spec)
}

function pinnedDigest(labels: Labels, task: TaskSpec | undefined): string | undefined {
  return usesLocalImage(labels) ? task?.ContainerSpec?.Image?.split('@')[1] : undefined
}

/**
 * Returns Skep's tag for an image that is copied between nodes rather than pulled from a registry. Containers refer to
 * the image by tag, because the tag is the same on all nodes, while image IDs differ between engines.
 * @param role which tag to return. `image` is the normal tag, on every node that has the image. `copy` marks an image
 * that Skep copied to this node. `unused` is a placeholder that keeps the engine from deleting a user's image when Skep
 * removes its other tags. `pinned` replaces the name of a registry's image, which only a real pull can set. For
 * `pinned`, pass the image's cache key as `digest`.
 */
export function localImageTag(
  digest: string,
  role: 'image' | 'copy' | 'unused' | 'pinned' = 'image',
): string {
  return `${ownRegistry}/${role}:${stripAlgorithm(digest)}`
}

export function stripAlgorithm(digest: string): string {
  return digest.replace('sha256:', '')
}
