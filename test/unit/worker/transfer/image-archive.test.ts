import assert from 'node:assert/strict'
import { createHash, randomBytes } from 'node:crypto'
import { Readable } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import { test } from 'node:test'
import zlib, { gzipSync } from 'node:zlib'
import { readTar, writeTar } from '../../../../src/worker/engine/tar.js'
import { configDigestIn, verifiedImage } from '../../../../src/worker/transfer/images/archive.js'

type Files = Readonly<Record<string, Buffer>>

const digestOf = (content: Buffer) => `sha256:${createHash('sha256').update(content).digest('hex')}`
const json = (value: unknown) => Buffer.from(JSON.stringify(value))

const [base, top] = [randomBytes(700_000), Buffer.from('top layer')]
const config = json({ rootfs: { diff_ids: [base, top, base].map(digestOf) } })
const digest = digestOf(config)
const manifest = json([{ Config: `blobs/sha256/${digest.slice(7)}`, RepoTags: ['postgres:latest'] }])
const whole: Files = { 'manifest.json': manifest, 'index.json': manifest, '../top': top, config, base }

function tarOf(files: Files): Promise<Buffer> {
  const entries = Object.entries(files).map(([name, bytes]) => ({
    name,
    size: bytes.length,
    content: [bytes],
  }))
  return buffer(writeTar(entries))
}

/** Collects in `files` the files that an engine would receive, even if the archive is refused. */
async function receive(archive: Buffer, files = new Map<string, Buffer>()) {
  for await (const { name, content } of readTar(
    writeTar(verifiedImage(Readable.from([archive]), digest, ['our:tag'])),
  ))
    files.set(name, await buffer(Readable.from(content)))
  return files
}

for (const [kind, layer] of [
  ['plain', base],
  ['compressed', gzipSync(base)],
] as const) {
  test(`an image with a ${kind} layer passes with our manifest, and without the sender's names`, async () => {
    const files = await receive(await tarOf({ ...whole, base: layer }))
    assert.deepEqual([...files.keys()], ['file-1', 'file-2', 'file-3', 'file-4', 'file-5', 'manifest.json'])
    assert.deepEqual(JSON.parse(String(files.get('manifest.json'))), [
      { Config: 'file-4', RepoTags: ['our:tag'], Layers: ['file-5', 'file-3', 'file-5'] },
    ])
    assert.deepEqual([files.get('file-4'), files.get('file-5')], [config, layer])
  })
}

const refusals: readonly (readonly [what: string, changes: Files, error: RegExp])[] = [
  ['another config', { config: json({ rootfs: { diff_ids: [] } }) }, /no config with the digest sha256:/],
  ['a compressed config', { config: gzipSync(config) }, /no config with the digest sha256:/],
  [
    'a changed layer',
    { '../top': Buffer.from('bad layer') },
    new RegExp(`no layer with the digest ${digestOf(top)}$`),
  ],
  ['a changed compressed layer', { base: gzipSync(top) }, /no layer/],
  ['a compressed layer that is cut off', { base: gzipSync(base).subarray(0, -4) }, /no layer/],
  ['a damaged compressed layer', { base: Buffer.concat([gzipSync(top).subarray(0, 10), base]) }, /no layer/],
  ['a damaged layer in zstd', { base: Buffer.from('28b52ffd00ffffffff', 'hex') }, /no layer/],
]
for (const [what, changes, error] of refusals) {
  test(`the engine gets no manifest for an archive with ${what}`, async () => {
    const files = new Map<string, Buffer>()
    await assert.rejects(receive(await tarOf({ ...whole, ...changes }), files), error)
    assert.equal(files.has('manifest.json'), false)
  })
}

test('a zstd layer passes, or the error names the Node.js version that supports it', async () => {
  // Builds a zstd frame with one uncompressed block.
  const header = Buffer.from([0x28, 0xb5, 0x2f, 0xfd, 0x20, top.length, (top.length << 3) | 1, 0, 0])
  const layer = Buffer.concat([header, top])
  const received = receive(await tarOf({ ...whole, '../top': layer }))
  if ('createZstdDecompress' in zlib) assert.deepEqual((await received).get('file-3'), layer)
  else await assert.rejects(received, /zstd need Node.js 22.15 or newer/)
})

test('an archive that is truncated or is not a tar file is refused', async () => {
  await assert.rejects(receive((await tarOf(whole)).subarray(0, 400_000)), /Unexpected end of data/)
  await assert.rejects(receive(Buffer.alloc(2048, 'x')), /Invalid tar header/)
})

test("the config's digest is read from the manifest of an export", async () => {
  const { 'manifest.json': _first, ...rest } = whole
  const exported = async (files: Files) => configDigestIn(Readable.from([await tarOf(files)]))
  assert.equal(await exported({ ...rest, 'manifest.json': manifest }), digest)
  await assert.rejects(exported(rest), /without a config/)
})
