import assert from 'node:assert/strict'
import { once } from 'node:events'
import { Readable, Writable } from 'node:stream'
import { test } from 'node:test'
import { pump } from '../../../src/wire/transfer/pump.js'

const megabyte = 1024 * 1024

test('the buffers of a long stream are freed before V8 would start a full collection', async () => {
  const before = process.memoryUsage().arrayBuffers
  let peak = 0
  function* chunks() {
    for (let count = 0; count < 400; count++) {
      peak = Math.max(peak, process.memoryUsage().arrayBuffers - before)
      yield Buffer.alloc(megabyte / 4)
    }
  }
  const sink = new Writable({ write: (_chunk, _encoding, done) => done() })
  pump(Readable.from(chunks(), { objectMode: false }), sink)
  await once(sink, 'finish')
  assert.ok(peak < 16 * megabyte, `the buffers took ${peak} bytes`)
})
