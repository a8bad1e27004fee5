import assert from 'node:assert/strict'
import { createServer } from 'node:http'
import { Agent } from 'node:https'
import type { AddressInfo } from 'node:net'
import { test } from 'node:test'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { clientTlsOptions } from '../../../src/ca/index.js'
import { callNode } from '../../../src/node/cluster-port/cluster-calls.js'
import { ClusterServer } from '../../../src/node/cluster-port/cluster-server.js'
import { eventually } from '../../lib/eventually.js'
import { aManager, newNode, newRoot } from '../ca/helpers.js'
import { realEnv as env } from '../../lib/real-env.js'

/** A busy machine must not cause a timeout. */
const timeoutMs = 60_000

setFlagsFromString('--expose-gc')
const collectGarbage = runInNewContext('gc') as () => void

test('a keep-alive connection does not retain the bodies that it sent', async (t) => {
  const manager = newNode(env, newRoot(env), aManager)
  const server = new ClusterServer(env, aManager.clusterId, manager, {
    sockets: new Map(),
    calls: new Map([['write', () => Promise.resolve()]]),
    roleOf: ({ role }) => role,
  })
  const agent = new Agent({ keepAlive: true })
  t.after(async () => {
    agent.destroy()
    await server.close()
  })
  const address = await server.listen({ host: '127.0.0.1', port: 0 })
  const write = () =>
    callNode(env, address, 'write', 'x'.repeat(300_000), { tls: clientTlsOptions(manager), agent, timeoutMs })
  const heldBytes = () => {
    collectGarbage()
    return process.memoryUsage().arrayBuffers
  }
  await write()
  await eventually('the agent to keep the connection', () => Object.keys(agent.freeSockets).length === 1)
  const before = heldBytes()
  for (let call = 0; call < 50; call++) await write()
  // Sockets release sent buffers a few event-loop turns later.
  await eventually('the memory of 50 writes of 300,000 bytes', () => heldBytes() - before < 3_000_000)
})

test("a port without TLS is reported with Go's error text", async (t) => {
  const server = createServer().listen(0, '127.0.0.1')
  t.after(() => server.close())
  await new Promise((resolve) => server.once('listening', resolve))
  const { port } = server.address() as AddressInfo
  await assert.rejects(callNode(env, { host: '127.0.0.1', port }, 'root-ca', {}, { tls: {}, timeoutMs }), {
    code: 'Unavailable',
    message: /handshake failed: tls: first record does not look like a TLS handshake"$/,
  })
})
