import assert from 'node:assert/strict'
import { constants } from 'node:os'
import { test, type TestContext } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { ProgramError } from '../../../../src/worker/dataplane/apply/programs.js'
import { loadLibc, SystemCallError, type Libc } from '../../../../src/worker/dataplane/netlink/libc.js'
import type { NetlinkRequest } from '../../../../src/worker/dataplane/netlink/messages.js'
import { NetlinkSocket } from '../../../../src/worker/dataplane/netlink/socket.js'
import { ContainerListeners } from '../../../../src/worker/dataplane/ports/listeners.js'
import { listeningSockets } from '../../../../src/worker/dataplane/ports/listening-sockets.js'
import { SimulatedEnv } from '../../../lib/simulated-env.js'
import { ScriptedPrograms } from './scripted-programs.js'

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
  for (const sockets of [
    ['0.0.0.0:80'],
    ['[::ffff:242.0.0.2]:80'],
    ['242.0.0.2:80'],
    ['0.0.0.0:80', '[::1]:80', '*:443'],
  ]) {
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

const candidate = (device: string) => ({
  gatewayEndpoint: { ...gatewayEndpoint, device, sandbox: device, taskId: device },
  ports: [],
})

test('the pause between checks grows with the age of a container, from 0.5 s to 30 s', async () => {
  const env = new SimulatedEnv()
  env.advance(1000)
  const checks: number[] = []
  const list = async () => {
    checks.push(env.monotonicMs())
    return []
  }
  const listeners = new ContainerListeners(env, list, () => undefined)
  await listeners.ipv4Only([candidate('a')])
  await env.advanceAsync(200_000)
  const pauses = checks.slice(1).map((ms, at) => ms - (checks[at] ?? 0))
  assert.deepEqual([...pauses.slice(0, 3), pauses.at(-1)], [500, 750, 1125, 30_000])
  listeners.close()
  assert.deepEqual([env.nextDueMs(), listeners.doubt('a')], [undefined, false])
})

test('only new and doubted containers are checked at once, and those that are gone never again', async () => {
  const env = new SimulatedEnv()
  const checked: string[] = []
  const list = async (sandbox: string) => {
    checked.push(sandbox)
    return []
  }
  const listeners = new ContainerListeners(env, list, () => undefined)
  const check = async (devices: string) => {
    await listeners.ipv4Only(devices.split('').map(candidate))
    return checked.splice(0).join('')
  }
  assert.equal(await check('abcdefghi'), 'abcdefghi')
  await env.advanceAsync(200_000)
  checked.length = 0
  assert.deepEqual(
    [listeners.doubt('b'), listeners.doubt('unknown'), await check('abz')],
    [true, false, 'bz'],
  )
  assert.equal(env.nextDueMs(), 200_500)
  assert.deepEqual([await check(''), env.nextDueMs()], ['', undefined])
})

test('a failure of ss changes nothing, and any other error is thrown', async () => {
  const env = new SimulatedEnv()
  let error: Error = new ProgramError('ss', '', 1, 'no such namespace')
  const listeners = new ContainerListeners(
    env,
    () => Promise.reject(error),
    () => changes++,
  )
  let changes = 0
  await listeners.ipv4Only([candidate('a')])
  await env.advanceAsync(500)
  error = new TypeError('a bug')
  await env.advanceAsync(5000)
  await assert.rejects(listeners.ipv4Only([candidate('b')]), /a bug/)
  assert.equal(changes, 0)
})

/** Makes the kernel report these sockets, as `struct inet_diag_msg`, by the first 8 bytes of the request. */
function kernelLists(t: TestContext, sockets: Readonly<Record<string, readonly string[]>>) {
  t.mock.method(NetlinkSocket.prototype, 'request', ({ payload }: NetlinkRequest) =>
    (sockets[payload.toString('hex', 0, 8)] ?? []).map((address) => ({
      payload: Buffer.from(`0000000000500000${address}`, 'hex'),
    })),
  )
}

test("with koffi, the kernel lists a container's sockets in the notation of ss", async (t) => {
  kernelLists(t, {
    '0206000000040000': ['0a000001'.padEnd(32, '0')],
    '0a06000000040000': ['1'.padStart(32, '0'), 'ffff7f000001'.padStart(32, '0')],
    '0211000080000000': ['0'.repeat(32)],
  })
  const close = t.mock.method(NetlinkSocket.prototype, 'close')
  const libc: Libc = { ...(await loadLibc()), inNamespace: (_, work) => work() }
  const tcp = ['10.0.0.1', '[::1]', '[::ffff:127.0.0.1]'].map((address) => ({ port: 'tcp/80', address }))
  const programs = new ScriptedPrograms()
  assert.deepEqual(await listeningSockets(libc, programs, 'ns', false), tcp)
  assert.deepEqual(await listeningSockets(libc, programs, 'ns'), [
    ...tcp,
    { port: 'udp/80', address: '0.0.0.0' },
  ])
  assert.equal(close.mock.callCount(), 2)
})

test('a missing namespace has no sockets, and ss takes over if the kernel refuses the request', async () => {
  const libc = await loadLibc()
  const programs = new ScriptedPrograms({ ss: 'tcp LISTEN 0 1 *:80 *' })
  const openError = (code: string) => Object.assign(new Error(code), { code, syscall: 'open' })
  const failingWith = (error: Error) =>
    listeningSockets({ ...libc, inNamespace: () => assert.fail(error) }, programs, 'ns')
  assert.deepEqual(await failingWith(openError('ENOENT')), [])
  assert.deepEqual(await failingWith(new SystemCallError('netlink', constants.errno.ENOENT)), [
    { port: 'tcp/80', address: '*' },
  ])
  await assert.rejects(failingWith(openError('EACCES')), /EACCES/)
})
