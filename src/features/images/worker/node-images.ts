import { observed } from '../../../env/chunks.js'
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
import { readPlatform, receiveUpload, imageLimit } from './image-archive.js'
import {
  listBlobs,
  measureLayer,
  pushedImage,
  writeManifest,
  type ImageManifest,
  type ManifestFile,
} from './manifest.js'
import { buildOffer, requestImage } from './pinned.js'
import type { PushTarget } from './registry.js'
import { SimulatedLink } from './simulated-link.js'
import { localImageTag } from '../../../model/images/local-images.js'

/**
 * How long an image is kept although no service uses it, by the reason for storing it. The leader's list may predate a
 * deployment.
 */
const graceMs = { deploy: 30_000, stage: 60 * 60_000 }

interface Push {
  readonly stored: Promise<ManifestFile>
  readonly listeners: Set<FindOptions['onProgress']>
}

/** Manages this node's built images: stores them for the API, and handles the leader's calls to copy and remove them. */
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
  /** The transfers whose end the leader has not yet learned, by image. */
  readonly #jobs = new Map<string, TransferJob>()
  /** The running pushes into the blob store, by image ID. */
  readonly #pushes = new Map<string, Push>()
  /** Caches config digests by image ID, because the containerd store reveals them only in a push. */
  readonly #configDigests = new Map<string, string>()
  /** The monotonic time until which each image stays without a service, by digest. */
  readonly #keptUntilMs = new Map<string, number>()
  /**
   * Tracks the images being stored. No image expires meanwhile or just after, because a request records its images only
   * at its end.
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
    const known = (await this.#images.usesConfigDigestsAsIds()) ? id : this.#configDigests.get(id)
    if (use === 'plan') return { digest: known ?? (await this.#probe(image)), platform }

    this.#stores.running++
    try {
      const found =
        use === 'adopt' ? await this.#adopt(image, known) : await this.#hold(image, known, onProgress)
      // Deploying a staged image ends its long grace period.
      if (use !== 'stage') this.#keptUntilMs.delete(found.digest)
      this.#keep(found.digest, use === 'stage' ? 'stage' : 'deploy')
      return found
    } finally {
      this.#stores.running--
      this.#stores.lastEndMs = this.#env.monotonicMs()
    }
  }

  /** Gives an image Skep's tag. Returns its manifest only if the image is stored already. */
  async #adopt(image: ImageDetails, known: string | undefined): Promise<EngineImage> {
    const { blobs, cache } = this.#context
    const digest = known ?? (await this.#probe(image))
    this.#keep(digest, 'deploy')
    if (!(await cache.has(digest))) {
      await this.#link.flush()
      await cache.adopt(image.id, digest)
    }
    const manifest = blobs.find(digest)?.digest
    return { digest, platform: image.platform, ...(manifest !== undefined && { manifest }) }
  }

  /** @throws {SwarmError} NotFound if the engine has lost the image; as `find`. */
  async #storeAdopted(digest: string): Promise<{ manifest: string }> {
    const manifest =
      this.#context.blobs.find(digest)?.digest ??
      (await this.find(localImageTag(digest), { use: 'deploy' }))?.manifest
    if (manifest === undefined) throw new SwarmError('NotFound', 'the engine no longer has the image')
    return { manifest }
  }

  /** Stores an image and gives it Skep's tag. @param known the digest of its config, if that needs no push. */
  async #hold(
    image: ImageDetails,
    known: string | undefined,
    onProgress: FindOptions['onProgress'],
  ): Promise<EngineImage> {
    const { blobs, cache } = this.#context
    const { id, platform } = image
    if (known !== undefined) this.#keep(known, 'deploy')
    const isAdopted = known !== undefined && (await cache.has(known))
    const stored = known === undefined ? undefined : blobs.find(known)
    const [manifest] = await Promise.all([
      stored ?? this.#storeOnce(image, onProgress),
      isAdopted || this.#link.flush(),
    ])
    const digest = manifest.config.digest
    this.#keep(digest, 'deploy')
    if (!isAdopted) await cache.adopt(id, digest)
    return { digest, platform, manifest: manifest.digest }
  }

  async receive(archive: AsyncIterable<Buffer>, isLimited = false): Promise<string> {
    const count = isLimited ? imageLimit() : () => undefined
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
    const counted = observed(archive, ({ length }) => onProgress?.(length))
    const stored = await blobs.addWhole(async (put) => {
      const received = await receiveUpload(counted, { blobs, put, count: imageLimit() })
      verify(await describe(received))
      this.#keep(received.config.digest, 'deploy')
      return received
    })
    return describe(stored)
  }

  /** See `Dependencies.requestImage`. */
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
    const isPart =
      manifest !== undefined && [manifest, ...listBlobs(manifest)].some(({ digest }) => digest === blob)
    if (isPart && blobs.getSize(blob) !== undefined)
      return blobs.read(blob, Buffer.allocUnsafe(blobChunkBytes))
    throw new SwarmError('NotFound', 'it no longer holds the image')
  }

  /** See `StoredImages.prune`. */
  async prune(unneededOf: (digests: readonly string[]) => Promise<readonly string[]>, dryRun: boolean) {
    const { blobs } = this.#context
    const unneeded = await unneededOf(this.#settled())
    const builds = this.#settled().filter((image) => unneeded.includes(image))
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

  /** Stores an image, or waits for the push that already does. */
  #storeOnce(image: ImageDetails, onProgress: FindOptions['onProgress']): Promise<ManifestFile> {
    let push = this.#pushes.get(image.id)
    if (push === undefined) {
      const listeners = new Set<FindOptions['onProgress']>()
      const report = (bytes: number) => listeners.forEach((listener) => listener?.(bytes))
      push = { listeners, stored: this.#store(image, report).finally(() => this.#pushes.delete(image.id)) }
      this.#pushes.set(image.id, push)
    }
    push.listeners.add(onProgress)
    return push.stored
  }

  /** Has the engine push an image into the blob store. */
  async #store(image: ImageDetails, onProgress: FindOptions['onProgress']) {
    const { blobs } = this.#context
    const fill = async () => {
      const pushed = await this.#push(image, {
        getSize: (digest) => blobs.getSize(digest),
        put: (content) => blobs.put(observed(content, ({ length }) => onProgress?.(length))),
      })
      const sizes = pushed.layers.map(async (layer) => measureLayer(layer, await blobs.lastBytes(layer, 4)))
      const manifest = writeManifest(pushed, await Promise.all(sizes))
      this.#keep(manifest.config.digest, 'deploy')
      return manifest
    }
    return blobs.add(fill)
  }

  /** Learns the config's digest from a push to a registry that claims to have every blob. */
  async #probe(image: ImageDetails): Promise<string> {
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
    const manifest = pushedImage(pushed, image)
    this.#configDigests.set(image.id, manifest.config.digest)
    return manifest
  }

  async #transfer(request: TransferRequest): Promise<TransferState> {
    this.#stopped.signal.throwIfAborted()
    const { image } = request
    this.#keep(image, 'deploy')
    const running = this.#jobs.get(image)
    // A new leader takes over a running transfer. Its first request names no source.
    const isSame =
      running?.request.into === request.into &&
      running.request.manifest === request.manifest &&
      (request.source ?? running.request.source) === running.request.source
    if (!isSame) running?.stop()
    const end = () => {
      job.stop()
      if (this.#jobs.get(image) === job) this.#jobs.delete(image)
    }
    const job: TransferJob = isSame ? running : new TransferJob(this.#context, request, end)
    this.#jobs.set(image, job)
    let result: TransferState | undefined
    try {
      return (result = await job.poll())
    } finally {
      if (result?.state !== 'running') end()
    }
  }

  async #sweep(used: ReadonlySet<string>, wanted: ReadonlySet<string>) {
    const { blobs, cache } = this.#context
    await blobs.remove(this.#settled().filter((image) => !used.has(image)))
    // The blobs do not depend on the engine, so report them while it is down.
    const cached = await cache
      .sweep((digest) => wanted.has(digest) || this.#keptUntilMs.has(digest))
      .catch((error: unknown) => {
        if (!isTransient(error)) throw error
      })
    for (const [id, digest] of this.#configDigests)
      if (cached?.includes(digest) === false && !this.#keptUntilMs.has(digest)) this.#configDigests.delete(id)
    const stored = blobs.list().flatMap((image) => blobs.find(image)?.digest ?? [])
    return { stored, ...(cached !== undefined && { cached }) }
  }

  /** Ends the grace periods that are over, and returns the stored images that have none. */
  #settled(): readonly string[] {
    const nowMs = this.#env.monotonicMs()
    if (this.#stores.running === 0 && nowMs >= this.#stores.lastEndMs + graceMs.deploy)
      for (const [digest, untilMs] of this.#keptUntilMs)
        if (nowMs >= untilMs) this.#keptUntilMs.delete(digest)
    return this.#context.blobs.list().filter((image) => !this.#keptUntilMs.has(image))
  }

  #keep(digest: string, use: keyof typeof graceMs): void {
    const untilMs = this.#env.monotonicMs() + graceMs[use]
    this.#keptUntilMs.set(digest, Math.max(untilMs, this.#keptUntilMs.get(digest) ?? untilMs))
  }
}
