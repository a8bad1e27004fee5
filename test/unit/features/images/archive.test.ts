import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { PassThrough, Readable } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import { test, type TestContext } from 'node:test'
import { gzipSync } from 'node:zlib'
import { silentLog } from '../../../../src/env/log.js'
import { systemFiles } from '../../../../src/env/system-files.js'
import { systemEnv } from '../../../../src/env/system.js'
import { writeTar } from '../../../../src/env/tar.js'
import { stripAlgorithm } from '../../../../src/model/images/local-images.js'
import { BlobStore } from '../../../../src/features/images/worker/blob-store.js'
import {
  streamArchive,
  receiveUpload,
  storeArchive,
  createSizeLimiter,
  maxImageBytes,
} from '../../../../src/features/images/worker/image-archive.js'
import { computeDigest, writeManifest } from '../../../../src/features/images/worker/manifest.js'
import { eventually } from '../../../lib/eventually.js'

const blobOf = (bytes: Buffer) => ({ mediaType: '', digest: computeDigest(bytes), size: bytes.length })

/** Returns an archive as Docker 25 saves it. */
function saved(config: Buffer, layers: readonly Buffer[]): Readable {
  const nameOf = (bytes: Buffer) => `blobs/sha256/${stripAlgorithm(computeDigest(bytes))}`
  const listing = [{ Config: nameOf(config), Layers: layers.map(nameOf) }]
  const files = [
    ...[config, ...layers].map((bytes) => [nameOf(bytes), bytes] as const),
    ['manifest.json', Buffer.from(JSON.stringify(listing))] as const,
  ].map(([name, content]) => ({ name, content }))
  return Readable.from(writeTar(files))
}

test("an engine's archive gives its layers with their compression, and a known blob is not stored again", async () => {
  const [config, plain, packed] = [Buffer.from('{}'), Buffer.from('layer'), gzipSync('layer')]
  const stored: Buffer[] = []
  const { layers } = await storeArchive(saved(config, [packed, plain]), {
    getSize: (digest) => (digest === computeDigest(packed) ? packed.length : undefined),
    put: async (content) => {
      const bytes = await buffer(Readable.from(content))
      stored.push(bytes)
      return blobOf(bytes)
    },
  })
  assert.deepEqual(stored, [config, plain])
  assert.deepEqual(
    layers.map(({ mediaType }) => mediaType.split('.').at(-1)),
    ['tar+gzip', 'tar'],
  )
})

function newStore(context: TestContext): BlobStore {
  const directory = mkdtempSync(join(tmpdir(), 'skep-upload-'))
  context.after(() => rmSync(directory, { recursive: true }))
  return new BlobStore({ ...systemEnv(silentLog), files: systemFiles }, directory)
}

const uploadTo = (blobs: BlobStore, archive: Readable, count: (bytes: number) => void = () => undefined) =>
  blobs.addWhole((put) => receiveUpload(archive, { blobs, put, count }))
const configOf = (layer: Buffer) =>
  Buffer.from(JSON.stringify({ rootfs: { diff_ids: [computeDigest(layer)] } }))

test('a slow upload keeps its own blobs, but not those of an upload that has failed', async (context) => {
  const blobs = newStore(context)
  const [layer, junk] = [Buffer.from('layer'), Buffer.from('junk')]
  const [archive, slow] = [await buffer(saved(configOf(layer), [layer])), new PassThrough()]
  const uploaded = uploadTo(blobs, slow)
  slow.write(archive.subarray(0, 2048))
  await eventually('the first blobs', () => blobs.has(blobOf(layer)))
  await assert.rejects(uploadTo(blobs, saved(configOf(layer), [junk])), /lacks the layer/)
  assert.deepEqual([blobs.has(blobOf(layer)), blobs.has(blobOf(junk))], [true, false])
  slow.end(archive.subarray(2048))
  assert.notEqual(blobs.find((await uploaded).config.digest), undefined)
})

test("an upload's size includes what its layers unpack to", async (context) => {
  const layer = Buffer.alloc(1e6)
  let total = 0
  await uploadTo(newStore(context), saved(configOf(layer), [gzipSync(layer)]), (bytes) => (total += bytes))
  assert.ok(total > layer.length + 2048, `${total}`)
})

test('an upload has a limit', () => {
  const count = createSizeLimiter()
  count(maxImageBytes)
  assert.throws(() => count(1), /larger than 10 GiB: push it to a registry/)
})

test('several deployments can add the same image at once', async (context) => {
  const blobs = newStore(context)
  const fill = async () =>
    writeManifest({ config: { mediaType: '', ...(await blobs.put([Buffer.from('{}')])) }, layers: [] }, [])
  await Promise.all(Array.from({ length: 8 }, () => blobs.add(fill)))
  assert.deepEqual(blobs.list(), [computeDigest(Buffer.from('{}'))])
})

test('an upload must have the layers that its config names', async (context) => {
  const blobs = newStore(context)
  const upload = (config: object, layers = [Buffer.from('own')]) =>
    uploadTo(blobs, saved(Buffer.from(JSON.stringify(config)), layers))
  const [own, foreign] = [computeDigest(Buffer.from('own')), computeDigest(Buffer.from('foreign'))]
  const naming = (...diff_ids: string[]) => ({ rootfs: { diff_ids } })
  const { layers } = await upload(naming(foreign, own), [gzipSync('foreign'), Buffer.from('own')])
  assert.deepEqual(
    layers.map(({ annotations }) => annotations?.['skep.unpacked-size']),
    ['7', '3'],
  )
  await assert.rejects(upload(naming(foreign)), /lacks the layer/)
  await assert.rejects(upload(naming(own, foreign)), /names other layers/)
  const zstd = Buffer.from('28b52ffd', 'hex')
  await assert.rejects(upload(naming(computeDigest(zstd)), [zstd]), /must be plain/)
  // Only Go reads these keys.
  for (const config of [
    { ...naming(own), RootFS: { diff_ids: [foreign] } },
    { rootfs: { diff_ids: [own], DIFF_IDS: [foreign] } },
  ])
    await assert.rejects(upload(config), /names its layers twice/)
})

test('an archive for an engine breaks off if a storage node sends other content', async () => {
  const manifest = writeManifest({ config: blobOf(Buffer.from('genuine')), layers: [] }, [])
  const archive = (content: string) =>
    buffer(streamArchive({ manifest, read: () => Promise.resolve([Buffer.from(content)]) }, 'app:1'))
  assert.match(String(await archive('genuine')), /"RepoTags":\["app:1"\]/)
  await assert.rejects(archive('malware'), /has not arrived intact/)
})
