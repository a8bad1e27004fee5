import { createHash } from 'node:crypto'
import { Type } from 'typebox'
import { confinedLabel } from '../access/access.js'
import { imageKey, parseImageReference } from './image-reference.js'
import { DigestSchema, usesLocalImage } from './local-images.js'
import type { Task } from '../objects.js'
import { Shape } from '../validation/shape.js'
import type { ServiceSpec } from '../spec/index.js'
import { stackLabel } from '../stacks/stack.js'

/** A registry's image that a spec names by digest. If its pull fails, another node can supply it. */
export interface PinnedImage {
  /**
   * Identifies the image and the group of services that may share copies of it. The services that administrators wrote
   * form one group. Each stack of a deployer (a user who is confined to that stack) forms another. It is a hash, in the
   * form `sha256:…`.
   */
  readonly cacheKey: string
  /** The digest of the registry's manifest or index. */
  readonly digest: string
  readonly name: string
  /** True if a deployer wrote the spec. */
  readonly isConfined: boolean
}

const listingShape = new Shape(
  Type.Object({
    config: Type.Optional(Type.Object({ digest: DigestSchema })),
    manifests: Type.Optional(Type.Array(Type.Object({ digest: DigestSchema }))),
  }),
)

const computeDigest = (content: string | Buffer) =>
  `sha256:${createHash('sha256').update(content).digest('hex')}`

export function getPinnedImage({ Labels = {}, TaskTemplate }: ServiceSpec): PinnedImage | undefined {
  const name = TaskTemplate?.ContainerSpec?.Image ?? ''
  const digest = parseImageReference(name)?.digest
  if (digest?.startsWith('sha256:') !== true || usesLocalImage(Labels)) return undefined
  const isConfined = Labels[confinedLabel] !== undefined
  const owner = isConfined ? `stack ${Labels[stackLabel] ?? ''}` : 'administrators'
  return { cacheKey: computeDigest(`${imageKey(name)} ${owner}`), digest, name, isConfined }
}

export function pinnedImageOfTask(task: Pick<Task, 'spec' | 'serviceAnnotations'>): PinnedImage | undefined {
  return getPinnedImage({ Labels: task.serviceAnnotations.labels, TaskTemplate: task.spec })
}

/** Hashes an image's name, so that a node learns the name only if it has the image. */
export function hashImageName(name: string): string {
  return computeDigest(imageKey(name))
}

/** Returns the digests of the manifests in an index. Empty for other content. */
export function listManifests(index: Buffer): readonly string[] {
  return listingShape.parse(index)?.manifests?.map(({ digest }) => digest) ?? []
}

/**
 * Returns the digests of the image configs that provably belong to a registry's digest. That is enough to verify an
 * image from another node, because a config lists the hash of each layer.
 * @param files untrusted manifests and indexes. Uses only those that can be reached from `digest` by their hashes.
 */
export function listProvenConfigs(digest: string, files: readonly Buffer[]): readonly string[] {
  const byDigest = new Map(files.map((file) => [computeDigest(file), file]))
  const top = byDigest.get(digest)
  if (top === undefined) return []
  const manifests = [top, ...listManifests(top).flatMap((digest) => byDigest.get(digest) ?? [])]
  return manifests.flatMap((manifest) => listingShape.parse(manifest)?.config?.digest ?? [])
}
