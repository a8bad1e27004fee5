import assert from 'node:assert/strict'
import { once } from 'node:events'
import { Socket } from 'node:net'
import { test } from 'node:test'
import { ConnectionCounter } from '../../../src/node/cluster-port/connection-limits.js'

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
