import { builtImageLabel, localImageTag, ownRegistry } from '../../../model/local-images.js'
import type { ListedImage } from './engine-images.js'

/** After `docker stack rm`, the next build may find the same image in its cache and deploy it again. */
const latestBuildGraceMs = 5 * 60_000
/** The build of one service waits for the builds of all the others. */
const undeployedGraceMs = 60 * 60_000

export interface Removal {
  /** How long the image must have been unused, and without a new tag. */
  readonly graceMs: number
  /** A tag to add first, so that the image stays. */
  readonly addTag?: string
  /** Tags or an ID, in order. Skep's tags come last, so that an interrupted removal is found again. */
  readonly remove: readonly string[]
}

/** The digest in Skep's tag on an image. Undefined if the swarm does not know the image. */
export function taggedDigest({ tags }: Pick<ListedImage, 'tags'>): string | undefined {
  const prefixes = [localImageTag(''), localImageTag('', 'copy')]
  const tag = tags.find((one) => prefixes.some((prefix) => one.startsWith(prefix)))
  const hex = tag?.split(':')[1] ?? ''
  return /^[0-9a-f]{64}$/.test(hex) ? `sha256:${hex}` : undefined
}

/** Decides what happens to an image that no revision uses. Undefined: nothing. */
export function planRemoval(image: ListedImage): Removal | undefined {
  if (image.hasContainer) return undefined
  const isBuilt = image.labels[builtImageLabel] === 'true'
  const digest = taggedDigest(image)
  if (digest === undefined) {
    // An image with a tag may be the user's: `FROM` inherits labels.
    return isBuilt && image.tags.length === 0 ? { graceMs: undeployedGraceMs, remove: [image.id] } : undefined
  }
  const copyTag = localImageTag(digest, 'copy')
  const ours = [localImageTag(digest), copyTag].filter((tag) => image.tags.includes(tag))
  const others = image.tags.filter((tag) => !tag.startsWith(`${ownRegistry}/`))
  if (ours.includes(copyTag)) return { graceMs: 0, remove: ours }
  // A build gives one tag. With more, a user wants the image.
  if (isBuilt && others.length === 1) return { graceMs: latestBuildGraceMs, remove: [...others, ...ours] }
  if (isBuilt || others.length > 0) return { graceMs: 0, remove: ours }
  // No engine can remove the last tag and keep the image.
  return { graceMs: 0, addTag: localImageTag(digest, 'unused'), remove: ours }
}
