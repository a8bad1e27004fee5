import { builtImageLabel, localImageTag, ownRegistry } from '../../../model/local-images.js'
import type { ListedImage } from './engine-images.js'
import { repository } from './registry.js'

/** How long to keep an image that was built but not deployed. The stack's other images may still be building. */
const undeployedGraceMs = 60 * 60_000

export interface Removal {
  /** How long the image must stay unused before it is removed. Tagging it again restarts the wait. */
  readonly graceMs: number
  /** A placeholder tag to add first, so that removing the other tags does not delete the image. */
  readonly addTag?: string
  /**
   * The tags or image ID to remove, in order. Skep's own tags come last, so that the next cleanup still finds the image
   * if this one is interrupted.
   */
  readonly remove: readonly string[]
}

/** Returns the digest in Skep's tag on an image, or undefined if the image has no such tag. */
export function taggedDigest({ tags }: Pick<ListedImage, 'tags'>): string | undefined {
  const prefixes = [localImageTag(''), localImageTag('', 'copy')]
  const tag = tags.find((one) => prefixes.some((prefix) => one.startsWith(prefix)))
  const hex = tag?.split(':')[1] ?? ''
  return /^[0-9a-f]{64}$/.test(hex) ? `sha256:${hex}` : undefined
}

/** Decides how to clean up an image that the engine no longer needs. Returns undefined to leave it alone. */
export function planRemoval(image: ListedImage): Removal | undefined {
  if (image.hasContainer) return undefined
  const isBuilt = image.labels[builtImageLabel] === 'true'
  const digest = taggedDigest(image)
  const pins = image.tags.filter((tag) => tag.startsWith(localImageTag('', 'pinned')))
  if (digest === undefined) {
    // The executor has tagged an image that had lost its name. The task's container may not exist yet.
    if (pins.length > 0) return { graceMs: undeployedGraceMs, remove: pins }
    // An image with a name may belong to the user. The label `skep.built` survives a push, a pull and a `FROM`.
    const hasName = image.tags.length > 0 || image.digests.some(isFromRegistry)
    return isBuilt && !hasName ? { graceMs: undeployedGraceMs, remove: [image.id] } : undefined
  }
  const copyTag = localImageTag(digest, 'copy')
  const ours = [...pins, localImageTag(digest), copyTag].filter((tag) => image.tags.includes(tag))
  const others = image.tags.filter((tag) => !tag.startsWith(`${ownRegistry}/`))
  if (ours.includes(copyTag)) return { graceMs: 0, remove: ours }
  // A regular tag always stays, because the tag of a build looks like one that a user has added.
  if (isBuilt || others.length > 0) return { graceMs: 0, remove: ours }
  // Adds a placeholder tag, because engines delete an image when its last tag is removed.
  return { graceMs: 0, addTag: localImageTag(digest, 'unused'), remove: ours }
}

/** Whether a reference `NAME@DIGEST` comes from a push or pull that was not Skep's own. */
function isFromRegistry(reference: string): boolean {
  return !reference.startsWith('<none>') && !reference.includes(`/${repository}@`)
}
