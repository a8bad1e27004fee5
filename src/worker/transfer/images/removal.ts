import { builtImageLabel, localImageTag, ownRegistry } from '../../../model/local-images.js'
import type { ListedImage } from './engine-images.js'

/** How long an unused build is kept, because the next build may find it in the cache and deploy it again. */
const latestBuildGraceMs = 5 * 60_000
/** How long a built but undeployed image is kept. It may be waiting for the builds of the stack's other services. */
const undeployedGraceMs = 60 * 60_000

export interface Removal {
  /** How long the image must have been unused and not tagged again before it is removed. */
  readonly graceMs: number
  /** A tag to add before the removal, so that the image itself is kept. */
  readonly addTag?: string
  /** The tags or ID to remove, in order. Skep's tags come last, so that a sweep can resume an interrupted removal. */
  readonly remove: readonly string[]
}

/** Returns the digest in Skep's tag on an image, or undefined if the image has no such tag. */
export function taggedDigest({ tags }: Pick<ListedImage, 'tags'>): string | undefined {
  const prefixes = [localImageTag(''), localImageTag('', 'copy')]
  const tag = tags.find((one) => prefixes.some((prefix) => one.startsWith(prefix)))
  const hex = tag?.split(':')[1] ?? ''
  return /^[0-9a-f]{64}$/.test(hex) ? `sha256:${hex}` : undefined
}

/** Decides how to clean up an image that no service revision uses. Returns undefined to leave it alone. */
export function planRemoval(image: ListedImage): Removal | undefined {
  if (image.hasContainer) return undefined
  const isBuilt = image.labels[builtImageLabel] === 'true'
  const digest = taggedDigest(image)
  if (digest === undefined) {
    // Removes only untagged builds. A tagged image may be the user's own, which inherited Skep's label through `FROM`.
    return isBuilt && image.tags.length === 0 ? { graceMs: undeployedGraceMs, remove: [image.id] } : undefined
  }
  const copyTag = localImageTag(digest, 'copy')
  const ours = [localImageTag(digest), copyTag].filter((tag) => image.tags.includes(tag))
  const others = image.tags.filter((tag) => !tag.startsWith(`${ownRegistry}/`))
  if (ours.includes(copyTag)) return { graceMs: 0, remove: ours }
  // A build by Skep leaves exactly one ordinary tag. More tags mean that a user wants to keep the image.
  if (isBuilt && others.length === 1) return { graceMs: latestBuildGraceMs, remove: [...others, ...ours] }
  if (isBuilt || others.length > 0) return { graceMs: 0, remove: ours }
  // Adds a placeholder tag, because engines delete an image when its last tag is removed.
  return { graceMs: 0, addTag: localImageTag(digest, 'unused'), remove: ours }
}
