import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createServer, type AddressInfo, type Socket } from 'node:net'
import { test } from 'node:test'
import { createPeerUidLookup } from '../../src/worker/dataplane/netlink/peer-uid.js'
import { needs } from '../lib/needs.js'

const uid = 4711

for (const [listenAt, connectTo] of [
  ['127.0.0.1', '127.0.0.1'],
  ['127.0.0.9', '127.0.0.9'],
  ['::1', '::1'],
  ['::', '127.0.0.1'],
  ['127.0.0.1', '::ffff:127.0.0.1'],
] as const) {
  test(`a server at ${listenAt} knows the user of ${connectTo}`, { skip: needs('netns') }, async (t) => {
    const server = createServer({ allowHalfOpen: true }).listen(0, listenAt)
    t.after(() => server.close())
    await once(server, 'listening')
    const peerUid = createPeerUidLookup(server) ?? assert.fail('this kernel cannot tell')
    const { port } = server.address() as AddressInfo
    const client = spawn('bash', ['-c', `exec 3<>/dev/tcp/${connectTo}/${port}; read`], { uid, cwd: '/' })
    const [socket] = (await once(server, 'connection')) as [Socket]
    t.after(() => socket.destroy())
    assert.equal(peerUid(socket)?.uid, uid)

    // A client can send a request and exit before the server asks. It must not pass for root.
    client.stdin.end()
    await once(client, 'exit')
    assert.equal(peerUid(socket), undefined)
  })
}
