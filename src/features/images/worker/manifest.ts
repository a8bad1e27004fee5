import { createHash } from 'node:crypto'
import { Type, type Static } from 'typebox'
import { DigestSchema } from '../../../model/images/local-images.js'
import { Shape } from '../../../model/validation/shape.js'

/** Reads and writes OCI image manifests. Behaviour: opencontainers/image-spec, manifest.md and image-index.md. */

export const manifestType = 'application/vnd.oci.image.manifest.v1+json'
export const maxManifestBytes = 256 * 1024
/** An annotation of a layer. With it, a node can check its free space before it fetches the layer. */
const unpackedSize = 'skep.unpacked-size'

const DescriptorSchema = Type.Object({
  mediaType: Type.String(),
  digest: DigestSchema,
  size: Type.Integer({ minimum: 0 }),
  annotations: Type.Optional(Type.Record(Type.String(), Type.String())),
})
const ManifestSchema = Type.Object({ config: DescriptorSchema, layers: Type.Array(DescriptorSchema) })
const manifestShape = new Shape(ManifestSchema)
const indexShape = new Shape(
  Type.Object({
    manifests: Type.Array(
      Type.Object({
        digest: DigestSchema,
        platform: Type.Optional(
          Type.Object({ architecture: Type.String(), variant: Type.Optional(Type.String()) }),
        ),
      }),
    ),
  }),
)

export type Descriptor = Static<typeof DescriptorSchema>
export type ImageManifest = Static<typeof ManifestSchema>
export type BlobId = Pick<Descriptor, 'digest' | 'size'>

/** A manifest with its exact bytes, which its digest covers. */
export interface ManifestFile extends ImageManifest {
  readonly digest: string
  readonly bytes: Buffer
}

export function computeDigest(bytes: Buffer): string {
  return `sha256:${createHash('sha256').update(bytes).digest('hex')}`
}

export function listBlobs({ config, layers }: ImageManifest): readonly Descriptor[] {
  return [config, ...layers]
}

/** Returns undefined unless `bytes` are an image manifest. */
export function parseManifest(bytes: Buffer): ManifestFile | undefined {
  const manifest = manifestShape.parse(bytes.toString())
  return manifest && { config: manifest.config, layers: manifest.layers, digest: computeDigest(bytes), bytes }
}

/**
 * Finds the image among the manifests of one push. The containerd store may push an index, with attestations and the
 * images of other platforms.
 * @throws {Error} if there is none.
 */
export function findPushedImage(
  pushed: readonly Buffer[],
  { architecture, variant }: { readonly architecture: string; readonly variant: string | undefined },
): ImageManifest {
  const entries = pushed.flatMap((bytes) => indexShape.parse(bytes.toString())?.manifests ?? [])
  const fits = (digest: string) =>
    entries.some(
      ({ platform, ...entry }) =>
        entry.digest === digest &&
        (platform?.architecture ?? architecture) === architecture &&
        (variant === undefined || (platform?.variant ?? variant) === variant),
    )
  const image = pushed
    .flatMap((bytes) => parseManifest(bytes) ?? [])
    .find(({ digest }) => entries.length === 0 || fits(digest))
  if (image === undefined) throw new Error(`the engine pushed no image for ${architecture}`)
  return image
}

/**
 * Writes the manifest that the swarm keeps for an image. It has only OCI's media types, because the containerd store
 * mixes them with Docker's.
 * @param unpackedBytes the size of each layer without compression.
 */
export function writeManifest(
  { config, layers }: ImageManifest,
  unpackedBytes: readonly number[],
): ManifestFile {
  const manifest = {
    config: {
      mediaType: 'application/vnd.oci.image.config.v1+json',
      digest: config.digest,
      size: config.size,
    },
    layers: layers.map(({ mediaType, digest, size }, index) => ({
      mediaType: `application/vnd.oci.image.layer.v1.tar${/gzip|zstd/.exec(mediaType)?.[0].padStart(5, '+') ?? ''}`,
      digest,
      size,
      annotations: { [unpackedSize]: String(unpackedBytes[index] ?? size) },
    })),
  }
  const bytes = Buffer.from(JSON.stringify({ schemaVersion: 2, mediaType: manifestType, ...manifest }))
  return { ...manifest, digest: computeDigest(bytes), bytes }
}

/**
 * Tells a layer's size without compression. gzip records it in its last four bytes, modulo 4 GiB. For zstd, the result
 * is an estimate.
 */
export function measureLayer({ mediaType, size }: Descriptor, lastFourBytes: Buffer): number {
  if (mediaType.endsWith('zstd')) return 3 * size
  if (!mediaType.endsWith('gzip') || lastFourBytes.length < 4) return size
  const recorded = lastFourBytes.readUInt32LE()
  const wraps = size < 2 ** 31 ? 0 : Math.max(0, Math.ceil((0.99 * size - recorded) / 2 ** 32))
  return Math.max(size, recorded + wraps * 2 ** 32)
}

/** Returns the disk space that an engine needs for a blob: it stores the download, and then unpacks it. */
export function estimateEngineBytes({ size, annotations }: Descriptor): number {
  return size + (Number(annotations?.[unpackedSize]) || 0)
}
