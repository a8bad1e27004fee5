import { join } from 'node:path'
import { SerialQueue } from '../../../env/serial-queue.js'
import { requireRoom } from '../../../model/disk.js'
import { errorText } from '../../../model/errors.js'
import { hexOf, localImageTag } from '../../../model/local-images.js'
import type { ImageEnv } from './blob-store.js'
import type { EngineImages, ListedImage } from './engine-images.js'
import type { EngineLink } from './engine-link.js'
import { engineBytesOf, type Descriptor } from './manifest.js'
import type { PullSource } from './registry.js'
import { planRemoval, taggedDigest, type Removal } from './removal.js'

interface LoadSource extends PullSource {
  /** Whether the blobs also go into the blob store, which is often on the same disk. */
  readonly alsoStores: boolean
}

/**
 * The swarm's images in this node's engine. Tasks wait for Skep's tag, and an image gets it only after its layers are
 * flushed.
 *
 * A power loss during a pull can leave layers with empty files, which the engine would reuse. So `unflushed/HEX` marks
 * each layer from the engine's request until the flush.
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
  /** The room that running pulls will use. */
  #claimedBytes = 0
  /** When each image became unused (monotonic time), by image ID. Tagging an image again resets that time. */
  #unused = new Map<string, { readonly sinceMs: number; readonly lastTagTime: string }>()

  constructor(env: ImageEnv, images: EngineImages, link: EngineLink, folder: string) {
    this.#env = env
    this.#images = images
    this.#link = link
    this.#markers = join(folder, 'unflushed')
  }

  async has(digest: string): Promise<boolean> {
    return (await this.#tagging.run(() => this.#images.inspect(localImageTag(digest)))) !== undefined
  }

  /** Gives Skep's tag to a flushed image that was built or loaded on this node. */
  async adopt(id: string, digest: string): Promise<void> {
    this.#unused.delete(id)
    await this.#tagging.run(() => this.#images.tag(id, localImageTag(digest)))
  }

  /** Tags a copy as the registry's image with this pin. */
  pin(digest: string, pin: string): Promise<void> {
    return this.#tagging.run(() => this.#images.tag(localImageTag(digest), localImageTag(pin, 'pinned')))
  }

  /** Has the engine pull an image. @throws {SwarmError} if a layer that it lacks would use the disk's reserve. */
  async load(source: LoadSource, signal: AbortSignal): Promise<void> {
    const { config, layers } = source.manifest
    const suspects = (this.#suspects ??= new Set(this.#env.files.list(this.#markers)))
    const suspected = () => layers.map(({ digest }) => hexOf(digest)).filter((hex) => suspects.has(hex))
    if (suspected().length > 0) await this.#repairs.run(() => this.#repair(source, suspected(), signal))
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
    for (const image of images) {
      const digest = taggedDigest(image)
      const isKept = () => isWanted(digest ?? image.id)
      const removal = isKept() ? undefined : planRemoval(image)
      if (removal === undefined) this.#unused.delete(image.id)
      else if (await this.#tagging.run(() => !isKept() && this.#removeIfDue(image, removal))) continue
      if (digest !== undefined && image.tags.includes(localImageTag(digest))) cached.push(digest)
    }
    return cached
  }

  /** No API deletes a layer. But an engine deletes it with its last image, so this pulls the image and drops it. */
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
    const path = await this.#link.folder()
    const space = path === undefined ? undefined : files.space(path)
    const requested = new Map<string, number>()
    const unflushed = new Set<string>()
    const read = async (blob: Descriptor) => {
      const hex = hexOf(blob.digest)
      if (!requested.has(hex)) {
        const bytes = engineBytesOf(blob) + (source.alsoStores ? blob.size : 0)
        requested.set(hex, bytes)
        this.#claimedBytes += bytes
      }
      if (path !== undefined && space !== undefined) requireRoom(space, this.#claimedBytes, path)
      if (blob.digest !== source.manifest.config.digest) {
        unflushed.add(hex)
        await files.write(join(this.#markers, hex), '', 0o600)
        await files.syncFolder(this.#markers)
      }
      return source.read(blob)
    }
    files.makeFolder(this.#markers)
    const flush = async () => {
      await this.#link.flush()
      for (const hex of unflushed) {
        if (this.#suspects?.has(hex) !== true) await files.remove(join(this.#markers, hex))
        unflushed.delete(hex)
      }
    }
    try {
      await this.#link.pull({ manifest: source.manifest, read }, signal, async (reference) => {
        // The markers go before the image gets its tag, because nothing looks at them afterwards.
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
