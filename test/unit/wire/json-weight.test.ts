import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  decodeAgentLogFrame,
  decodeAgentMessage,
  encodeLogFrame,
  jsonWeight,
} from '../../../src/wire/index.js'

const tooHeavy = /too deep, or has too many values/
const many = (count: number, item: (index: number) => string) =>
  Array.from({ length: count }, (_, index) => item(index)).join()

test('brackets in strings weigh nothing, but escapes do', () => {
  assert.equal(jsonWeight(JSON.stringify(['[[[{,:"[[', '\\', []])), 6)
})

test('heavy messages are refused before they are parsed', (t) => {
  const parse = t.mock.method(JSON, 'parse')
  for (const json of [
    '['.repeat(40) + ']'.repeat(40),
    `"${'a\x7f'.repeat(130_000)}"`,
    `[${many(130_000, () => '0')}]`,
    `{${many(20_000, (index) => `"${index}":0`)}}`,
    `[${many(20_000, (index) => `{"a${index}":0}`)}]`,
  ]) {
    const text = `{"type":"heartbeat","x":${json}}`
    assert.throws(() => decodeAgentMessage(text), tooHeavy)
    const frame = Buffer.concat([Buffer.alloc(4), Buffer.from(text)])
    frame.writeUInt32BE(text.length)
    assert.throws(() => decodeAgentLogFrame(frame), tooHeavy)
  }
  assert.equal(parse.mock.callCount(), 0)
})

test('a status with the most ports is not too heavy', () => {
  const port = { Protocol: 'udp', TargetPort: 1, PublishedPort: 1, PublishMode: 'host' }
  const status = {
    state: 512,
    timestampMs: 0,
    message: '',
    ports: Array.from({ length: 16_384 }, () => port),
  }
  const text = JSON.stringify({ type: 'status', report: 1, updates: [{ taskId: 't', status }] })
  assert.equal(decodeAgentMessage(text)?.type, 'status')
})

test('a log frame of an agent has a limited number of messages', () => {
  const source = { nodeId: 'n', serviceId: 's', taskId: 't', stream: 'stdout', attrs: {} } as const
  const messages = Array.from({ length: 4097 }, () => ({ source, timestampNs: 0n, data: Buffer.alloc(0) }))
  assert.throws(
    () => decodeAgentLogFrame(encodeLogFrame({ subscriptionId: 's', messages })),
    /too many messages/,
  )
})
