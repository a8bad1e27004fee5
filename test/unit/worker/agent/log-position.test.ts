import assert from 'node:assert/strict'
import { test } from 'node:test'
import { readFrom, readTail, type ReadLog } from '../../../../src/worker/agent/log-position.js'
import type { LogOptions } from '../../../../src/model/logs/logs.js'
import { FakeLog } from '../../../lib/fakes/fake-log.js'

const { signal } = new AbortController()
const both: LogOptions = { follow: false, stdout: true, stderr: true }

/** Returns a log of messages `1` to `count`, with every third on stderr. `atMs` returns each message's time. */
function logOf(count: number, atMs: (number: number) => number = (number) => 1000 + number): FakeLog {
  const log = new FakeLog()
  for (let number = 1; number <= count; number++)
    log.append({
      stream: number % 3 === 0 ? 'stderr' : 'stdout',
      timestampNs: BigInt(atMs(number)) * 1_000_000n,
      attrs: {},
      data: Buffer.from(String(number)),
    })
  return log
}

/** Returns the messages that a reader gets if it starts at the last `tail` messages. */
async function tailOf(log: FakeLog, tail: number, options = both): Promise<number[]> {
  const read: ReadLog = (...args) => log.read(...args)
  const numbers: number[] = []
  for await (const messages of readTail(read, options, tail, () => undefined, signal))
    numbers.push(...messages.map(({ data }) => Number(data.toString())))
  return numbers
}

const range = (from: number, to: number) => Array.from({ length: to - from + 1 }, (_, at) => from + at)

test('a reader gets exactly as many messages as it requested', async () => {
  const log = logOf(1000)
  assert.deepEqual(await tailOf(log, 0), [])
  assert.deepEqual(await tailOf(log, 2), [999, 1000])
  assert.deepEqual(await tailOf(log, 950), range(51, 1000))
  assert.deepEqual(await tailOf(log, 1000), range(1, 1000))
  assert.deepEqual(await tailOf(log, 5000), range(1, 1000))
})

test('messages with the same timestamp are counted individually', async () => {
  const log = logOf(1000, (number) => (number <= 300 ? number : 5000))
  assert.deepEqual(await tailOf(log, 2), [999, 1000])
  assert.deepEqual(await tailOf(log, 700), range(301, 1000))
  assert.deepEqual(await tailOf(log, 701), range(300, 1000))
})

test('messages of both streams are counted, even if the reader wants only one', async () => {
  const log = logOf(1000)
  assert.deepEqual(await tailOf(log, 4, { ...both, stderr: false }), [997, 998, 1000])
  assert.deepEqual(await tailOf(log, 4, { ...both, stdout: false }), [999])
})

test('a tail longer than any log returns the whole log without a search', async (t) => {
  const log = logOf(3)
  const read = t.mock.method(log, 'read')
  assert.deepEqual(await tailOf(log, 100_000_001), [1, 2, 3])
  assert.equal(read.mock.callCount(), 1)
})

test('the tail of a burst needs no scan of the whole log', async (t) => {
  const log = logOf(20_000, (number) => 5000 + Math.floor(number / 50))
  const read = t.mock.method(log, 'read')
  assert.deepEqual(await tailOf(log, 2), [19_999, 20_000])
  assert.ok(read.mock.calls.every(({ arguments: [{ tail = Infinity }] }) => tail < 2000))
})

test('a reader that reconnects much later resumes at its position', async () => {
  const log = logOf(20_000)
  const read: ReadLog = (...args) => log.read(...args)
  const from = async (number: number, skip: number) => {
    const position = { sinceNs: BigInt(1000 + number) * 1_000_000n, skip }
    const counts: number[] = []
    for await (const messages of readFrom(read, both, position, signal)) counts.push(messages.length)
    return counts
  }
  assert.deepEqual(await from(19_990, 0), [11])
  assert.deepEqual(await from(19_990, 1), [10])
  assert.deepEqual(await from(100, 1), [19_900])
})
