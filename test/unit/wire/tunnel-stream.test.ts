import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import type { Duplex } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import { test, type TestContext } from 'node:test'
import { tunnelStream } from '../../../src/wire/index.js'
import { eventually } from '../../lib/eventually.js'
import { webSocketPair } from '../../lib/web-socket-pair.js'

async function streams(context: TestContext): Promise<{ near: Duplex; far: Duplex; cut: () => void }> {
  const sockets = await webSocketPair(context)
  const near = tunnelStream(sockets.near)
  const far = tunnelStream(sockets.far)
  // Ignore the errors that occur when the test's cleanup destroys the streams.
  for (const stream of [near, far]) stream.on('error', () => undefined)
  return { near, far, cut: () => sockets.near.terminate() }
}

/** Reads until the other side ends. Avoids an async iterator, which would also end this side. */
async function heard(stream: Duplex): Promise<string> {
  let all = ''
  stream.setEncoding('utf8').on('data', (data: string) => (all += data))
  await once(stream, 'end')
  return all
}

test('each direction ends separately', async (context) => {
  const { near, far } = await streams(context)
  near.end('a question')
  assert.equal(await heard(far), 'a question')
  assert.equal(near.readableEnded, false)
  const closed = Promise.all([once(near, 'close'), once(far, 'close')])
  far.end('a response')
  assert.equal(await heard(near), 'a response')
  await closed
})

test('bytes arrive as they were written', async (context) => {
  const { near, far } = await streams(context)
  const bytes = randomBytes(3_000_000)
  near.end(bytes)
  assert.ok((await buffer(far)).equals(bytes))
})

test('a writer waits for a slow reader', async (context) => {
  const { near, far } = await streams(context)
  const chunk = Buffer.alloc(64 * 1024)
  let written = 0
  const write = () => {
    while (written < 2000) {
      written++
      if (!near.write(chunk)) break
    }
  }
  near.on('drain', write)
  write()
  let before = -1
  // The writer stalls once the kernel's buffers are full, far below 125 MB.
  await eventually('the writer to stand still', async () => {
    const isStill = written === before
    before = written
    await new Promise((resolve) => setImmediate(resolve))
    return isStill && near.writableNeedDrain
  })
  assert.ok(written < 1000, `${written} chunks`)
  let received = 0
  far.on('data', (data: Buffer) => (received += data.length))
  await eventually('all data to arrive', () => received === 2000 * chunk.length)
})

test('a connection that breaks is an error at both ends', async (context) => {
  const { near, far, cut } = await streams(context)
  const ends = [near, far].map((stream) => once(stream, 'error') as Promise<[Error]>)
  cut()
  for (const [error] of await Promise.all(ends)) assert.match(error.message, /was interrupted/)
})

test('when one end is destroyed, the other one closes', async (context) => {
  const { near, far } = await streams(context)
  const end = once(far, 'error')
  near.destroy()
  await end
  assert.ok(far.destroyed)
})
