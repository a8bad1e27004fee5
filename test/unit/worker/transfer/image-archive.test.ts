import assert from 'node:assert/strict'
import { Readable } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import { test } from 'node:test'
import { gzipSync } from 'node:zlib'
import { tarEnd, tarHeader, tarPadding } from '../../../../src/env/tar.js'
import { hexOf } from '../../../../src/model/local-images.js'
import { archiveOf, storeArchive } from '../../../../src/worker/transfer/images/image-archive.js'
import { digestOf, parseManifest, writeManifest } from '../../../../src/worker/transfer/images/manifest.js'

const blobOf = (bytes: Buffer) => ({ mediaType: '', digest: digestOf(bytes), size: bytes.length })

test("an engine's archive gives its layers with their compression, and a known blob is not stored again", async () => {
  const [config, plain, packed] = [Buffer.from('{}'), Buffer.from('layer'), gzipSync('layer')]
  const nameOf = (bytes: Buffer) => `blobs/sha256/${hexOf(digestOf(bytes))}`
  const listing = [{ Config: nameOf(config), Layers: [packed, plain].map(nameOf) }]
  const files = [
    ...[config, plain, packed].map((bytes) => [nameOf(bytes), bytes] as const),
    ['manifest.json', Buffer.from(JSON.stringify(listing))] as const,
  ].flatMap(([name, bytes]) => [tarHeader(name, bytes.length, 0o600, 0), bytes, tarPadding(bytes.length)])
  const stored: Buffer[] = []
  const types: string[] = []
  await storeArchive(Readable.from([...files, tarEnd]), {
    sizeOf: (digest) => (digest === digestOf(packed) ? packed.length : undefined),
    put: async (content) => {
      const bytes = await buffer(Readable.from(content))
      stored.push(bytes)
      return blobOf(bytes)
    },
    addManifest: (bytes) => types.push(...(parseManifest(bytes)?.layers ?? []).map((one) => one.mediaType)),
  })
  assert.deepEqual(stored, [config, plain])
  assert.deepEqual(
    types.map((type) => type.split('.').at(-1)),
    ['tar+gzip', 'tar'],
  )
})

test('an archive for an engine breaks off if a holder sends other content', async () => {
  const manifest = writeManifest({ config: blobOf(Buffer.from('genuine')), layers: [] }, [])
  const archive = (content: string) =>
    buffer(archiveOf({ manifest, read: () => Promise.resolve([Buffer.from(content)]) }, 'app:1'))
  assert.match(String(await archive('genuine')), /"RepoTags":\["app:1"\]/)
  await assert.rejects(archive('malware'), /has not arrived intact/)
})
