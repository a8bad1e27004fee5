import { tapChunks } from '../../../env/chunks.js'
import { isTransient, SwarmError } from '../../../model/errors.js'
import { handle, handleStream, type Handler } from '../../../wire/rpc/index.js'
import { SimulatedEngine, type HostEngine } from '../../../worker/engine/index.js'
import {
  blobChunkBytes,
  imageCalls,
  type TransferRequest,
  type TransferState,
  type RequestState,
} from '../calls.js'
import { ImageSource, type EngineImage, type FindOptions, type PinnedOptions } from '../image-source.js'
import { BlobStore, type ImageEnv } from './blob-store.js'
import { TransferJob, type TransferContext, type FetchBlob } from './transfer-job.js'
import { EngineCache } from './engine-cache.js'
import type { ContainerCache } from '../../../worker/engine/container-cache.js'
import { EngineImages, type ImageDetails } from './engine-images.js'
import { RegistryLink, type EngineLink } from './engine-link.js'
import { readPlatform, receiveUpload, createSizeLimiter } from './image-archive.js'
import {
  listBlobs,
  measureLayer,
  findPushedImage,
  writeManifest,
  type ImageManifest,
  type ManifestFile,
} from './manifest.js'
import { buildOffer, requestImage } from './pinned.js'
import type { PushTarget } from './registry.js'
import { SimulatedLink } from './simulated-link.js'
import { localImageTag } from '../../../model/images/local-images.js'

/**
 * The grace period of a new image, by the reason for storing it. The image stays that long even if no service uses it,
 * because the leader's list of used images may be older than the deployment that needs it.
 */
const graceMs = { deploy: 30_000, stage: 60 * 60_000 }

interface Push {
  readonly stored: Promise<ManifestFile>
  readonly listeners: Set<FindOptions['onProgress']>
}

/**
 * Manages the images that this node shares with the swarm without a registry. It moves them between the engine and
 * skepd's own blob store, from which other nodes fetch them, and handles the leader's calls to copy and remove them.
 * "Storing" an image means copying it into the blob store. "Skep's tag" in the engine tells tasks that it is ready.
 */
export class NodeImages extends ImageSource {
  readonly handlers: readonly Handler[] = [
    handle(imageCalls.transfer, (request) => this.#transfer(request)),
    handle(imageCalls.store, ({ image }) => this.#storeAdopted(image)),
    handleStream(imageCalls.sendBlob, ({ image, blob }) =>
      Promise.resolve({ reply: null, output: this.readBlob(image, blob) }),
    ),
    handle(imageCalls.offer, (query) => buildOffer(this.#env.files, this.#images, query)),
    handleStream(imageCalls.export, async ({ id }, { signal }) => ({
      reply: null,
      output: await this.#images.save(id, signal),
    })),
    handle(imageCalls.sweep, ({ used, wanted }) => this.#sweep(new Set(used), new Set(wanted))),
  ]

  readonly #env: ImageEnv
  readonly #images: EngineImages
  readonly #link: EngineLink
  readonly #context: TransferContext
  readonly #stopped = new AbortController()
  /** The transfers to this node, by image digest. A finished one stays until the leader has polled its result. */
  readonly #jobs = new Map<string, TransferJob>()
  /** The running pushes into the blob store, by image ID. */
  readonly #pushes = new Map<string, Push>()
  /** Caches config digests by image ID, because the containerd store reveals them only in a push. */
  readonly #configDigests = new Map<string, string>()
  /** When each image's grace period ends (monotonic time), by digest. */
  readonly #keptUntilMs = new Map<string, number>()
  /**
   * Counts the images that are being stored. No grace period ends meanwhile or just after, because a deployment stores
   * all its images before it records any of them as used.
   */
  readonly #stores = { running: 0, lastEndMs: -Infinity }

  /** @param directory for the blobs and other files. It is created on first use. */
  constructor(
    env: ImageEnv,
    engine: HostEngine,
    directory: string,
    fetch: FetchBlob,
    containers?: ContainerCache,
  ) {
    super()
    this.#env = env
    this.#images = new EngineImages(env, engine, containers)
    this.#link =
      engine instanceof SimulatedEngine
        ? new SimulatedLink(engine.world)
        : new RegistryLink(env, this.#images, directory)
    const cache = new EngineCache(env, this.#images, this.#link, directory)
    this.#context = { env, blobs: new BlobStore(env, directory), cache, fetch }
  }

  async find(reference: string, { use, onProgress }: FindOptions): Promise<EngineImage | undefined> {
    const image = await this.#images.inspect(reference)
    if (image === undefined) return undefined
    const { id, platform } = image
    const isIdConfigDigest = await this.#images.usesConfigDigestsAsIds()
    const knownDigest = isIdConfigDigest ? id : this.#configDigests.get(id)
    if (use === 'plan') {
      const digest = knownDigest ?? (await this.#fetchConfigDigest(image))
      return { digest, platform }
    }

    this.#stores.running++
    try {
      const result =
        use === 'adopt'
          ? await this.#adopt(image, knownDigest)
          : await this.#storeAndTag(image, knownDigest, onProgress)
      if (use === 'stage') {
        this.#keep(result.digest, 'stage')
      } else {
        // Deploying a staged image ends its long grace period.
        this.#keptUntilMs.delete(result.digest)
        this.#keep(result.digest, 'deploy')
      }
      return result
    } finally {
      this.#stores.running--
      this.#stores.lastEndMs = this.#env.monotonicMs()
    }
  }

  /** Gives an image Skep's tag without storing it. The result has a manifest only if the image is stored already. */
  async #adopt(image: ImageDetails, knownDigest: string | undefined): Promise<EngineImage> {
    const { blobs, cache } = this.#context
    const digest = knownDigest ?? (await this.#fetchConfigDigest(image))
    this.#keep(digest, 'deploy')
    if (!(await cache.has(digest))) {
      await this.#flushLayers()
      await cache.adopt(image.id, digest)
    }
    const manifest = blobs.find(digest)?.digest
    if (manifest === undefined) return { digest, platform: image.platform }
    return { digest, platform: image.platform, manifest }
  }

  /**
   * Stores an image that `#adopt` has only tagged, and returns the digest of its manifest.
   * @throws {SwarmError} NotFound if the engine has lost the image, and the errors of `find`.
   */
  async #storeAdopted(digest: string): Promise<{ manifest: string }> {
    const stored = this.#context.blobs.find(digest)
    if (stored !== undefined) return { manifest: stored.digest }

    // A prune may take Skep's tag even from an image in use.
    const [id = digest] = [...this.#configDigests].find(([, known]) => known === digest) ?? []
    for (const reference of [localImageTag(digest), id]) {
      const image = await this.find(reference, { use: 'deploy' })
      if (image?.manifest !== undefined) return { manifest: image.manifest }
    }
    throw new SwarmError('NotFound', 'the engine no longer has the image')
  }

  /**
   * Copies an image into the blob store and gives it Skep's tag. Skips either step if it is done already.
   * @param knownDigest the digest of the image's config. Undefined if only a push can reveal it.
   */
  async #storeAndTag(
    image: ImageDetails,
    knownDigest: string | undefined,
    onProgress: FindOptions['onProgress'],
  ): Promise<EngineImage> {
    const { blobs, cache } = this.#context
    const { id, platform } = image
    let isTagged = false
    let manifest: ManifestFile | undefined
    if (knownDigest !== undefined) {
      this.#keep(knownDigest, 'deploy')
      isTagged = await cache.has(knownDigest)
      manifest = blobs.find(knownDigest)
    }

    if (manifest === undefined) {
      const storing = this.#storeOnce(image, onProgress)
      const flushing = isTagged ? Promise.resolve() : this.#flushLayers()
      await Promise.all([storing, flushing])
      manifest = await storing
    } else if (!isTagged) {
      await this.#flushLayers()
    }

    const digest = manifest.config.digest
    this.#keep(digest, 'deploy')
    if (!isTagged) await cache.adopt(id, digest)
    return { digest, platform, manifest: manifest.digest }
  }

  /** Call this before an image gets Skep's tag. Tasks trust a tagged image, so its layers must survive a power loss. */
  async #flushLayers(): Promise<void> {
    await this.#link.flush()
  }

  findStoredDigest(id: string): string | undefined {
    return this.#context.blobs.find(this.#configDigests.get(id) ?? id)?.config.digest
  }

  async receive(archive: AsyncIterable<Buffer>, isLimited = false): Promise<string> {
    const count = isLimited ? createSizeLimiter() : () => undefined
    const { blobs, cache } = this.#context
    const manifest = await blobs.addWhole(async (put) => {
      const received = await receiveUpload(archive, { blobs, put, count })
      this.#keep(received.config.digest, 'stage')
      return received
    })
    const { digest } = manifest.config
    const read = (blob: { readonly digest: string }) => Promise.resolve(blobs.read(blob.digest))
    if (!(await cache.has(digest)))
      await cache.load({ manifest, read, alsoStores: false }, this.#stopped.signal)
    return digest
  }

  async receivePinned(
    archive: AsyncIterable<Buffer>,
    { verify, onProgress }: PinnedOptions,
  ): Promise<EngineImage> {
    const { blobs } = this.#context
    const describe = async ({ config, digest }: ManifestFile) => ({
      digest: config.digest,
      manifest: digest,
      platform: await readPlatform(config, blobs),
    })
    const counted = tapChunks(archive, ({ length }) => onProgress?.(length))
    const stored = await blobs.addWhole(async (put) => {
      const received = await receiveUpload(counted, { blobs, put, count: createSizeLimiter() })
      verify(await describe(received))
      this.#keep(received.config.digest, 'deploy')
      return received
    })
    return describe(stored)
  }

  /**
   * Gets an image into the engine through the leader. @returns false if no node has it. See
   * `Dependencies.requestImage`.
   */
  async request(
    key: string,
    ask: () => Promise<RequestState>,
    signal: AbortSignal,
    onProgress?: (text: string) => void,
  ): Promise<boolean> {
    const digest = await requestImage(this.#env, ask, signal, onProgress)
    if (digest !== undefined && digest !== key) await this.#context.cache.tagWithCacheKey(digest, key)
    return digest !== undefined
  }

  readBlob(image: string, blob: string): AsyncIterable<Buffer> {
    const { blobs } = this.#context
    const manifest = blobs.getManifest(image)
    const parts = manifest === undefined ? [] : [manifest, ...listBlobs(manifest)]
    const isPartOfImage = parts.some(({ digest }) => digest === blob)
    if (!isPartOfImage || blobs.getSize(blob) === undefined)
      throw new SwarmError('NotFound', 'it no longer holds the image')
    return blobs.read(blob, Buffer.allocUnsafe(blobChunkBytes))
  }

  /** See `StoredImages.prune`. */
  async prune(findUnneeded: (digests: readonly string[]) => Promise<readonly string[]>, dryRun: boolean) {
    const { blobs } = this.#context
    const unneeded = await findUnneeded(this.#listExpired())
    // List them again, because a deployment may have started to use one meanwhile.
    const builds = this.#listExpired().filter((image) => unneeded.includes(image))
    const storedBytes = blobs.countBytes(blobs.list())
    const keptBytes = blobs.countBytes(blobs.list().filter((image) => !builds.includes(image)))
    if (!dryRun) await blobs.remove(builds)
    return { builds, storedBytes, freedBytes: storedBytes - keptBytes }
  }

  /** Ends all transfers. */
  stop(): void {
    this.#stopped.abort(new SwarmError('Unavailable', 'this node is stopping'))
    for (const job of this.#jobs.values()) job.stop()
  }

  /** Stores an image, or joins the push that is already storing it. */
  #storeOnce(image: ImageDetails, onProgress: FindOptions['onProgress']): Promise<ManifestFile> {
    let push = this.#pushes.get(image.id)
    if (push === undefined) {
      const listeners = new Set<FindOptions['onProgress']>()
      const reportProgress = (bytes: number) => {
        for (const listener of listeners) listener?.(bytes)
      }
      const stored = this.#store(image, reportProgress).finally(() => this.#pushes.delete(image.id))
      push = { listeners, stored }
      this.#pushes.set(image.id, push)
    }
    push.listeners.add(onProgress)
    return push.stored
  }

  /** Tells the engine to push an image into the blob store. */
  async #store(image: ImageDetails, onProgress: FindOptions['onProgress']) {
    const { blobs } = this.#context
    const fill = async () => {
      const pushed = await this.#push(image, {
        getSize: (digest) => blobs.getSize(digest),
        put: (content) => blobs.put(tapChunks(content, ({ length }) => onProgress?.(length))),
      })
      const sizes = pushed.layers.map(async (layer) => {
        // A gzip stream ends with its uncompressed size.
        const trailer = await blobs.lastBytes(layer, 4)
        return measureLayer(layer, trailer)
      })
      const manifest = writeManifest(pushed, await Promise.all(sizes))
      this.#keep(manifest.config.digest, 'deploy')
      return manifest
    }
    return blobs.add(fill)
  }

  /** Learns the digest of an image's config from a push. The target claims to have every blob, so none is sent. */
  async #fetchConfigDigest(image: ImageDetails): Promise<string> {
    const manifest = await this.#push(image, {
      getSize: () => 0,
      put: () => Promise.reject(new Error('the engine sent a blob that the registry has')),
    })
    return manifest.config.digest
  }

  async #push(image: ImageDetails, target: Omit<PushTarget, 'addManifest'>): Promise<ImageManifest> {
    const pushed: Buffer[] = []
    await this.#link.push(
      image,
      { ...target, addManifest: (bytes) => pushed.push(bytes) },
      this.#stopped.signal,
    )
    const manifest = findPushedImage(pushed, image)
    this.#configDigests.set(image.id, manifest.config.digest)
    return manifest
  }

  async #transfer(request: TransferRequest): Promise<TransferState> {
    this.#stopped.signal.throwIfAborted()
    const { image } = request
    this.#keep(image, 'deploy')
    const job = this.#ensureJob(request)
    try {
      const result = await job.poll()
      if (result.state !== 'running') this.#endJob(image, job)
      return result
    } catch (error) {
      this.#endJob(image, job)
      throw error
    }
  }

  /** Returns the job that serves a request. A job for the same image with other parameters is replaced. */
  #ensureJob(request: TransferRequest): TransferJob {
    const running = this.#jobs.get(request.image)
    if (running !== undefined && isSameTransfer(running.request, request)) return running

    running?.stop()
    const job: TransferJob = new TransferJob(this.#context, request, () => this.#endJob(request.image, job))
    this.#jobs.set(request.image, job)
    return job
  }

  #endJob(image: string, job: TransferJob): void {
    job.stop()
    if (this.#jobs.get(image) === job) this.#jobs.delete(image)
  }

  /** Removes the images that the leader does not list, and reports those that remain. See `imageCalls.sweep`. */
  async #sweep(used: ReadonlySet<string>, wanted: ReadonlySet<string>) {
    const { blobs, cache } = this.#context
    await blobs.remove(this.#listExpired().filter((image) => !used.has(image)))

    let cached: string[] | undefined
    try {
      cached = await cache.sweep((digest) => wanted.has(digest) || this.#keptUntilMs.has(digest))
      this.#forgetConfigDigests(new Set([...cached, ...wanted]))
    } catch (error) {
      // The blob store does not depend on the engine, so report its images even while the engine is down.
      if (!isTransient(error)) throw error
    }

    const stored: string[] = []
    for (const image of blobs.list()) {
      const manifest = blobs.find(image)
      if (manifest !== undefined) stored.push(manifest.digest)
    }
    return cached === undefined ? { stored } : { stored, cached }
  }

  /** Forgets the config digests of the images that are neither in `needed` nor in their grace period. */
  #forgetConfigDigests(needed: ReadonlySet<string>): void {
    for (const [id, digest] of this.#configDigests) {
      if (!needed.has(digest) && !this.#keptUntilMs.has(digest)) this.#configDigests.delete(id)
    }
  }

  /** Ends the grace periods that are over, and returns the stored images that have none. */
  #listExpired(): readonly string[] {
    const nowMs = this.#env.monotonicMs()
    const mayBeDeploying = this.#stores.running > 0 || nowMs < this.#stores.lastEndMs + graceMs.deploy
    if (!mayBeDeploying) {
      for (const [digest, untilMs] of this.#keptUntilMs) {
        if (nowMs >= untilMs) this.#keptUntilMs.delete(digest)
      }
    }
    return this.#context.blobs.list().filter((image) => !this.#keptUntilMs.has(image))
  }

  /** Starts or extends an image's grace period. Never shortens it. */
  #keep(digest: string, use: keyof typeof graceMs): void {
    const untilMs = this.#env.monotonicMs() + graceMs[use]
    const previousMs = this.#keptUntilMs.get(digest) ?? -Infinity
    this.#keptUntilMs.set(digest, Math.max(untilMs, previousMs))
  }
}

function isSameTransfer(running: TransferRequest, request: TransferRequest): boolean {
  if (running.into !== request.into || running.manifest !== request.manifest) return false
  // A new leader takes over a running transfer. Its first request names no source.
  return request.source === undefined || request.source === running.source
}
