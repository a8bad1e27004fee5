import assert from 'node:assert/strict'
import childProcess, { ChildProcess } from 'node:child_process'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import fs, { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { connect, createServer, Server, Socket, type ListenOptions } from 'node:net'
import { tmpdir, type NetworkInterfaceInfo } from 'node:os'
import { join } from 'node:path'
import { PassThrough } from 'node:stream'
import { text } from 'node:stream/consumers'
import { test, type TestContext } from 'node:test'
import type { HostPortClaim } from '../../../../src/worker/dataplane/plan/published.js'
import { PortHolder } from '../../../../src/worker/dataplane/ports/holder.js'
import { Ipv6Proxy } from '../../../../src/worker/dataplane/ports/ipv6-proxy.js'
import { SimulatedEnv } from '../../../lib/simulated-env.js'
import { shareBuiltinMocks } from './builtin-mocks.js'

const info = (address: string): NetworkInterfaceInfo => ({
  address,
  netmask: '',
  mac: '',
  internal: false,
  cidr: null,
  family: 'IPv4',
})

/** Lets TCP servers listen without the kernel. Binding one of the `taken` addresses fails with its error code. */
function aHolder(t: TestContext, ...addresses: string[]) {
  const env = new SimulatedEnv()
  const taken = new Map<string, string>()
  const bound = new Map<Server, string>()
  t.mock.method(
    Server.prototype,
    'listen',
    function (this: Server, { host = '', port, ipv6Only }: ListenOptions) {
      const code = taken.get(host)
      if (code === undefined) bound.set(this, `${host} ${port}${ipv6Only ? ' only' : ''}`)
      const error = Object.assign(new Error(`listen ${code}`), { code })
      process.nextTick(() => this.emit(code === undefined ? 'listening' : 'error', error))
    },
  )
  let lastPort = 1000
  t.mock.method(Server.prototype, 'address', () => ({ port: ++lastPort }))
  const close = t.mock.method(Server.prototype, 'close', function (this: Server) {
    bound.delete(this)
  })
  const holder = new PortHolder({ env, interfaces: () => ({ down: undefined, eth0: addresses.map(info) }) })
  const hold = async (...claims: HostPortClaim[]) => Object.fromEntries(await holder.hold(claims))
  return {
    env,
    taken,
    addresses,
    holder,
    hold,
    bound: () => [...bound.values()],
    restoreClose: () => close.mock.restore(),
  }
}

const http: HostPortClaim = { protocol: 'tcp', port: 80, at: [] }

for (const [wildcard, addresses] of [
  ['0.0.0.0', ['10.0.0.1']],
  ['::', ['10.0.0.1', '::1']],
] as const) {
  test(`one socket on ${wildcard} reserves a port on all addresses, until it is released`, async (t) => {
    const { holder, hold, bound } = aHolder(t, ...addresses)
    for (let round = 0; round < 2; round++) assert.deepEqual(await hold(http), { 'tcp/80': 'all' })
    assert.deepEqual([bound(), holder.warnings, holder.problem(http)], [[`${wildcard} 80`], [], undefined])
    await hold({ ...http, port: 81 })
    assert.deepEqual([bound(), holder.problem(http)], [[`${wildcard} 81`], undefined])
    holder.close()
    assert.deepEqual(bound(), [])
  })
}

test('a port that another program has on one address is reserved on the others, and retried', async (t) => {
  const { taken, addresses, holder, hold, bound } = aHolder(t, '10.0.0.1', '10.0.0.2', '::1')
  for (const address of ['::', '10.0.0.2']) taken.set(address, 'EADDRINUSE')
  assert.deepEqual(await hold(http), { 'tcp/80': ['10.0.0.1', '::1'] })
  assert.deepEqual(holder.warnings, ['Port 80/tcp is not published at 10.0.0.2: another program has it.'])
  assert.equal(holder.problem(http), undefined)
  taken.clear()
  addresses.shift()
  assert.deepEqual(await hold(http), { 'tcp/80': ['::1', '10.0.0.2'] })
  assert.deepEqual([bound(), holder.warnings], [['::1 80', '10.0.0.2 80'], []])
})

test('a port that cannot be reserved anywhere is reported until it can', async (t) => {
  const { taken, holder, hold } = aHolder(t, '10.0.0.1')
  for (const address of ['0.0.0.0', '10.0.0.1']) taken.set(address, 'EACCES')
  assert.deepEqual(await hold(http), {})
  assert.deepEqual(
    [holder.problem(http), holder.warnings],
    ['listen EACCES', ['Port 80/tcp is not published on this node: listen EACCES.']],
  )
  taken.clear()
  assert.deepEqual([await hold(http), holder.warnings], [{ 'tcp/80': 'all' }, []])
})

test("a claim binds only its own addresses, and a container's address need not be listed", async (t) => {
  const { addresses, hold, bound } = aHolder(t, '10.0.0.1', '192.168.0.1')
  const container = { host: '242.0.0.2', port: 80 }
  const claims = [
    { ...http, at: ['10.0.0.0/8'] },
    { ...http, at: ['::'], container },
  ]
  await hold(...claims)
  assert.deepEqual(bound(), ['10.0.0.1 80', ':: 80 only'])
  addresses.push('10.0.0.2')
  assert.deepEqual(await hold(...claims), {
    'tcp/80 10.0.0.0/8': ['10.0.0.1', '10.0.0.2'],
    'tcp/80 ::': ['::'],
  })
})

test('a port that moves to another container is awaited for a second, but only right after its release', async (t) => {
  const { env, taken, holder, hold } = aHolder(t)
  const claimOf = (host: string) => ({ ...http, at: ['10.0.0.1'], container: { host, port: 80 } })
  await hold(claimOf('242.0.0.2'))
  taken.set('10.0.0.1', 'EADDRINUSE')
  const moved = hold(claimOf('242.0.0.3'))
  await env.advanceAsync(990)
  assert.deepEqual(holder.warnings, [])
  await env.advanceAsync(10)
  assert.deepEqual([await moved, await hold(claimOf('242.0.0.4'))], [{}, {}])
})

test('an SCTP port needs no socket, but a kernel that tracks its connections', async (t) => {
  const { holder, hold, bound } = aHolder(t, '10.0.0.1')
  const exists = t.mock.method(fs, 'existsSync', () => true)
  shareBuiltinMocks(t)
  const sctp = { ...http, protocol: 'sctp' } as const
  assert.deepEqual(await hold(sctp, { ...sctp, at: ['eth0'] }), {
    'sctp/80': 'all',
    'sctp/80 eth0': ['10.0.0.1'],
  })
  exists.mock.mockImplementation(() => false)
  assert.deepEqual([await hold(sctp), bound()], [{}, []])
  assert.equal(holder.problem(sctp), 'the kernel cannot translate SCTP connections')
})

test('a UDP port is reserved with a UDP socket', async (t) => {
  const other = createSocket('udp4').bind(0, '127.0.0.1')
  await once(other, 'listening')
  const { holder, hold } = aHolder(t)
  t.after(() => [other.close(), holder.close()])
  const { port } = other.address()
  const held = await hold({ protocol: 'udp', port, at: ['127.0.0.1', '127.0.0.77'] })
  assert.deepEqual(Object.values(held), [['127.0.0.77']])
})

/** A controller whose proxy process is a server in this process, which responds with the next of `responses`. */
function aProxy(t: TestContext) {
  const folder = mkdtempSync(join(tmpdir(), 'skep-proxy-'))
  const [requests, responses]: [string[], string[]] = [[], []]
  const control = createServer({ allowHalfOpen: true }, (socket) => {
    let request = ''
    socket.on('error', () => undefined)
    socket.on('data', (data) => (request += data.toString()))
    socket.on('end', () => {
      // `isIntact` connects without a request.
      if (request !== '') requests.push(request)
      socket.end(request === '' ? '' : (responses.shift() ?? ''))
    })
  })
  const spawn = t.mock.method(
    childProcess,
    'spawn',
    (_: string, args: readonly string[], { cwd }: { cwd: string }) => {
      const child = Object.assign(new ChildProcess(), {
        stdout: new PassThrough(),
        stderr: new PassThrough(),
      })
      control.listen(join(cwd, args.at(-1) ?? ''), () => child.stdout.write('ready'))
      return child
    },
  )
  shareBuiltinMocks(t)
  // A slow machine must not cause a timeout.
  const timeout = t.mock.method(Socket.prototype, 'setTimeout', () => undefined)
  t.after(() => {
    control.close()
    rmSync(folder, { recursive: true })
  })
  const open = () => new Ipv6Proxy(new SimulatedEnv(), folder)
  return { folder, control, timeout, requests, responses, starts: () => spawn.mock.callCount(), open }
}

const gatewayEndpoint = {
  device: '',
  sandbox: '',
  mac: '',
  addresses: ['242.0.0.2', 'fd73::2'],
  taskId: '',
  isolated: false,
  hostPorts: [],
}
const candidates = [
  {
    gatewayEndpoint,
    ports: [
      { protocol: 'tcp', port: 80 },
      { protocol: 'udp', port: 53 },
    ],
  },
] as const

test('the IPv6 proxy starts with its first port, and ends with its last', async (t) => {
  const { requests, responses, starts, open } = aProxy(t)
  const proxy = open()
  assert.deepEqual([await proxy.isIntact(), await proxy.update([]), starts()], [true, [], 0])
  responses.push('1080 1053', '1080 2053')
  const first = await proxy.update(candidates)
  assert.deepEqual(first, [
    { protocol: 'tcp', port: 80, address: 'fd73::2', proxyPort: 1080 },
    { protocol: 'udp', port: 53, address: 'fd73::2', proxyPort: 1053 },
  ])
  const second = await proxy.update(candidates)
  assert.deepEqual([second[0] === first[0], second[1]?.proxyPort, await proxy.isIntact()], [true, 2053, true])
  for (let round = 0; round < 2; round++) assert.deepEqual(await proxy.update([]), [])
  const request = 'tcp/242.0.0.2/80 udp/242.0.0.2/53\n'
  assert.deepEqual([requests.splice(0), starts(), proxy.problem], [[request, request, '\n'], 1, undefined])
  await open().update([])
  assert.deepEqual(requests, ['\n'], "a new skepd ends the last one's proxy")
})

test('an IPv6 proxy that fails keeps its last ports, and one that has died is started again', async (t) => {
  const { folder, control, timeout, responses, starts, open } = aProxy(t)
  const proxy = open()
  responses.push('1 2')
  const before = await proxy.update(candidates)
  for (const response of ['1', '1 x2', '1 2x', '']) {
    responses.push(response)
    assert.deepEqual([await proxy.update(candidates), await proxy.isIntact()], [before, false])
    assert.equal(proxy.problem, `cannot set up the IPv6 proxy: ${response || 'it closed the connection'}`)
  }
  control.once('connection', () => timeout.mock.calls.at(-1)?.arguments[1]?.())
  await proxy.update(candidates)
  assert.deepEqual([proxy.problem, starts()], ['cannot set up the IPv6 proxy: it does not respond', 1])
  await once(control.close(), 'close')
  writeFileSync(join(folder, 'ipv6-proxy.sock'), '')
  responses.push('3 4')
  assert.deepEqual(
    [(await proxy.update(candidates)).map(({ proxyPort }) => proxyPort), starts()],
    [[3, 4], 2],
  )
  assert.deepEqual([proxy.problem, await proxy.isIntact()], [undefined, true])
  await once(control.close(), 'close')
  assert.equal(await proxy.isIntact(), false)
})

test("the proxy's program keeps each target's port, refuses invalid requests, and ends after an empty one", async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'skep-proxy-'))
  const path = join(folder, 'control')
  const [cwd, { title }] = [process.cwd(), process]
  process.chdir(folder)
  t.after(() => {
    process.chdir(cwd)
    process.title = title
    rmSync(folder, { recursive: true, force: true })
  })
  const timer = t.mock.method(globalThis, 'setTimeout', () => undefined)
  const exit = t.mock.method(process, 'exit', () => undefined)
  // The program runs in this process, which must keep its user, and which lacks the gateway's address.
  const changes = (['umask', 'setgroups', 'setgid', 'setuid'] as const).map((name) =>
    t.mock.method(process as Required<typeof process>, name, () => 0),
  )
  // Keeps the program's greeting out of the test's report.
  const write = process.stdout.write.bind(process.stdout)
  t.mock.method(process.stdout, 'write', (chunk: string | Buffer) => chunk === 'ready\n' || write(chunk))
  process.argv[2] = path
  await import('../../../../src/worker/dataplane/ports/ipv6-proxy-main.js')
  assert.deepEqual(
    changes.map(({ mock }) => mock.calls[0]?.arguments),
    [[0o177], [[]], [65_521], [65_521]],
  )
  const { bound, restoreClose } = aHolder(t)

  const ask = (request: string) => text(connect(path).end(request))
  assert.equal(await ask('tcp/242.0.0.2/1 tcp/242.0.0.3/65535\n'), '1001 1002')
  assert.equal(await ask('tcp/242.0.0.4/80 tcp/242.0.0.2/1\n'), '1003 1001')
  assert.equal(await ask('tcp/242.0.0.5/80'), '')
  assert.equal(await ask(`${' '.repeat(5_000_000)}\n`).catch(() => ''), '')
  assert.deepEqual(bound(), Array(2).fill('fd73:6b65:7000:2::1 0'))
  for (const target of ['tcp/name/80', 'tcp/242.0.0.2/x', 'tcp/242.0.0.2/0', 'tcp/242.0.0.2/65536'])
    assert.match(await ask(`${target}\n`), /invalid target/)
  const checkFolder = () => timer.mock.calls.at(-1)?.arguments[0]?.()
  checkFolder()
  assert.deepEqual([timer.mock.callCount(), exit.mock.callCount()], [2, 0])
  restoreClose()
  assert.deepEqual([await ask('\n'), fs.existsSync(path)], ['', false])
  rmSync(folder, { recursive: true })
  checkFolder()
  assert.deepEqual([timer.mock.callCount(), exit.mock.callCount()], [2, 1])
})
