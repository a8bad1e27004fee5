import { once } from 'node:events'
import { PassThrough } from 'node:stream'
import { tapChunks } from '../../../env/chunks.js'
import { inTime } from '../../../env/deadline.js'
import type { Env } from '../../../env/env.js'
import { SwarmError } from '../../../model/errors.js'
import { transferPollMs, type TransferRequest, type TransferState } from '../calls.js'
import type { BlobStore, Chunks } from './blob-store.js'
import type { EngineCache } from './engine-cache.js'
import { listBlobs, maxManifestBytes, parseManifest, type BlobId, type ManifestFile } from './manifest.js'

/** Streams a blob of an image from one of its storage nodes. Neither its length nor its content can be trusted. */
export type FetchBlob = (
  request: { readonly image: string; readonly blob: string; readonly source: string },
  signal: AbortSignal,
) => Promise<AsyncIterable<Buffer>>

export interface TransferContext {
  readonly env: Env
  readonly blobs: BlobStore
  readonly cache: EngineCache
  readonly fetch: FetchBlob
}

/** A transfer ends if no leader has asked about it for this long. That is enough for an election. */
const abandonedMs = 30_000

/**
 * Copies one image from another node into this node's engine, into skepd's blob store, or both. It fetches only the
 * blobs that are missing there. The leader starts the job, and polls it until it ends.
 */
export class TransferJob {
  readonly request: TransferRequest
  readonly #context: TransferContext
  readonly #abort = new AbortController()
  readonly #result: Promise<'done' | 'missing'>
  readonly #onAbandoned: () => void
  /** The pending writes to the blob store of the blobs that the engine is pulling. They never reject. */
  readonly #writes: Promise<unknown>[] = []
  #cancelTimer: () => void = () => undefined
  #doneBytes = 0
  #totalBytes = 0

  constructor(context: TransferContext, request: TransferRequest, onAbandoned: () => void) {
    this.#context = context
    this.request = request
    this.#onAbandoned = onAbandoned
    this.#result = this.#run()
  }

  /** Waits a little for the end of the transfer. Call it right after the constructor. @throws the transfer's error. */
  async poll(): Promise<TransferState> {
    const { env } = this.#context
    this.#cancelTimer()
    this.#cancelTimer = env.after(abandonedMs, this.#onAbandoned)
    const state = (await inTime(env, transferPollMs, this.#result)) ?? 'running'
    return { state, doneBytes: this.#doneBytes, totalBytes: this.#totalBytes }
  }

  stop(): void {
    this.#cancelTimer()
    this.#abort.abort(new Error('the transfer was stopped'))
  }

  async #run(): Promise<'done' | 'missing'> {
    const { blobs, cache } = this.#context
    const { image, into, source } = this.request
    const local = blobs.find(image)
    // A stored copy counts only if it has the manifest that the leader names.
    const stored = local?.digest === this.request.manifest ? local : undefined
    const lacksInEngine = into !== 'store' && !(await cache.has(image))
    const lacksInStore = into !== 'engine' && stored === undefined
    if (!lacksInEngine && !lacksInStore) return 'done'
    if (stored === undefined && source === undefined) return 'missing'
    const manifest = stored ?? (await this.#fetchManifest())
    if (lacksInStore) await blobs.add(() => this.#store(manifest, lacksInEngine))
    else await this.#load(manifest, false)
    return 'done'
  }

  async #store(manifest: ManifestFile, alsoLoads: boolean): Promise<ManifestFile> {
    const { blobs } = this.#context
    const missing = () => listBlobs(manifest).filter((blob) => !blobs.has(blob))
    const missingBytes = () => missing().reduce((sum, { size }) => sum + size, 0)
    blobs.requireFreeSpace(missingBytes())
    try {
      if (alsoLoads) await this.#load(manifest, true)
    } finally {
      await Promise.all(this.#writes)
    }
    this.#totalBytes += missingBytes()
    for (const blob of missing()) await blobs.put(this.#countProgress(await this.#fetch(blob)))
    return manifest
  }

  #load(manifest: ManifestFile, alsoStores: boolean): Promise<void> {
    const { blobs, cache } = this.#context
    const read = async (blob: BlobId) => {
      this.#totalBytes += blob.size
      if (blobs.has(blob)) return this.#countProgress(blobs.read(blob.digest))
      const chunks = this.#countProgress(await this.#fetch(blob))
      return alsoStores ? this.#storeInPassing(chunks) : chunks
    }
    return cache.load({ manifest, read, alsoStores }, this.#abort.signal)
  }

  /** Passes chunks on, and stores them as a blob. The slower side sets the pace. */
  async *#storeInPassing(chunks: Chunks): AsyncGenerator<Buffer> {
    const copy = new PassThrough({ objectMode: true, highWaterMark: 2 })
    const stored = this.#context.blobs.put(copy)
    this.#writes.push(Promise.allSettled([stored]))
    try {
      for await (const chunk of chunks) {
        if (!copy.write(chunk)) await Promise.race([stored, once(copy, 'drain')])
        yield chunk
      }
      copy.end()
    } finally {
      if (!copy.writableEnded) copy.destroy()
    }
  }

  async #fetchManifest(): Promise<ManifestFile> {
    const { manifest: digest = '', image } = this.request
    const chunks: Buffer[] = []
    for await (const chunk of await this.#fetch({ digest, size: maxManifestBytes })) chunks.push(chunk)
    const manifest = parseManifest(Buffer.concat(chunks))
    if (manifest?.digest === digest && manifest.config.digest === image) return manifest
    throw new SwarmError('FailedPrecondition', `the manifest ${digest} has not arrived intact`)
  }

  async #fetch({ digest, size }: BlobId): Promise<AsyncIterable<Buffer>> {
    const { image, source = '' } = this.request
    const chunks = await this.#context.fetch({ image, blob: digest, source }, this.#abort.signal)
    let receivedBytes = 0
    return tapChunks(chunks, ({ length }) => {
      receivedBytes += length
      if (receivedBytes > size)
        throw new SwarmError('FailedPrecondition', 'the source node sent more than the blob')
    })
  }

  #countProgress(chunks: Chunks): AsyncIterable<Buffer> {
    return tapChunks(chunks, ({ length }) => (this.#doneBytes += length))
  }
}
