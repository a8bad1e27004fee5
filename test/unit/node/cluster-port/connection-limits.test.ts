import assert from 'node:assert/strict'
import { once } from 'node:events'
import { Socket } from 'node:net'
import { test } from 'node:test'
import {
  anonymousCounter,
  ConnectionCounter,
  connectionLimits,
} from '../../../../src/node/cluster-port/connection-limits.js'
import { realEnv } from '../../../lib/cluster/real-env.js'

test('repeated connections from one address and port do not leak anonymous connection slots', async () => {
  const counter = new ConnectionCounter({ all: 100, anonymous: 2, perNode: 1 })
  const arrive = () => {
    const socket = new Socket()
    counter.arrived(socket)
    return socket
  }
  for (let round = 0; round < 3; round++) {
    const twins = [arrive(), arrive()]
    await Promise.all(twins.map((socket) => once(socket.destroy(), 'close')))
  }
  assert.equal(arrive().destroyed, false)
})

test('the limits follow the number of files that the process may open', () => {
  const limits = (text: string | undefined) => connectionLimits({ ...realEnv.files, read: () => text })
  assert.deepEqual(limits('Max x 1\nMax open files   1024  4096'), { all: 768, anonymous: 128, perNode: 256 })
  assert.equal(limits('Max open files unlimited').anonymous, 8192)
  assert.equal(limits(undefined).all, 7680)
})

test('a closed connection makes room for the next one of its node, and managers have no limit', async () => {
  const counter = new ConnectionCounter({ all: 100, anonymous: 2, perNode: 2 })
  const prove = (socket: Socket, role: 'worker' | 'manager') =>
    counter.proven(socket, { nodeId: role, role, clusterId: 'c' })
  for (let round = 0; round < 2; round++) {
    const sockets = [new Socket(), new Socket(), new Socket()]
    assert.deepEqual(
      sockets.map((socket) => prove(socket, 'worker')),
      [true, true, false],
    )
    assert.ok(sockets.every((socket) => prove(socket, 'manager')))
    await Promise.all(sockets.map((socket) => once(socket.destroy(), 'close')))
  }
})

function arrive(counter: ConnectionCounter, remoteAddress: string, remotePort: number): Socket {
  const socket = Object.defineProperties(new Socket(), {
    remoteAddress: { value: remoteAddress },
    remotePort: { value: remotePort },
  })
  counter.arrived(socket)
  return socket
}

test('a small port holds a quarter of the anonymous connections, and at most 256', () => {
  for (const [files, limit] of [
    [72, 3],
    [1_000_000, 256],
  ] as const) {
    const counter = anonymousCounter({ ...realEnv.files, read: () => `Max open files ${files}` })
    const sockets = Array.from({ length: limit + 1 }, (_, port) => arrive(counter, 'a', port))
    assert.deepEqual(
      sockets.flatMap(({ destroyed }, port) => (destroyed ? port : [])),
      [0],
    )
  }
})

test('a connection is anonymous until it is admitted, or replaced by one from the same port', async () => {
  const counter = new ConnectionCounter({ all: 100, anonymous: 2, perNode: 1 })
  const replaced = arrive(counter, 'a', 1)
  const [twin, admitted] = [arrive(counter, 'a', 1), arrive(counter, 'a', 2)]
  await once(replaced, 'close')
  counter.admitted(admitted)
  counter.admitted(admitted)
  assert.deepEqual([counter.isAnonymous(twin), counter.isAnonymous(admitted)], [true, false])
  const second = arrive(counter, 'b', 1)
  assert.equal(twin.destroyed, false)
  const third = arrive(counter, 'c', 1)
  const closed = () => [twin, second, third, admitted].map(({ destroyed }) => destroyed)
  assert.deepEqual(closed(), [true, false, false, false])
  counter.closeAnonymous()
  assert.deepEqual(closed(), [true, true, true, false])
})

test("the end of one connection frees only one of its node's slots", async () => {
  const counter = new ConnectionCounter({ all: 100, anonymous: 2, perNode: 2 })
  const prove = (socket = new Socket()) =>
    counter.proven(socket, { nodeId: 'n', role: 'worker', clusterId: 'c' })
  const first = new Socket()
  assert.deepEqual([prove(first), prove()], [true, true])
  await once(first.destroy(), 'close')
  assert.deepEqual([prove(), prove()], [true, false])
})
