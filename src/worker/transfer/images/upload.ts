import { createHash } from 'node:crypto'
import { text } from 'node:stream/consumers'
import { pipeline } from 'node:stream/promises'
import { createGunzip } from 'node:zlib'
import { Type } from 'typebox'
import { readTar } from '../../../env/tar.js'
import { errorText, SwarmError } from '../../../model/errors.js'
import { Shape } from '../../../model/shape.js'
import type { BlobStore } from './blob-store.js'
import { writeManifest, type BlobId, type Descriptor, type ManifestFile } from './manifest.js'

const limits = { files: 2000, layers: 128, jsonBytes: 1024 * 1024 }
const listingShape = new Shape(Type.Array(Type.Object({ Config: Type.String() })))
const configShape = new Shape(
  Type.Object({ rootfs: Type.Object({ diff_ids: Type.Array(Type.String(), { maxItems: limits.layers }) }) }),
)

/**
 * Stores the image in an untrusted archive of `docker save`. Each layer must be in the archive, with the content that
 * the config names. So the sender can neither claim an image that it lacks, nor spoil one that another stack will use.
 * Call it within `BlobStore.add`.
 * @throws {SwarmError} InvalidArgument; FailedPrecondition if the disk has no room.
 */
export async function receiveUpload(archive: AsyncIterable<Buffer>, blobs: BlobStore): Promise<ManifestFile> {
  try {
    return await receive(archive, blobs)
  } catch (error) {
    if (error instanceof SwarmError) throw error
    throw new SwarmError('InvalidArgument', `invalid archive of an image: ${errorText(error)}`, {
      cause: error,
    })
  }
}

async function receive(archive: AsyncIterable<Buffer>, blobs: BlobStore): Promise<ManifestFile> {
  const files = new Map<string, BlobId>()
  let count = 0
  for await (const { name, sizeBytes, content } of readTar(archive)) {
    if (++count > limits.files) throw new Error(`it has more than ${limits.files} files`)
    if (sizeBytes > 0) files.set(name, await blobs.put(content))
  }
  const readJson = async (name: string) => {
    const blob = files.get(name)
    if (blob === undefined || blob.size > limits.jsonBytes) throw new Error(`it lacks a small file ${name}`)
    return { blob, text: await text(blobs.read(blob.digest)) }
  }
  const [image, ...others] = listingShape.parse((await readJson('manifest.json')).text) ?? []
  if (image === undefined || others.length > 0) throw new Error('it must have one image')
  const config = await readJson(image.Config)
  const parsed = configShape.parse(config.text)
  if (parsed === undefined) throw new Error('its config names no layers')
  if (isAmbiguous(parsed, 'ROOTFS') || isAmbiguous(parsed.rootfs, 'DIFF_IDS'))
    throw new Error('its config names its layers twice')

  const found = new Map<string, Awaited<ReturnType<typeof asLayer>>>()
  for (const blob of files.values()) {
    const layer = await asLayer(blob, blobs)
    found.set(layer.diffId, layer)
  }
  const layers = parsed.rootfs.diff_ids.map((diffId) => {
    const layer = found.get(diffId)
    if (layer === undefined) throw new Error(`it lacks the layer ${diffId}, plain or with gzip`)
    return layer
  })
  return writeManifest(
    { config: { ...config.blob, mediaType: '' }, layers },
    layers.map(({ unpackedBytes }) => unpackedBytes),
  )
}

/** Engines ignore the case of keys, so they could read another value than the one that was checked. */
function isAmbiguous(object: object, upperCaseKey: string): boolean {
  return Object.keys(object).filter((key) => key.toUpperCase() === upperCaseKey).length > 1
}

/** A config names each layer by the digest of its content without compression. */
async function asLayer(
  blob: BlobId,
  blobs: BlobStore,
): Promise<Descriptor & { readonly diffId: string; readonly unpackedBytes: number }> {
  let isGzip = false
  for await (const chunk of blobs.read(blob.digest)) {
    isGzip = chunk.toString('hex', 0, 2) === '1f8b'
    break
  }
  if (!isGzip) return { ...blob, mediaType: 'tar', diffId: blob.digest, unpackedBytes: blob.size }
  const hash = createHash('sha256')
  let unpackedBytes = 0
  await pipeline(
    blobs.read(blob.digest),
    createGunzip({ chunkSize: 256 * 1024 }),
    async (chunks: AsyncIterable<Buffer>) => {
      for await (const chunk of chunks) {
        hash.update(chunk)
        blobs.requireRoom((unpackedBytes += chunk.length))
      }
    },
  )
  return { ...blob, mediaType: 'tar+gzip', diffId: `sha256:${hash.digest('hex')}`, unpackedBytes }
}
