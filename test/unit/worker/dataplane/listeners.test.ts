import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { ContainerListeners } from '../../../../src/worker/dataplane/ports/listeners.js'
import { listeningSockets } from '../../../../src/worker/dataplane/ports/listening-sockets.js'
import { SimulatedEnv } from '../../../lib/simulated-env.js'

const gatewayEndpoint = {
  device: 'skg1',
  sandbox: 'box',
  mac: '',
  addresses: ['242.0.0.2', 'fd73::2'],
  taskId: 'task',
  isolated: false,
  hostPorts: [],
}

function setUp() {
  const env = new SimulatedEnv()
  const seen = { listing: '', changes: 0 }
  const list = (sandbox: string) => listeningSockets(undefined, { run: async () => seen.listing }, sandbox)
  const listeners = new ContainerListeners(env, list, () => seen.changes++)
  const needsProxy = async (...sockets: readonly string[]) => {
    seen.listing = sockets.map((local) => `tcp LISTEN 0  511  ${local}  *:*\n`).join('')
    const [found] = await listeners.ipv4Only([{ gatewayEndpoint, ports: [{ protocol: 'tcp', port: 80 }] }])
    return found?.ports.length === 1
  }
  return { env, seen, listeners, needsProxy }
}

test('a port needs the proxy if only IPv4 clients can reach its socket', async () => {
  for (const sockets of [['0.0.0.0:80'], ['242.0.0.2:80'], ['0.0.0.0:80', '[::1]:80', '*:443']]) {
    assert.equal(await setUp().needsProxy(...sockets), true, sockets.join())
  }
  for (const sockets of [[], ['*:80'], ['0.0.0.0:80', '[::]:80'], ['127.0.0.1:80'], ['0.0.0.0:8080']]) {
    assert.equal(await setUp().needsProxy(...sockets), false, sockets.join())
  }
})

test('a container is checked again when it starts to listen, and after a pause', async () => {
  const { env, seen, listeners, needsProxy } = setUp()
  await needsProxy()
  assert.equal(await needsProxy('0.0.0.0:80'), false, 'not due yet')
  listeners.doubt('task')
  assert.equal(await needsProxy('0.0.0.0:80'), true)
  env.advance(30_000)
  await setImmediate()
  assert.equal(seen.changes, 0, 'a check that finds nothing new plans nothing')
  assert.equal(await needsProxy(), true, 'the server restarts')
  await needsProxy('*:80')
  env.advance(30_000)
  await setImmediate()
  assert.equal(seen.changes, 1)
  assert.equal(await needsProxy('*:80'), false)
})

test('UDP sockets are searched only in containers that have a published UDP port', async () => {
  const searches: boolean[] = []
  const list = async (_: string, withUdp: boolean) => {
    searches.push(withUdp)
    return withUdp ? [{ port: 'udp/53', address: '0.0.0.0' }] : []
  }
  const listeners = new ContainerListeners(new SimulatedEnv(), list, () => undefined)
  await listeners.ipv4Only([{ gatewayEndpoint, ports: [{ protocol: 'tcp', port: 53 }] }])
  const udp = [{ gatewayEndpoint, ports: [{ protocol: 'udp', port: 53 }] }] as const
  assert.deepEqual(await listeners.ipv4Only(udp), udp)
  assert.deepEqual(searches, [false, true])
})
