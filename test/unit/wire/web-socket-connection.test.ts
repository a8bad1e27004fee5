import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { webSocketConnection, type Connection } from '../../../src/wire/index.js'
import { webSocketPair } from '../../lib/fakes/web-socket-pair.js'

async function pair(context: TestContext) {
  const { near, far } = await webSocketPair(context)
  return { near: webSocketConnection(near), far: webSocketConnection(far), nearSocket: near }
}

function closed(connection: Connection): Promise<{ code: number; reason: string }> {
  return new Promise((resolve) => connection.onClose((code, reason) => resolve({ code, reason })))
}

function received(connection: Connection, count: number): Promise<(string | Buffer)[]> {
  return new Promise((resolve) => {
    const all: (string | Buffer)[] = []
    connection.onMessage((data) => {
      if (all.push(data) === count) resolve(all)
    })
  })
}

test('text and binary messages arrive unchanged, even if they come before a listener is set', async (context) => {
  const { near, far } = await pair(context)
  far.send('early')
  far.send(Buffer.from([1, 2, 255]))
  const response = received(far, 1)
  near.send('ping')
  assert.deepEqual(await response, ['ping'])
  assert.deepEqual(await received(near, 2), ['early', Buffer.from([1, 2, 255])])
})

test('the other side learns why a connection was closed', async (context) => {
  const { near, far } = await pair(context)
  const end = closed(far)
  near.close(4410, 'x'.repeat(300))
  near.close(4410, 'again')
  assert.deepEqual(await end, { code: 4410, reason: 'x'.repeat(123) })
  near.send('too late')
  assert.equal((await closed(near)).code, 4410)
  assert.equal((await closed(near)).code, 4410, 'a later listener is called too')
})

test('a broken connection closes', async (context) => {
  const { far, nearSocket } = await pair(context)
  const end = closed(far)
  nearSocket.terminate()
  assert.equal((await end).code, 1006)
})
