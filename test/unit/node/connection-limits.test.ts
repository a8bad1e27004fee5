import assert from 'node:assert/strict'
import { once } from 'node:events'
import { Socket } from 'node:net'
import { test } from 'node:test'
import { ConnectionCounter, connectionLimits } from '../../../src/node/cluster-port/connection-limits.js'
import { realEnv } from '../../lib/real-env.js'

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
