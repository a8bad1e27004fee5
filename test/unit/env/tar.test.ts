import assert from 'node:assert/strict'
import { Readable } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import { test } from 'node:test'
import { pack, type Header } from 'tar-stream'
import { readTar, writeTar } from '../../../src/env/tar.js'

const largeBytes = 8 * 2 ** 30
const last = { name: 'last', content: Buffer.from('end') }

function zeros(sizeBytes: number) {
  const piece = Buffer.alloc(2 ** 20)
  return { sizeBytes, pieces: Readable.from(Array.from({ length: sizeBytes / piece.length }, () => piece)) }
}

/** Returns an archive of one header, and no content. */
function headerOnly(header: Partial<Header>): Promise<Buffer> {
  const archive = pack()
  archive
    .entry({ name: 'file', ...header })
    .on('error', () => undefined)
    .end(undefined)
  archive.finalize()
  return buffer(archive as AsyncIterable<Buffer>)
}

async function sizesIn(archive: AsyncIterable<Buffer>): Promise<Record<string, number>> {
  const sizes: Record<string, number> = {}
  for await (const { name, content } of readTar(archive))
    for await (const { length } of content) sizes[name] = (sizes[name] ?? 0) + length
  return sizes
}

test('a file of 8 GiB is written and read whole', async () => {
  const archive = writeTar([{ name: 'layer', content: zeros(largeBytes) }, last])
  assert.deepEqual(await sizesIn(archive), { layer: largeBytes, last: 3 })
})

test('a size in a PAX record counts, as Docker writes it for a layer of 8 GiB', async () => {
  const header = await headerOnly({ pax: { size: String(largeBytes) } })
  async function* saved() {
    yield header.subarray(0, -1024)
    yield* zeros(largeBytes).pieces
    yield* writeTar([last])
  }
  assert.deepEqual(await sizesIn(saved()), { file: largeBytes, last: 3 })
})

test('many small files can be skipped, in small and in large pieces', async () => {
  const files = Array.from({ length: 500 }, (_, at) => ({ name: `${at}`, content: Buffer.alloc(at % 7) }))
  for (const archive of [writeTar(files), Readable.from([await buffer(writeTar(files))])]) {
    let count = 0
    for await (const _ of readTar(archive)) count++
    assert.equal(count, files.length)
  }
})

test('costly headers are refused, and the input stays open', async () => {
  const records = Object.fromEntries(Array.from({ length: 101 }, (_, at) => [`key${at}`, 'value']))
  for (const pax of [records, { comment: 'x'.repeat(200_000) }]) {
    const input = new Readable({ read: () => undefined })
    input.push(await headerOnly({ pax }))
    await assert.rejects(sizesIn(input), /a tar header is too long/)
    assert.equal(input.destroyed, false)
  }
})

test('a directory with a size is refused', async () => {
  const archive = await headerOnly({ type: 'directory', pax: { size: '1' } })
  await assert.rejects(sizesIn(Readable.from([archive])), /a directory in the archive has a size/)
})

test("an error of a file's source reaches the reader unchanged", async () => {
  const failure = new Error('disk failed')
  async function* pieces() {
    yield* zeros(2 ** 20).pieces
    throw failure
  }
  const archive = writeTar([{ name: 'file', content: { sizeBytes: largeBytes, pieces: pieces() } }])
  await assert.rejects(sizesIn(archive), (error) => error === failure)
})

test("a reader that stops early closes the file's source", async () => {
  const content = zeros(largeBytes)
  const closed = new Promise((resolve) => content.pieces.on('close', resolve))
  for await (const _ of writeTar([{ name: 'file', content }])) break
  await closed
  assert.equal(content.pieces.readableEnded, false)
})

test('a size that is no number is refused', async () => {
  const archive = await headerOnly({})
  const [sizeAt, checksumAt] = [124, 148]
  archive[sizeAt] = 0x81
  archive.fill(' ', checksumAt, checksumAt + 8)
  const checksum = archive.subarray(0, 512).reduce((sum, byte) => sum + byte)
  archive.write(checksum.toString(8), checksumAt)
  await assert.rejects(sizesIn(Readable.from([archive])), /has an invalid size/)
})

test('the rest of a partly read file is skipped', async () => {
  const names = []
  for await (const { name, content } of readTar(
    writeTar([{ name: 'first', content: zeros(2 ** 20) }, last]),
  )) {
    names.push(name)
    for await (const _ of content) break
  }
  assert.deepEqual(names, ['first', 'last'])
})

test('a slow reader learns why the archive has ended', async () => {
  const cut = (await buffer(writeTar([last]))).subarray(0, 513)
  await assert.rejects(async () => {
    for await (const { content } of readTar(Readable.from([cut]))) {
      await new Promise(setImmediate)
      await buffer(content)
    }
  }, /Unexpected end of data/)
})
