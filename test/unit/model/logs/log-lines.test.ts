import assert from 'node:assert/strict'
import { test } from 'node:test'
import { sleep } from '../../../../src/env/env.js'
import { wholeLines } from '../../../../src/model/logs/log-lines.js'
import type { LogBatch, LogSource } from '../../../../src/model/logs/logs.js'
import { SimulatedEnv } from '../../../lib/fakes/simulated-env.js'

function part(text: string | Buffer, source: Partial<LogSource> = {}): LogBatch {
  const whole = { nodeId: 'n', serviceId: 's', taskId: 'a', stream: 'stdout', attrs: {}, ...source } as const
  return { messages: [{ source: whole, timestampNs: 0n, data: Buffer.from(text) }] }
}

async function* logOf(...batches: readonly (LogBatch | Error)[]): AsyncGenerator<LogBatch> {
  for (const batch of batches) {
    if (batch instanceof Error) throw batch
    yield batch
  }
}

async function read(batches: AsyncIterable<LogBatch>, lines: string[] = []): Promise<readonly string[]> {
  for await (const { messages } of batches) lines.push(...messages.map(({ data }) => data.toString()))
  return lines
}

test('parts are joined for each task and stream, also within a character', async () => {
  const euro = Buffer.from('€\n')
  const log = logOf(
    part(euro.subarray(0, 1)),
    part('other ', { taskId: 'b' }),
    part('error\n', { stream: 'stderr' }),
    part(euro.subarray(1)),
    part('task', { taskId: 'b' }),
  )
  assert.deepEqual(await read(wholeLines(log)), ['error\n', '€\n', 'other task\n'])
})

test('a log that breaks off still shows its last part', async () => {
  const lines: string[] = []
  await assert.rejects(read(wholeLines(logOf(part('last'), new Error('lost'))), lines), /lost/)
  assert.deepEqual(lines, ['last\n'])
})

test('an endless line comes in pieces', async () => {
  const megabyte = part('x'.repeat(2 ** 20))
  const lines = await read(wholeLines(logOf(...Array<LogBatch>(10).fill(megabyte))))
  assert.deepEqual(
    lines.map(({ length }) => length >> 20),
    [8, 2],
  )
})

for (const [others, intervalMs] of [
  ['silent', 60_000],
  ['busy', 100],
] as const)
  test(`a followed line ends when its task pauses, while the others are ${others}`, async () => {
    const env = new SimulatedEnv()
    async function* log(): AsyncGenerator<LogBatch> {
      yield part('last ')
      await sleep(env, 500)
      yield part('words')
      for (;;) {
        await sleep(env, intervalMs)
        yield part('tick\n', { taskId: 'b' })
      }
    }
    const lines: string[] = []
    void read(wholeLines(log(), env), lines)
    await env.advanceAsync(2000)
    assert.deepEqual(
      lines.filter((line) => line !== 'tick\n'),
      ['last words\n'],
    )
  })
