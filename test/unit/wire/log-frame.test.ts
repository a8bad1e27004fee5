import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { LogSource, TaskLogMessage } from '../../../src/model/logs/logs.js'
import { decodeLogFrame, encodeLogFrame } from '../../../src/wire/index.js'

const place = { nodeId: 'n', serviceId: 's' }
const one: LogSource = { ...place, taskId: 'a', stream: 'stdout', attrs: {} }
const two: LogSource = { ...place, taskId: 'b', stream: 'stderr', attrs: { k: 'v' } }
const messages: readonly TaskLogMessage[] = [
  { source: one, timestampNs: 1_800_000_000_123_456_789n, data: Buffer.from('one\n') },
  { source: two, timestampNs: 7n, data: Buffer.alloc(0) },
  { source: one, timestampNs: 8n, data: Buffer.from([0, 255, 10, 13]) },
]

test('a frame keeps bytes, nanoseconds and order', () => {
  const frame = { subscriptionId: 's', messages }
  assert.deepEqual(decodeLogFrame(encodeLogFrame(frame)), frame)
  assert.deepEqual(decodeLogFrame(encodeLogFrame({ subscriptionId: 's', messages: [] })).messages, [])
})

test('a frame carries the start positions of logs, and the unavailable nodes', () => {
  const frame = {
    messages: [],
    positions: new Map([['a', { sinceNs: 1_800_000_000_123_456_789n, skip: 3 }]]),
    absent: [{ ...place, taskId: 'a' }],
  }
  assert.deepEqual(decodeLogFrame(encodeLogFrame(frame)), frame)
})

test('a frame that was truncated or extended is refused', () => {
  const whole = encodeLogFrame({ subscriptionId: 's', messages })
  for (let length = 0; length < whole.length; length++)
    assert.throws(() => decodeLogFrame(whole.subarray(0, length)), /malformed log frame/)
  assert.throws(() => decodeLogFrame(Buffer.concat([whole, Buffer.from('x')])), /malformed log frame/)
})

test('a frame with a malformed header is refused', () => {
  const frameOf = (header: string, rest = 0) => {
    const length = Buffer.alloc(4)
    length.writeUInt32BE(header.length)
    return Buffer.concat([length, Buffer.from(header), Buffer.alloc(rest)])
  }
  assert.throws(() => decodeLogFrame(frameOf('{"subscriptionId":"s","sources":[]}')), /unknown header/)
  const nobody = '{"subscriptionId":"s","count":1,"sources":[]}'
  assert.throws(() => decodeLogFrame(frameOf(nobody, 16)), /a message of nobody/)
  assert.throws(() => decodeLogFrame(frameOf(nobody.replace('1', '1e15'), 16)), /cut off/)
})
