import { Readable } from 'node:stream'
import type { HostEngine } from '../../engine/index.js'
import { writeTar } from '../../engine/tar.js'
import { withDeadline } from '../../../env/deadline.js'
import type { Env } from '../../../env/env.js'
import { SerialQueue } from '../../../env/serial-queue.js'
import { errorText } from '../../../model/errors.js'
import { localImageTag, type FoundImage } from '../../../model/local-images.js'
import { handle, handleStream, type CallContext, type Handler } from '../../../wire/rpc/index.js'
import { configDigestIn, verifiedImage } from './archive.js'
import { EngineImages, type ListedImage } from './engine-images.js'
import { imageCalls } from '../../../wire/calls/image-calls.js'
import { planRemoval, taggedDigest, type Removal } from './removal.js'

/**
 * Images used within this time are never garbage-collected, because the leader's list of images in use may predate a
 * new deployment.
 */
const recentUseMs = 30_000
const exportTimeoutMs = 10 * 60_000

/** Manages this node's images: looks them up for the API, and handles the leader's calls to copy and remove them. */
export class NodeImages {
  readonly handlers: readonly Handler[] = [
    handle(imageCalls.check, ({ digest }) => this.#check(digest)),
    handleStream(imageCalls.send, async ({ digest }, { signal }) => ({
      reply: null,
      output: await this.save(digest, signal),
    })),
    handle(imageCalls.receive, async ({ digest }, context) => {
      await this.#receive(digest, context)
      return null
    }),
    handle(imageCalls.sweep, ({ used }) => this.#sweep(new Set(used))),
  ]

  readonly #env: Env
  readonly #images: EngineImages
  /** Serializes tagging and removal, so that an image cannot be removed between being inspected and being tagged. */
  readonly #tagging = new SerialQueue()
  /** Caches config digests by image ID, because the containerd store reveals them only in a full export. */
  readonly #configDigests = new Map<string, string>()
  /** The monotonic time of each image's last use, by digest. */
  readonly #lastUseMs = new Map<string, number>()
  /** When each image became unused (monotonic time), by image ID. Tagging an image again resets that time. */
  #unused = new Map<string, { readonly sinceMs: number; readonly lastTagTime: string }>()

  constructor(env: Env, engine: Pick<HostEngine, 'call' | 'stream' | 'kind'>) {
    this.#env = env
    this.#images = new EngineImages(engine)
  }

  /**
   * Looks up an image by tag or ID.
   * @param keep tags the image as managed by Skep, which allows other nodes to copy it from this one.
   * @throws {SwarmError} see `EngineImages`.
   */
  async find(reference: string, keep: boolean): Promise<Pick<FoundImage, 'digest' | 'platform'> | undefined> {
    const image = await this.#images.inspect(reference)
    if (image === undefined) return undefined
    this.#unused.delete(image.id)
    const digest = await this.#configDigestOf(image.id)
    this.#noteUse(digest)
    if (keep) await this.#tagging.run(() => this.#images.tag(image.id, localImageTag(digest)))
    return { digest, platform: image.platform }
  }

  /**
   * Exports an image as an archive. Only images with Skep's tag can leave the node.
   * @throws {SwarmError} see `EngineImages`.
   */
  async save(digest: string, signal: AbortSignal): Promise<Readable> {
    const archive = await this.#images.save(localImageTag(digest), signal)
    return archive instanceof Readable ? archive : Readable.from(archive, { objectMode: false })
  }

  async #configDigestOf(id: string): Promise<string> {
    if (await this.#images.usesConfigDigestsAsIds()) return id
    const digest =
      this.#configDigests.get(id) ??
      (await withDeadline(this.#env, exportTimeoutMs, async (signal) =>
        configDigestIn(await this.#images.save(id, signal)),
      ))
    this.#configDigests.set(id, digest)
    return digest
  }

  /** Whether this node has the image. Adds Skep's tag if it is missing, because a user may have loaded it by hand. */
  #check(digest: string): Promise<boolean> {
    this.#noteUse(digest)
    return this.#tagging.run(async () => {
      if ((await this.#images.inspect(localImageTag(digest))) !== undefined) return true
      if ((await this.#images.inspect(digest))?.id !== digest) return false
      await this.#images.tag(digest, localImageTag(digest))
      return true
    })
  }

  async #receive(digest: string, { input, signal }: CallContext): Promise<void> {
    const [tag, copyTag] = [localImageTag(digest), localImageTag(digest, 'copy')]
    const archive = writeTar(verifiedImage(input, digest, [copyTag]))
    // Ignores the event, because the catch block below reads the error from `archive.errored`.
    archive.on('error', () => undefined)
    try {
      await this.#images.load(archive, signal)
    } catch (error) {
      // Prefers the archive's error, because the engine reports only that the upload was interrupted.
      throw archive.errored ?? error
    } finally {
      archive.destroy()
    }
    this.#noteUse(digest)
    // Tasks start as soon as the image has its final tag, so add that tag only after the load has finished. If it were
    // in the archive, the containerd image store would expose it too early.
    await this.#tagging.run(() => this.#images.tag(copyTag, tag))
  }

  /**
   * Removes the images that the swarm no longer needs.
   * @returns the digests of the remaining images that are tagged as managed by Skep.
   */
  async #sweep(used: ReadonlySet<string>): Promise<string[]> {
    const nowMs = this.#env.monotonicMs()
    for (const [digest, atMs] of this.#lastUseMs)
      if (nowMs - atMs >= recentUseMs) this.#lastUseMs.delete(digest)
    const images = await this.#images.list()
    const ids = new Set(images.map(({ id }) => id))
    for (const id of this.#configDigests.keys()) if (!ids.has(id)) this.#configDigests.delete(id)
    this.#unused = new Map([...this.#unused].filter(([id]) => ids.has(id)))
    const held: string[] = []
    for (const image of images) {
      const digest = taggedDigest(image)
      const removal = used.has(digest ?? image.id) ? undefined : planRemoval(image)
      if (removal === undefined) this.#unused.delete(image.id)
      else if (await this.#tagging.run(() => this.#removeIfDue(image, removal))) continue
      if (digest !== undefined && image.tags.includes(localImageTag(digest))) held.push(digest)
    }
    return held
  }

  async #removeIfDue(image: ListedImage, { graceMs, addTag, remove }: Removal): Promise<boolean> {
    const { id, tags } = image
    const nowMs = this.#env.monotonicMs()
    const lastTagTime = (await this.#images.inspect(id))?.lastTagTime ?? ''
    const known = this.#unused.get(id)
    const sinceMs = known?.lastTagTime === lastTagTime ? known.sinceMs : nowMs
    this.#unused.set(id, { sinceMs, lastTagTime })
    if (nowMs - sinceMs < graceMs || this.#lastUseMs.has(taggedDigest(image) ?? id)) return false
    try {
      if (addTag !== undefined) await this.#images.tag(id, addTag)
      for (const reference of remove) await this.#images.remove(reference)
    } catch (error) {
      // Removal can fail if other images are built on this one. The next sweep tries again.
      this.#env.log.debug({ image: id, err: errorText(error) }, 'cannot remove an unused image')
      return false
    }
    this.#env.log.info({ image: id, tags }, 'released an image that no revision uses')
    return true
  }

  #noteUse(digest: string): void {
    this.#lastUseMs.set(digest, this.#env.monotonicMs())
  }
}
