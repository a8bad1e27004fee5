import { createHash } from 'node:crypto'
import { posix } from 'node:path'
import { buffer, text } from 'node:stream/consumers'
import { pipeline } from 'node:stream/promises'
import { createGunzip } from 'node:zlib'
import { Type } from 'typebox'
import { observed } from '../../../env/chunks.js'
import { memoize } from '../../../env/memoize.js'
import { readTar, writeTar, type TarEntry } from '../../../env/tar.js'
import { errorText, SwarmError, badRequest } from '../../../model/errors.js'
import { stripAlgorithm } from '../../../model/images/local-images.js'
import { Shape } from '../../../model/validation/shape.js'
import type { Platform } from '../../../model/spec/index.js'
import { formatBytes } from '../../../model/text/units.js'
import type { BlobStore } from './blob-store.js'
import { nodePlatform } from './engine-images.js'
import {
  listBlobs,
  maxManifestBytes,
  writeManifest,
  type BlobId,
  type Descriptor,
  type ImageManifest,
  type ManifestFile,
} from './manifest.js'
import type { PullSource, PushTarget } from './registry.js'

/** Converts between blobs and the archives of `docker save`. Behaviour: moby/docker-image-spec, v1.3. */

const listingName = 'manifest.json'
const listingShape = new Shape(
  Type.Array(Type.Object({ Config: Type.String(), Layers: Type.Array(Type.String()) })),
)
/** Matches the configs and layers: in OCI's layout since Docker 25, and in the older ones of Docker and Podman. */
const blobName = /^blobs\/sha256\/(?<hex>[0-9a-f]{64})$|^[0-9a-f]{64}(\.json|\.tar|\/layer\.tar)$/
const limits = { files: 2000, layers: 128, configBytes: 1024 * 1024 }
const configShape = new Shape(
  Type.Object({ rootfs: Type.Object({ diff_ids: Type.Array(Type.String(), { maxItems: limits.layers }) }) }),
)
const platformShape = new Shape(
  Type.Object({ architecture: Type.String({ maxLength: 32 }), os: Type.String({ maxLength: 32 }) }),
)
const compressions = { '1f8b': '+gzip', '28b52ffd': '+zstd' }

type BlobTarget = Pick<PushTarget, 'getSize' | 'put'>

/**
 * Hands the blobs of an archive to `target`, and returns its image. If `target` has a blob, the archive's name for it counts,
 * and its content is not checked.
 * @throws {Error} if the archive has no image.
 */
export async function storeArchive(
  archive: AsyncIterable<Buffer>,
  target: BlobTarget,
): Promise<ImageManifest> {
  const blobs = new Map<string, Descriptor>()
  /** A layer that occurs twice is a link the second time. */
  const links = new Map<string, string>()
  let listing: Buffer = Buffer.alloc(0)
  for await (const entry of readTar(archive)) {
    const { name, linkTarget } = entry
    if (blobs.size + links.size > limits.files) throw new Error('the archive has too many files')
    if (name === listingName && entry.sizeBytes <= maxManifestBytes) listing = await buffer(entry.content)
    else if (linkTarget !== '') links.set(name, posix.join(posix.dirname(name), linkTarget))
    else if (blobName.test(name)) blobs.set(name, await storeBlob(entry, target))
  }
  const [image] = listingShape.parse(listing.toString()) ?? []
  const getBlob = (name: string) => {
    const blob = blobs.get(links.get(name) ?? name)
    if (blob === undefined) throw new Error(`the archive of the image lacks ${name}`)
    return blob
  }
  return { config: getBlob(image?.Config ?? listingName), layers: (image?.Layers ?? []).map(getBlob) }
}

async function storeBlob({ name, sizeBytes, content }: TarEntry, target: BlobTarget): Promise<Descriptor> {
  let head = ''
  async function* watched(): AsyncGenerator<Buffer> {
    for await (const chunk of content) {
      if (head.length < 8) head += chunk.toString('hex', 0, 4)
      yield chunk
    }
  }
  const hex = blobName.exec(name)?.groups?.['hex']
  const isKnown = hex !== undefined && target.getSize(`sha256:${hex}`) !== undefined
  if (isKnown) for await (const _ of watched());
  const blob = isKnown ? { digest: `sha256:${hex}`, size: sizeBytes } : await target.put(watched())
  const [, suffix = ''] = Object.entries(compressions).find(([magic]) => head.startsWith(magic)) ?? []
  return { ...blob, mediaType: `application/vnd.oci.image.layer.v1.tar${suffix}` }
}

interface UploadTarget extends Pick<BlobTarget, 'put'> {
  readonly blobs: BlobStore
  /** Gets the size of each piece that is read or unpacked. It may throw a `SwarmError`. */
  readonly count: (bytes: number) => void
}

/**
 * Stores the image in an untrusted archive. Each layer must be in it, with the content that the config names. So the
 * sender can neither claim an image that it lacks, nor spoil one that another stack will use. Call it within
 * `BlobStore.addWhole`.
 * @throws {SwarmError} InvalidArgument; FailedPrecondition if the disk has no room.
 */
export async function receiveUpload(
  archive: AsyncIterable<Buffer>,
  target: UploadTarget,
): Promise<ManifestFile> {
  const { blobs, put, count } = target
  try {
    const counted = observed(archive, ({ length }) => count(length))
    const image = await storeArchive(counted, { getSize: () => undefined, put })
    const diffIds = await readDiffIds(image.config, blobs)
    if (diffIds.length !== image.layers.length) throw new Error('its config names other layers')
    const unpackOnce = memoize(unpack)
    const sizes: number[] = []
    for (const [at, layer] of image.layers.entries()) {
      const { digest, size } = await unpackOnce(layer, target)
      if (digest !== diffIds[at]) throw new Error(`it lacks the layer ${diffIds[at]}`)
      sizes.push(size)
    }
    return writeManifest(image, sizes)
  } catch (error) {
    if (error instanceof SwarmError) throw error
    throw new SwarmError('InvalidArgument', `invalid archive of an image: ${errorText(error)}`, {
      cause: error,
    })
  }
}

/** Returns the digests that a config demands of its layers, without their compression. */
async function readDiffIds({ digest, size }: BlobId, blobs: BlobStore): Promise<readonly string[]> {
  const config = size > limits.configBytes ? undefined : configShape.parse(await text(blobs.read(digest)))
  if (config === undefined) throw new Error('its config is too large, or names no layers')
  // Engines ignore the case of keys, so they could read another value than the one that was checked.
  const isAmbiguous = (object: object, upperCaseKey: string) =>
    Object.keys(object).filter((key) => key.toUpperCase() === upperCaseKey).length > 1
  if (isAmbiguous(config, 'ROOTFS') || isAmbiguous(config.rootfs, 'DIFF_IDS'))
    throw new Error('its config names its layers twice')
  return config.rootfs.diff_ids
}

/** Reads the platform from a config that `receiveUpload` has stored. */
export async function readPlatform({ digest }: BlobId, blobs: BlobStore): Promise<Platform> {
  const config = platformShape.parse(await text(blobs.read(digest)))
  return nodePlatform(config?.architecture ?? '', config?.os ?? '')
}

/** Returns the digest and size of a layer without its compression. */
async function unpack(layer: Descriptor, { blobs, count }: UploadTarget): Promise<BlobId> {
  if (layer.mediaType.endsWith('zstd')) throw new Error('its layers must be plain, or compressed with gzip')
  if (!layer.mediaType.endsWith('gzip')) return layer
  const hash = createHash('sha256')
  let size = 0
  const gunzip = createGunzip({ chunkSize: 256 * 1024 })
  await pipeline(blobs.read(layer.digest), gunzip, async (chunks: AsyncIterable<Buffer>) => {
    for await (const chunk of chunks) {
      hash.update(chunk)
      count(chunk.length)
      blobs.requireFreeSpace((size += chunk.length))
    }
  })
  return { digest: `sha256:${hash.digest('hex')}`, size }
}

/**
 * Streams an archive that gives the image the tag `reference`. Engines do not check an archive against any digest, so
 * this does. An engine loads nothing without the listing, which comes last.
 */
export function streamArchive(source: PullSource, reference: string): AsyncGenerator<Buffer> {
  async function* checked(blob: Descriptor): AsyncGenerator<Buffer> {
    const hash = createHash('sha256')
    let size = 0
    for await (const chunk of await source.read(blob)) {
      hash.update(chunk)
      size += chunk.length
      yield chunk
    }
    if (size !== blob.size || hash.digest('hex') !== stripAlgorithm(blob.digest))
      throw new SwarmError('FailedPrecondition', `the blob ${blob.digest} has not arrived intact`)
  }
  const named = listBlobs(source.manifest).map((blob) => [stripAlgorithm(blob.digest), blob] as const)
  const files = Array.from(new Map(named), ([name, blob]) => ({
    name,
    content: { sizeBytes: blob.size, pieces: checked(blob) },
  }))
  const [Config, ...Layers] = named.map(([name]) => name)
  const listing = Buffer.from(JSON.stringify([{ Config, Layers, RepoTags: [reference] }]))
  return writeTar([...files, { name: listingName, content: listing }])
}

/** A compressed layer counts with both its sizes, so that a small archive cannot fill a manager's disk. */
export const maxImageBytes = 10 * 2 ** 30

/** Returns a counter for the bytes of an image that a deployer or another node sends. It throws above `maxImageBytes`. */
export function imageLimit(): (bytes: number) => void {
  let total = 0
  return (bytes) => {
    total += bytes
    if (total > maxImageBytes)
      throw badRequest(
        `the image is larger than ${formatBytes(maxImageBytes)}: push it to a registry instead`,
      )
  }
}
