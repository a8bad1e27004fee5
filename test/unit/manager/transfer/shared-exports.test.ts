import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { PassThrough, Readable } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { FellBehind, SharedExports } from '../../../../src/manager/transfer/images/shared-exports.js'
import { SimulatedEnv } from '../../../lib/simulated-env.js'

const chunks = Array.from({ length: 64 }, () => randomBytes(64 * 1024))
const image = Buffer.concat(chunks)
const never = new AbortController().signal

function setUp(archive: () => Readable = () => Readable.from(chunks, { objectMode: false })) {
  const env = new SimulatedEnv()
  const saves: AbortSignal[] = []
  const exports = new SharedExports(env, (_digest, signal) => {
    saves.push(signal)
    return Promise.resolve(archive())
  })
  return { env, saves, open: (signal = never, digest = 'a') => exports.open(digest, signal) }
}

test('copies of one image that start together share an export, and a later copy gets its own', async () => {
  const { saves, open } = setUp()
  const copies = await Promise.all([open(), open(), open(never, 'b')].map((reader) => buffer(reader)))
  assert.equal(saves.length, 2)
  copies.push(await buffer(open()))
  assert.equal(saves.length, 3)
  assert.ok(copies.every((copy) => copy.equals(image)))
})

test('a reader that holds up another is dropped, and its buffer stays small', async () => {
  const { env, open } = setUp()
  const [stuck, fast] = [open(), open()]
  const copy = buffer(fast)
  for (let second = 0; second < 20 && !stuck.destroyed; second++) {
    await setImmediate()
    assert.ok(stuck.readableLength < image.length / 4)
    env.advance(1000)
  }
  assert.ok(stuck.errored instanceof FellBehind)
  assert.ok((await copy).equals(image))
})

test('readers that are equally slow are not dropped', async () => {
  const { env, open } = setUp()
  const readers = [open(), open()]
  await setImmediate()
  env.advance(60_000)
  for (const copy of await Promise.all(readers.map((reader) => buffer(reader)))) assert.ok(copy.equals(image))
})

test('the export ends with its last reader', async () => {
  const { saves, open } = setUp(() => new PassThrough())
  const aborted = []
  for (const { abort, reader } of [new AbortController(), new AbortController()].map((abort) => ({
    abort,
    reader: open(abort.signal),
  }))) {
    abort.abort()
    await once(reader, 'error')
    await setImmediate()
    aborted.push(saves[0]?.aborted)
  }
  assert.deepEqual(aborted, [false, true])
})

test('a retry does not join an export that another reader has given up', async () => {
  const saves: string[] = []
  const exports = new SharedExports(new SimulatedEnv(), (digest) => new Promise(() => saves.push(digest)))
  exports.open('a', never)
  await once(exports.open('a', never).destroy(), 'close')
  exports.open('a', never)
  assert.deepEqual(saves, ['a', 'a'])
})

test("all readers get the engine's error", async () => {
  const { open } = setUp(() => new Readable({ read: () => assert.fail('disk full') }))
  await Promise.all([open(), open()].map((reader) => assert.rejects(buffer(reader), /disk full/)))
})
