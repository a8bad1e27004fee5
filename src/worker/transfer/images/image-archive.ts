import { createHash } from 'node:crypto'
import { posix } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { Type } from 'typebox'
import { readTar, tarEnd, tarHeader, tarPadding, type TarEntry } from '../../../env/tar.js'
import { SwarmError } from '../../../model/errors.js'
import { hexOf } from '../../../model/local-images.js'
import { Shape } from '../../../model/shape.js'
import { blobsOf, maxManifestBytes, type Descriptor } from './manifest.js'
import type { PullSource, PushTarget } from './registry.js'

/** Converts between blobs and the archives of `docker save`. Behaviour: moby/docker-image-spec, v1.3. */

const listingName = 'manifest.json'
const listingShape = new Shape(
  Type.Array(Type.Object({ Config: Type.String(), Layers: Type.Array(Type.String()) })),
)
/** Matches the configs and layers: in OCI's layout since Docker 25, and in the older ones of Docker and Podman. */
const blobName = /^blobs\/sha256\/(?<hex>[0-9a-f]{64})$|^[0-9a-f]{64}(\.json|\.tar|\/layer\.tar)$/
const maxEntries = 10_000
const compressions = { '1f8b': '+gzip', '28b52ffd': '+zstd' }

/**
 * Hands the image in an archive to `target`, as a push would. If `target` has a blob, the archive's name for it counts,
 * and its content is not checked.
 * @throws {Error} if the archive has no image.
 */
export async function storeArchive(archive: AsyncIterable<Buffer>, target: PushTarget): Promise<void> {
  const blobs = new Map<string, Descriptor>()
  /** A layer that occurs twice is a link the second time. */
  const links = new Map<string, string>()
  let listing: Buffer = Buffer.alloc(0)
  for await (const entry of readTar(archive)) {
    const { name, linkTarget } = entry
    if (blobs.size + links.size > maxEntries) throw new Error('the archive has too many files')
    if (name === listingName && entry.sizeBytes <= maxManifestBytes) listing = await buffer(entry.content)
    else if (linkTarget !== '') links.set(name, posix.join(posix.dirname(name), linkTarget))
    else if (blobName.test(name)) blobs.set(name, await storeBlob(entry, target))
  }
  const [image] = listingShape.parse(listing.toString()) ?? []
  const [config, ...layers] = [image?.Config ?? listingName, ...(image?.Layers ?? [])].map((name) => {
    const blob = blobs.get(links.get(name) ?? name)
    if (blob === undefined) throw new Error(`the archive of the image lacks ${name}`)
    return blob
  })
  target.addManifest(Buffer.from(JSON.stringify({ config, layers })))
}

async function storeBlob({ name, sizeBytes, content }: TarEntry, target: PushTarget): Promise<Descriptor> {
  let head = ''
  async function* watched(): AsyncGenerator<Buffer> {
    for await (const chunk of content) {
      if (head.length < 8) head += chunk.toString('hex', 0, 4)
      yield chunk
    }
  }
  const hex = blobName.exec(name)?.groups?.['hex']
  const isKnown = hex !== undefined && target.sizeOf(`sha256:${hex}`) !== undefined
  if (isKnown) for await (const _ of watched());
  const blob = isKnown ? { digest: `sha256:${hex}`, size: sizeBytes } : await target.put(watched())
  const [, suffix = ''] = Object.entries(compressions).find(([magic]) => head.startsWith(magic)) ?? []
  return { ...blob, mediaType: `application/vnd.oci.image.layer.v1.tar${suffix}` }
}

/**
 * Streams an archive that gives the image the tag `reference`. Engines do not check an archive against any digest, so
 * this does. An engine loads nothing without the listing, which comes last.
 */
export async function* archiveOf(source: PullSource, reference: string): AsyncGenerator<Buffer> {
  const { manifest } = source
  for (const blob of new Map(blobsOf(manifest).map((one) => [one.digest, one])).values()) {
    const hash = createHash('sha256')
    yield tarHeader(hexOf(blob.digest), blob.size, 0o600, 0)
    let size = 0
    for await (const chunk of await source.read(blob)) {
      hash.update(chunk)
      size += chunk.length
      yield chunk
    }
    if (size !== blob.size || hash.digest('hex') !== hexOf(blob.digest))
      throw new SwarmError('FailedPrecondition', `the blob ${blob.digest} has not arrived intact`)
    yield tarPadding(size)
  }
  const [Config, ...Layers] = blobsOf(manifest).map(({ digest }) => hexOf(digest))
  const listing = Buffer.from(JSON.stringify([{ Config, Layers, RepoTags: [reference] }]))
  yield* [tarHeader(listingName, listing.length, 0o600, 0), listing, tarPadding(listing.length), tarEnd]
}
