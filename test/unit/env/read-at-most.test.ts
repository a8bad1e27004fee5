import assert from 'node:assert/strict'
import { Readable } from 'node:stream'
import { test } from 'node:test'
import { readAtMost } from '../../../src/env/read-at-most.js'

const streamOf = (...texts: string[]) => Readable.from(texts.map((text) => Buffer.from(text)))

test('a stream up to the limit is read whole', async () => {
  assert.equal((await readAtMost(streamOf(), 9))?.toString(), '')
  assert.equal((await readAtMost(streamOf('a', 'b', 'cde'), 9))?.toString(), 'abcde')
  assert.equal((await readAtMost(streamOf('a', 'b', 'cde', 'fghi'), 9))?.toString(), 'abcdefghi')
})

test('a longer stream is destroyed', async () => {
  const stream = streamOf('abcde', 'fghij', 'k')
  assert.equal(await readAtMost(stream, 9), undefined)
  assert.ok(stream.destroyed)
})
