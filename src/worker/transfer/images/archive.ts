import { createHash } from 'node:crypto'
import { Readable, type Transform } from 'node:stream'
import { text } from 'node:stream/consumers'
import zlib from 'node:zlib'
import { Type } from 'typebox'
import { readTar, tarFile, type TarFile } from '../../engine/tar.js'
import { collectBuffers } from '../../../env/buffer-garbage.js'
import { Shape } from '../../../model/shape.js'

/** Reads `docker save` archives. The layout varies by engine, but the image config and each layer are always files. */

const maxJsonBytes = 4 * 1024 * 1024
const maxFiles = 10_000
const gzipMagic = '1f8b08'
const zstdMagic = '28b52ffd'

type Decompressor = (options: { chunkSize: number }) => Transform
/** Undefined before Node.js 22.15, which added zstd. */
const createZstdDecompress = Reflect.get(zlib, 'createZstdDecompress') as Decompressor | undefined

const configShape = new Shape(
  Type.Object({
    rootfs: Type.Object({ diff_ids: Type.Optional(Type.Union([Type.Array(Type.String()), Type.Null()])) }),
  }),
)
const manifestShape = new Shape(Type.Array(Type.Object({ Config: Type.String() })))

/**
 * Turns an untrusted archive into one that contains exactly the image `digest`, tagged with `tags`.
 *
 * All files are renamed to numbers, so the engine finds none of the sender's manifests, tags or links. Skep adds its
 * own manifest last, and only if the config matches the digest and all its layers have arrived. An engine loads nothing
 * without a manifest.
 * @throws {Error} if the archive is malformed, or lacks a part of the image.
 */
export async function* verifiedImage(
  input: AsyncIterable<Buffer>,
  digest: string,
  tags: readonly string[],
): AsyncGenerator<TarFile> {
  /** The new name of each file, by the digest of its uncompressed content. */
  const names = new Map<string, string>()
  let config: { readonly name: string; readonly json: string } | undefined
  let hasZstd = false
  let count = 0
  for await (const { size, content } of readTar(input)) {
    if (++count > maxFiles) throw new Error(`the archive has more than ${maxFiles} files`)
    const name = `file-${count}`
    const file = new HashedFile(size <= maxJsonBytes)
    yield { name, size, content: file.pass(content) }
    names.set(file.digest, name)
    hasZstd ||= file.startsWith(zstdMagic)
    if (file.digest === digest && !file.startsWith(gzipMagic) && !file.startsWith(zstdMagic))
      config = { name, json: file.text }
  }
  if (config === undefined) throw new Error(`the archive has no config with the digest ${digest}`)
  const parsed: unknown = JSON.parse(config.json)
  if (!configShape.validate(parsed))
    throw new Error(`the image's config is malformed${configShape.errors(parsed)}`)
  const hint =
    hasZstd && createZstdDecompress === undefined
      ? '; layers that are compressed with zstd need Node.js 22.15 or newer on this node'
      : ''
  const Layers = (parsed.rootfs.diff_ids ?? []).map((layer) => {
    const name = names.get(layer)
    if (name === undefined) throw new Error(`the archive has no layer with the digest ${layer}${hint}`)
    return name
  })
  yield tarFile('manifest.json', JSON.stringify([{ Config: config.name, RepoTags: tags, Layers }]))
}

/**
 * Returns the digest of the image config in an archive that this node's own engine exported.
 * @throws {Error} if the archive's manifest lists no config.
 */
export async function configDigestIn(archive: AsyncIterable<Buffer>): Promise<string> {
  let manifest: unknown
  for await (const { name, content } of readTar(archive)) {
    if (name === 'manifest.json') manifest = JSON.parse(await text(Readable.from(content)))
    else
      Readable.from(content)
        .on('error', () => undefined)
        .resume()
  }
  const [hex] = (manifestShape.validate(manifest) && /[0-9a-f]{64}/.exec(manifest[0]?.Config ?? '')) || []
  if (hex === undefined) throw new Error('the engine exported the image without a config')
  return `sha256:${hex}`
}

/** Hashes a file's uncompressed content while it streams, because image configs identify layers by that digest. */
class HashedFile {
  /** The file's digest. Empty until the whole file has been streamed. */
  digest = ''
  readonly #keepsContent: boolean
  readonly #kept: Buffer[] = []
  #start = Buffer.alloc(0)

  constructor(keepsContent: boolean) {
    this.#keepsContent = keepsContent
  }

  get text(): string {
    return Buffer.concat(this.#kept).toString()
  }

  startsWith(hex: string): boolean {
    return this.#start.toString('hex').startsWith(hex)
  }

  async *pass(content: TarFile['content']): AsyncGenerator<Buffer> {
    let hasher: Hasher | undefined
    for await (const chunk of inBatches(content)) {
      if (hasher === undefined) {
        this.#start = Buffer.from(chunk.subarray(0, 4))
        const decompressor = this.startsWith(gzipMagic)
          ? zlib.createGunzip
          : this.startsWith(zstdMagic)
            ? createZstdDecompress
            : undefined
        hasher = decompressor === undefined ? plainHasher() : decompressingHasher(decompressor)
      }
      if (this.#keepsContent) this.#kept.push(chunk)
      await hasher.update(chunk)
      yield chunk
    }
    this.digest = `sha256:${await (hasher ?? plainHasher()).end()}`
  }
}

interface Hasher {
  update(chunk: Buffer): unknown
  /** @returns the SHA-256 in hex. */
  end(): string | Promise<string>
}

function plainHasher(): Hasher {
  const hash = createHash('sha256')
  return { update: (chunk) => hash.update(chunk), end: () => hash.digest('hex') }
}

/** Hashes the decompressed data. A file that cannot be decompressed gets an empty digest, so it matches no layer. */
function decompressingHasher(create: Decompressor): Hasher {
  const hash = createHash('sha256')
  const stream = create({ chunkSize: batchBytes }).on('data', (chunk: Buffer) => hash.update(chunk))
  let resume: () => void = () => undefined
  const digest = new Promise<string>((resolve) => {
    stream.once('end', () => resolve(hash.digest('hex'))).on('error', () => resolve(''))
  })
  stream.once('close', () => resume())
  return {
    update: (chunk) =>
      new Promise<void>((resolve) => {
        resume = resolve
        stream.write(chunk, () => resolve())
      }),
    end: () => {
      stream.end()
      return digest
    },
  }
}

const batchBytes = 256 * 1024

/** Merges small chunks. TLS delivers 16 KB at a time, and a system call for each would cost more than hashing it. */
async function* inBatches(chunks: TarFile['content']): AsyncGenerator<Buffer> {
  let batch: Buffer[] = []
  let size = 0
  for await (const chunk of chunks) {
    collectBuffers(chunk.length)
    batch.push(chunk)
    size += chunk.length
    if (size < batchBytes) continue
    yield Buffer.concat(batch)
    batch = []
    size = 0
  }
  if (size > 0) yield Buffer.concat(batch)
}
