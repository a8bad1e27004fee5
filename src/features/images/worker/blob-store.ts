import { createHash } from 'node:crypto'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { tapChunks } from '../../../env/chunks.js'
import type { Env } from '../../../env/env.js'
import { replaceFile, type IoEnv } from '../../../env/io.js'
import { SerialQueue } from '../../../env/serial-queue.js'
import { requireFreeSpace } from '../../../model/nodes/disk.js'
import { SwarmError } from '../../../model/errors.js'
import { stripAlgorithm } from '../../../model/images/local-images.js'
import { listBlobs, parseManifest, type BlobId, type ManifestFile } from './manifest.js'

export type Chunks = AsyncIterable<Buffer> | Iterable<Buffer>
export type ImageEnv = Env & Pick<IoEnv, 'files'>

/** While it writes a blob, the store checks the free space again after this many bytes. */
const freeSpaceStepBytes = 256 * 1024
/** A blob that was hashed this recently is still in the page cache, so hashing it again would not test the disk. */
const trustedForMs = 60_000

/**
 * The images that this node keeps on disk for other nodes to fetch. `blobs/HEX` has each layer, config and manifest
 * under its SHA-256. `index/HEX` names the manifest of the image whose config has that digest.
 * A blob gets its file name only after it is hashed and flushed, and an image its index entry only after all its blobs.
 * So a power loss leaves no damaged image.
 */
export class BlobStore {
  readonly #env: ImageEnv
  readonly #blobs: string
  readonly #index: string
  readonly #changes = new SerialQueue()
  /** The monotonic time at which each blob was last hashed, by digest. */
  readonly #hashedAtMs = new Map<string, number>()
  #additions = 0
  /** The names of the files that each running `addWhole` has written. */
  readonly #filesOfAdds = new Set<Set<string>>()

  /** @param directory is created with the first image. */
  constructor(env: ImageEnv, directory: string) {
    this.#env = env
    this.#blobs = join(directory, 'blobs')
    this.#index = join(directory, 'index')
  }

  /** The digests of the images, including those that have lost a blob. */
  list(): readonly string[] {
    const names = this.#env.files.list(this.#index)
    return names.filter((name) => !name.startsWith('.')).map((hex) => `sha256:${hex}`)
  }

  /** Returns an image's manifest, even if a blob is missing. */
  getManifest(image: string): ManifestFile | undefined {
    const { files } = this.#env
    const digest = files.read(join(this.#index, stripAlgorithm(image)))
    const text = digest === undefined ? undefined : files.read(this.#getPath(digest))
    const manifest = text === undefined ? undefined : parseManifest(Buffer.from(text))
    return manifest?.digest === digest ? manifest : undefined
  }

  /** Returns an image's manifest if all its blobs are here. */
  find(image: string): ManifestFile | undefined {
    const manifest = this.getManifest(image)
    return manifest && listBlobs(manifest).every((blob) => this.has(blob)) ? manifest : undefined
  }

  has({ digest, size }: BlobId): boolean {
    return this.getSize(digest) === size
  }

  getSize(digest: string): number | undefined {
    return this.#env.files.size(this.#getPath(digest))
  }

  /** Returns the size of the images' blobs. A shared blob counts once. */
  countBytes(images: readonly string[]): number {
    return [...this.#listBlobs(images)].reduce((sum, digest) => sum + (this.getSize(digest) ?? 0), 0)
  }

  /**
   * Streams a blob. The reader must verify it.
   * @param reused see `Files.stream`.
   */
  read(digest: string, reused?: Buffer): AsyncIterable<Buffer> {
    const chunks = this.#env.files.stream(this.#getPath(digest), 0, reused)
    const ageMs = this.#env.monotonicMs() - (this.#hashedAtMs.get(digest) ?? -Infinity)
    return ageMs < trustedForMs ? chunks : this.#readVerified(digest, chunks)
  }

  /** Passes a blob's chunks on and hashes them. Deletes a damaged blob, so that the leader copies the image again. */
  async *#readVerified(digest: string, chunks: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
    const hash = createHash('sha256')
    let leftBytes = this.getSize(digest) ?? 0
    // Withhold the last chunk until the hash is verified. A reader with all bytes could disconnect before that.
    let last: Buffer | undefined
    for await (const chunk of chunks) {
      hash.update(chunk)
      leftBytes -= chunk.length
      if (leftBytes > 0) yield chunk
      else last = Buffer.from(chunk)
    }
    if (hash.digest('hex') !== stripAlgorithm(digest)) {
      await this.#env.files.remove(this.#getPath(digest))
      throw new SwarmError('FailedPrecondition', `${this.#getPath(digest)} was damaged, and is now deleted`)
    }
    this.#hashedAtMs.set(digest, this.#env.monotonicMs())
    if (last !== undefined) yield last
  }

  lastBytes({ digest, size }: BlobId, count: number): Promise<Buffer> {
    return buffer(this.#env.files.stream(this.#getPath(digest), Math.max(0, size - count)))
  }

  /** @throws {SwarmError} if writing so many bytes would leave too little free space. */
  requireFreeSpace(bytes: number): void {
    requireFreeSpace(this.#env.files.space(this.#blobs), bytes, this.#blobs)
  }

  /**
   * Adds an image. Afterwards, also after a failure, deletes the blobs that no image uses.
   * @param fill stores the image's blobs with `put`, and returns its manifest.
   */
  async add(fill: () => Promise<ManifestFile>): Promise<ManifestFile> {
    const { files } = this.#env
    this.#additions++
    try {
      await this.#changes.idle()
      for (const directory of [this.#blobs, this.#index]) files.makeDirectory(directory)
      const manifest = await fill()
      const missing = listBlobs(manifest).find((blob) => !this.has(blob))
      if (missing !== undefined) throw new Error(`the blob ${missing.digest} has not arrived intact`)
      await this.put([manifest.bytes])
      await files.syncDirectory(this.#blobs)
      // Two deployments may add the same image at once.
      const path = join(this.#index, stripAlgorithm(manifest.config.digest))
      await this.#changes.run(() => replaceFile(files, path, manifest.digest, 0o600))
      return manifest
    } finally {
      this.#additions--
      await this.#collectGarbage()
    }
  }

  /**
   * Like `add`, for an upload that contains all blobs. It does not suspend garbage collection, or one slow client could
   * make the blobs of failed uploads pile up. If the image is stored already, it keeps its manifest, because other
   * stacks may depend on it.
   */
  async addWhole(
    fill: (put: (content: Chunks) => Promise<BlobId>) => Promise<ManifestFile>,
  ): Promise<ManifestFile> {
    const filesInUse = new Set<string>()
    this.#filesOfAdds.add(filesInUse)
    try {
      this.#env.files.makeDirectory(this.#blobs)
      const manifest = await fill((content) => this.put(content, filesInUse))
      return await this.add(() => Promise.resolve(this.find(manifest.config.digest) ?? manifest))
    } finally {
      this.#filesOfAdds.delete(filesInUse)
      await this.#collectGarbage()
    }
  }

  /**
   * Stores a blob under the digest of its content. Call it only within `add`.
   * @param filesInUse receives the blob's temporary and final file names, which protects them from garbage collection.
   */
  async put(content: Chunks, filesInUse?: Set<string>): Promise<BlobId> {
    const { files } = this.#env
    const hash = createHash('sha256')
    let size = 0
    let checkedBytes = 0
    const note = (chunk: Buffer) => {
      hash.update(chunk)
      size += chunk.length
      if (size <= checkedBytes) return
      // An engine does not announce a layer's size, and other processes write to this disk too.
      this.requireFreeSpace(chunk.length)
      checkedBytes = size + freeSpaceStepBytes
    }
    const name = `.${this.#env.randomBytes(8).toString('hex')}`
    const temporary = join(this.#blobs, name)
    filesInUse?.add(name)
    await files.write(temporary, tapChunks(content, note), 0o600)
    const digest = `sha256:${hash.digest('hex')}`
    filesInUse?.add(stripAlgorithm(digest))
    // An unused blob of this name may be being deleted.
    await this.#changes.idle()
    await files.rename(temporary, this.#getPath(digest))
    this.#hashedAtMs.set(digest, this.#env.monotonicMs())
    return { digest, size }
  }

  /** Removes images, and deletes the blobs that no other image uses. */
  async remove(images: readonly string[]): Promise<void> {
    await Promise.all(images.map((image) => this.#env.files.remove(join(this.#index, stripAlgorithm(image)))))
    await this.#collectGarbage()
  }

  /** Deletes unused blobs. Does nothing while an image is being added, because its blobs belong to no image yet. */
  #collectGarbage(): Promise<void> {
    return this.#changes.run(async () => {
      if (this.#additions > 0) return
      const { files } = this.#env
      const used = this.#listBlobs(this.list())
      for (const digest of this.#hashedAtMs.keys()) if (!used.has(digest)) this.#hashedAtMs.delete(digest)
      const isInUse = (name: string) => [...this.#filesOfAdds].some((filesInUse) => filesInUse.has(name))
      for (const name of files.list(this.#blobs))
        if (!used.has(`sha256:${name}`) && !isInUse(name)) await files.remove(join(this.#blobs, name))
    })
  }

  #listBlobs(images: readonly string[]): ReadonlySet<string> {
    const manifests = images.flatMap((image) => this.getManifest(image) ?? [])
    return new Set(
      manifests.flatMap((manifest) => [manifest, ...listBlobs(manifest)]).map(({ digest }) => digest),
    )
  }

  #getPath(digest: string): string {
    return join(this.#blobs, stripAlgorithm(digest))
  }
}
