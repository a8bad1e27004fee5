import assert from 'node:assert/strict'
import { PassThrough, Readable } from 'node:stream'
import { test } from 'node:test'
import { LogPrinter } from '../../../src/cli/run/log-printer.js'
import { noticeStream } from '../../../src/model/logs/logs.js'
import { settle, SimulatedEnv } from '../../lib/fakes/simulated-env.js'

function frame(stream: number, text: string): Buffer {
  return Buffer.concat([Buffer.from([stream, 0, 0, 0, 0, 0, 0, text.length]), Buffer.from(text)])
}

/** Returns stdout and stderr after a log was followed and then read as a whole. */
async function printed(
  type: string,
  followed: readonly Buffer[],
  whole: readonly Buffer[],
  stdout = new PassThrough(),
) {
  const headers = { 'content-type': `application/vnd.docker.${type}-stream` }
  const open = (_method: string, path: string) =>
    Promise.resolve({ status: 200, headers, body: Readable.from(path.endsWith('true') ? followed : whole) })
  const stderr = new PassThrough()
  await new LogPrinter(new SimulatedEnv(), { open }, 't1', stdout, stderr).finish()
  return [stdout, stderr].map((stream) => String(stream.read() ?? ''))
}

test('the end of a log is printed, and nothing twice', async () => {
  const whole = [frame(2, 'x'), frame(1, 'a'), frame(1, 'b'), frame(2, 'y')]
  assert.deepEqual(await printed('multiplexed', [frame(1, 'a'), frame(2, 'x')], whole), ['ab', 'xy'])
  assert.deepEqual(await printed('raw', [Buffer.from('ab')], [Buffer.from('a'), Buffer.from('bc')]), [
    'abc',
    '',
  ])
})

test('an incomplete log is reported', async () => {
  assert.deepEqual(await printed('multiplexed', [], [frame(1, 'a'), frame(3, 'node is down\n')]), [
    'a',
    '! the log of task t1 may be incomplete: node is down\n',
  ])
})

test('a closed stdout does not end the log on stderr', async () => {
  const closed = new PassThrough({ transform: (_data, _encoding, done) => done(new Error('write EPIPE')) })
  closed.on('error', () => undefined)
  assert.deepEqual(await printed('multiplexed', [], [frame(1, 'a'), frame(2, 'x')], closed), ['', 'x'])
})

test('the notice of an absent node does not hide the end of the log', async () => {
  const notice = 'skep: node a cannot be reached; logs of its tasks follow when it is back\n'
  assert.deepEqual(await printed('multiplexed', [frame(noticeStream, notice)], [frame(2, 'x')]), [
    '',
    `${notice}x`,
  ])
  // A container that prints the same words has written output, which is printed once.
  assert.deepEqual(await printed('multiplexed', [frame(2, notice)], [frame(2, notice)]), ['', notice])
})

test('the log is followed again after the manager has restarted', async () => {
  const env = new SimulatedEnv()
  const headers = { 'content-type': 'application/vnd.docker.multiplexed-stream' }
  // The first stream ends, and the second request is refused.
  const streams = [[frame(1, 'a')], undefined, [frame(1, 'a'), frame(1, 'b')]]
  const open = () => {
    const frames = streams.shift()
    if (frames === undefined) return Promise.reject(new Error('connection refused'))
    return Promise.resolve({ status: 200, headers, body: Readable.from(frames) })
  }
  const stdout = new PassThrough()
  const printer = new LogPrinter(env, { open }, 't1', stdout, new PassThrough())
  for (let second = 0; second < 3; second++) {
    await settle()
    await env.advanceAsync(1000)
  }
  await settle()
  assert.equal(String(stdout.read()), 'ab')
  await printer.finish()
})
