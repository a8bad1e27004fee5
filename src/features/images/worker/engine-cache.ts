import { join } from 'node:path'
import { SerialQueue } from '../../../env/serial-queue.js'
import { requireFreeSpace } from '../../../model/nodes/disk.js'
import { errorText } from '../../../model/errors.js'
import {
  builtImageLabel,
  stripAlgorithm,
  localImageTag,
  ownRegistry,
} from '../../../model/images/local-images.js'
import type { ImageEnv } from './blob-store.js'
import type { EngineImages, ListedImage } from './engine-images.js'
import type { EngineLink } from './engine-link.js'
import { estimateEngineBytes, type Descriptor } from './manifest.js'
import { repository, type PullSource } from './registry.js'

interface LoadSource extends PullSource {
  /** Whether the blobs also go into the blob store, which is often on the same disk. */
  readonly alsoStores: boolean
}

/** How long to keep an image that was built but not deployed. The stack's other images may still be building. */
const undeployedGraceMs = 60 * 60_000

interface Removal {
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

/**
 * Manages the images that Skep puts into this node's engine: loads, tags and removes them. Tasks wait for Skep's own
 * tag (`localImageTag`), and an image gets that tag only after its layers are flushed to disk.
 * A power loss during a pull can leave layers with empty files, which the engine would reuse. So a marker file
 * `unflushed/HEX` exists for each layer from the engine's request until the flush. A marker that is left after a
 * restart makes the next pull replace the layer.
 */
export class EngineCache {
  readonly #env: ImageEnv
  readonly #images: EngineImages
  readonly #link: EngineLink
  readonly #markers: string
  /** Serializes tagging and removal, so that an image cannot be removed between being inspected and being tagged. */
  readonly #tagging = new SerialQueue()
  readonly #repairs = new SerialQueue()
  /** The markers that an earlier run of skepd has left. Read before the first pull. */
  #suspects: Set<string> | undefined
  /** The disk space that running pulls will use. */
  #claimedBytes = 0
  /** When each image became unused (monotonic time), by image ID. Tagging an image again resets that time. */
  #unused = new Map<string, { readonly sinceMs: number; readonly lastTagTime: string }>()

  constructor(env: ImageEnv, images: EngineImages, link: EngineLink, directory: string) {
    this.#env = env
    this.#images = images
    this.#link = link
    this.#markers = join(directory, 'unflushed')
  }

  async has(digest: string): Promise<boolean> {
    return (await this.#tagging.run(() => this.#images.inspect(localImageTag(digest)))) !== undefined
  }

  /** Gives Skep's tag to a flushed image that was built or loaded on this node. */
  async adopt(id: string, digest: string): Promise<void> {
    this.#unused.delete(id)
    await this.#tagging.run(() => this.#images.tag(id, localImageTag(digest)))
  }

  /**
   * Tags a copied image so that tasks find it in place of the registry's image with this cache key. Only a real pull
   * could give it the registry's `NAME@DIGEST`.
   */
  tagWithCacheKey(digest: string, cacheKey: string): Promise<void> {
    return this.#tagging.run(() => this.#images.tag(localImageTag(digest), localImageTag(cacheKey, 'pinned')))
  }

  /** Makes the engine pull an image. @throws {SwarmError} if the missing layers would leave too little free space. */
  async load(source: LoadSource, signal: AbortSignal): Promise<void> {
    const { config, layers } = source.manifest
    this.#suspects ??= new Set(this.#env.files.list(this.#markers))
    const suspects = this.#suspects
    const listSuspectLayers = () =>
      layers.map(({ digest }) => stripAlgorithm(digest)).filter((hex) => suspects.has(hex))
    if (listSuspectLayers().length > 0) {
      // List them again in the queue, because an earlier repair may have replaced some.
      await this.#repairs.run(() => this.#repair(source, listSuspectLayers(), signal))
    }
    await this.#pull(source, signal, (reference) =>
      this.#tagging.run(async () => {
        for (const role of ['copy', 'image'] as const)
          await this.#images.tag(reference, localImageTag(config.digest, role))
      }),
    )
  }

  /**
   * Removes the images that this node no longer needs.
   * @returns the digests of the remaining images with Skep's tag.
   */
  async sweep(isWanted: (digest: string) => boolean): Promise<string[]> {
    await this.#link.removeLeftovers()
    const images = await this.#images.list()
    const ids = new Set(images.map(({ id }) => id))
    this.#unused = new Map([...this.#unused].filter(([id]) => ids.has(id)))
    const cached: string[] = []
    // Listing the containers is slow, and most sweeps have nothing to remove.
    let inUse: ReadonlySet<string> | undefined
    for (const image of images) {
      const digest = taggedDigest(image)
      const isKept = () => isWanted(digest ?? image.id)
      const removal = isKept() ? undefined : planRemoval(image)
      if (removal !== undefined) inUse ??= await this.#images.idsInUse()

      if (removal === undefined || inUse?.has(image.id)) {
        this.#unused.delete(image.id)
      } else {
        const isRemoved = await this.#tagging.run(() => {
          // A deployment may have asked for the image while this waited in the queue.
          if (isKept()) return false
          return this.#removeIfDue(image, removal)
        })
        if (isRemoved) continue
      }
      if (digest !== undefined && image.tags.includes(localImageTag(digest))) cached.push(digest)
    }
    return cached
  }

  /**
   * Deletes layers that may be corrupt. No API deletes a single layer, but an engine deletes it with the last image
   * that uses it. So this pulls the image and removes it again.
   */
  async #repair(source: LoadSource, layers: readonly string[], signal: AbortSignal): Promise<void> {
    if (layers.length === 0) return
    this.#env.log.warn({ layers }, 'a pull was interrupted; replacing its layers')
    await this.#link.removeLeftovers()
    await this.#images.dropInterruptedPulls()
    await this.#pull(source, signal, () => Promise.resolve())
    await this.#link.flush()
    for (const hex of layers) {
      await this.#env.files.remove(join(this.#markers, hex))
      this.#suspects?.delete(hex)
    }
  }

  async #pull(
    source: LoadSource,
    signal: AbortSignal,
    use: (reference: string) => Promise<void>,
  ): Promise<void> {
    const { files } = this.#env
    const path = await this.#link.directory()
    const space = path === undefined ? undefined : files.space(path)
    const requested = new Map<string, number>()
    const unflushed = new Set<string>()
    const read = async (blob: Descriptor) => {
      const hex = stripAlgorithm(blob.digest)
      if (!requested.has(hex)) {
        const bytes = estimateEngineBytes(blob) + (source.alsoStores ? blob.size : 0)
        requested.set(hex, bytes)
        this.#claimedBytes += bytes
      }
      if (path !== undefined && space !== undefined) requireFreeSpace(space, this.#claimedBytes, path)
      if (blob.digest !== source.manifest.config.digest) {
        unflushed.add(hex)
        await files.write(join(this.#markers, hex), '', 0o600)
        await files.syncDirectory(this.#markers)
      }
      return source.read(blob)
    }
    files.makeDirectory(this.#markers)
    const flush = async () => {
      await this.#link.flush()
      for (const hex of unflushed) {
        if (this.#suspects?.has(hex) !== true) await files.remove(join(this.#markers, hex))
        unflushed.delete(hex)
      }
    }
    try {
      await this.#link.pull({ manifest: source.manifest, read }, signal, async (reference) => {
        // Remove the markers before tagging, because a tagged image is never pulled or repaired again.
        await flush()
        await use(reference)
      })
    } finally {
      for (const bytes of requested.values()) this.#claimedBytes -= bytes
      // The engine may keep the layers of a failed pull too.
      if (unflushed.size > 0) await flush()
    }
  }

  async #removeIfDue(image: ListedImage, { graceMs, addTag, remove }: Removal): Promise<boolean> {
    const { id, tags } = image
    const nowMs = this.#env.monotonicMs()
    const lastTagTime = (await this.#images.inspect(id))?.lastTagTime ?? ''
    const known = this.#unused.get(id)
    const sinceMs = known?.lastTagTime === lastTagTime ? known.sinceMs : nowMs
    this.#unused.set(id, { sinceMs, lastTagTime })
    if (nowMs - sinceMs < graceMs) return false
    try {
      if (addTag !== undefined) await this.#images.tag(id, addTag)
      for (const reference of remove) await this.#images.remove(reference)
    } catch (error) {
      // Removal can fail if other images are built on this one. The next sweep tries again.
      this.#env.log.debug({ image: id, err: errorText(error) }, 'cannot remove an unused image')
      return false
    }
    this.#env.log.info({ image: id, tags }, 'released an image that no service needs')
    return true
  }
}

/** Returns the digest in Skep's tag on an image, or undefined if the image has no such tag. */
function taggedDigest({ tags }: Pick<ListedImage, 'tags'>): string | undefined {
  const prefixes = [localImageTag(''), localImageTag('', 'copy')]
  const tag = tags.find((tag) => prefixes.some((prefix) => tag.startsWith(prefix)))
  const hex = tag?.split(':')[1] ?? ''
  return /^[0-9a-f]{64}$/.test(hex) ? `sha256:${hex}` : undefined
}

/** Decides how to clean up an image that the engine no longer needs. Returns undefined to leave it alone. */
function planRemoval(image: ListedImage): Removal | undefined {
  const isBuilt = image.labels[builtImageLabel] === 'true'
  const digest = taggedDigest(image)
  const cacheKeyTags = image.tags.filter((tag) => tag.startsWith(localImageTag('', 'pinned')))
  if (digest === undefined) {
    // The executor has tagged an image that had lost its name. The task's container may not exist yet.
    if (cacheKeyTags.length > 0) return { graceMs: undeployedGraceMs, remove: cacheKeyTags }
    // An image with a name may belong to the user. The label `skep.built` survives a push, a pull and a `FROM`.
    const hasName = image.tags.length > 0 || image.digests.some(isFromRegistry)
    return isBuilt && !hasName ? { graceMs: undeployedGraceMs, remove: [image.id] } : undefined
  }
  const copyTag = localImageTag(digest, 'copy')
  const ours = [...cacheKeyTags, localImageTag(digest), copyTag].filter((tag) => image.tags.includes(tag))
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
