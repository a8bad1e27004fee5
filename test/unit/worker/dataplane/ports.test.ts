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
import { PortBinder } from '../../../../src/worker/dataplane/ports/binder.js'
import { Ipv6Proxy } from '../../../../src/worker/dataplane/ports/ipv6-proxy.js'
import type { Forwarding } from '../../../../src/worker/dataplane/ports/sockets.js'
import { SimulatedEnv } from '../../../lib/fakes/simulated-env.js'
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
function aBinder(t: TestContext, ...addresses: string[]) {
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
  const proxied: string[] = []
  const update = async (sockets: readonly Forwarding[]) => {
    proxied.splice(0, Infinity, ...sockets.map(({ address, to }) => `${address} ${to.host}`))
    return sockets.map(({ address }) => taken.get(address) ?? '')
  }
  const saved: { reserved?: Readonly<Record<string, readonly string[]>> | undefined } = {}
  const binder = new PortBinder({
    env,
    file: {
      read: async () => saved.reserved,
      write: async (reserved) => void (saved.reserved = reserved),
      remove: async () => (saved.reserved = undefined),
    },
    proxy: { update },
    interfaces: () => ({ down: undefined, eth0: addresses.map(info) }),
  })
  const reserve = async (...claims: HostPortClaim[]) => Object.fromEntries(await binder.reserve(claims))
  return {
    env,
    taken,
    saved,
    proxied,
    addresses,
    binder,
    reserve,
    bound: () => [...bound.values()],
    restoreClose: () => close.mock.restore(),
  }
}

const warningsOf = ({ conditions }: PortBinder) => conditions.map(({ text }) => text)

const http: HostPortClaim = {
  protocol: 'tcp',
  port: 80,
  at: [],
  isHostMode: false,
  to: { host: '172.18.0.2', port: 80 },
}

test('a port is reserved only at the addresses that all of its lists have', async (t) => {
  const { reserve, proxied } = aBinder(t, '10.0.0.1', '192.0.2.1', 'fd00::1')
  const reservedAt = async (at: string[], ...limits: string[][]) =>
    Object.values(await reserve({ ...http, at, limits })).join()
  assert.equal(await reservedAt(['eth0'], ['10.0.0.0/8']), '10.0.0.1')
  assert.deepEqual(proxied, [])
  assert.equal(await reservedAt(['0.0.0.0'], ['127.0.0.2', 'fd00::1']), '127.0.0.2')
  assert.equal(await reservedAt(['::', '192.0.2.1'], ['eth0'], ['fd00::/64']), 'fd00::1')
  assert.equal(await reservedAt(['10.0.0.1'], ['192.0.2.1']), '')
})

test('one socket reserves a port on all IPv4 addresses, until it is released', async (t) => {
  const { binder, reserve, bound, proxied } = aBinder(t, '10.0.0.1')
  const first = await reserve(http)
  assert.deepEqual(first, { 'tcp/80': ['0.0.0.0'] })
  assert.equal((await reserve(http))['tcp/80'], first['tcp/80'], 'rules are cached by identity')
  assert.deepEqual(
    [bound(), proxied, warningsOf(binder), binder.problem(http)],
    [['0.0.0.0 80'], [], [], undefined],
  )
  await reserve({ ...http, port: 81 })
  assert.deepEqual([bound(), binder.problem(http)], [['0.0.0.0 81'], undefined])
  binder.close()
  assert.deepEqual(bound(), [])
})

test('the proxy holds the IPv6 addresses, follows the port’s container, and stays while claims may be missing', async (t) => {
  const { taken, binder, reserve, proxied } = aBinder(t, '10.0.0.1', '::1')
  assert.deepEqual([await reserve(http), [...proxied]], [{ 'tcp/80': ['0.0.0.0', '::'] }, [':: 172.18.0.2']])
  await reserve({ ...http, to: { host: '172.18.0.9', port: 80 } })
  await binder.reserve([], false)
  assert.deepEqual(proxied, [':: 172.18.0.9'])
  taken.set('::', 'another program has it')
  assert.deepEqual(await reserve(http), { 'tcp/80': ['0.0.0.0'] })
  assert.deepEqual(warningsOf(binder), ['Port 80/tcp is not published at ::: another program has it.'])
})

test('a port that another program has on one address is reserved on the others, and retried', async (t) => {
  const { taken, addresses, binder, reserve, bound } = aBinder(t, '10.0.0.1', '10.0.0.2', '10.0.0.3')
  for (const address of ['0.0.0.0', '10.0.0.2']) taken.set(address, 'EADDRINUSE')
  assert.deepEqual(await reserve(http), { 'tcp/80': ['10.0.0.1', '10.0.0.3'] })
  assert.deepEqual(warningsOf(binder), ['Port 80/tcp is not published at 10.0.0.2: another program has it.'])
  assert.deepEqual(
    binder.conditions.map(({ port, isFault }) => [port, isFault]),
    [['80/tcp', true]],
  )
  assert.equal(binder.problem(http), undefined)
  taken.clear()
  addresses.shift()
  assert.deepEqual(await reserve(http), { 'tcp/80': ['10.0.0.3', '10.0.0.2'] })
  assert.deepEqual([bound(), warningsOf(binder)], [['10.0.0.3 80', '10.0.0.2 80'], []])
})

test('a program that binds a published port while skepd restarts does not get its clients', async (t) => {
  const { taken, saved, binder, reserve } = aBinder(t, '10.0.0.1')
  saved.reserved = { 'tcp/80': ['0.0.0.0'] }
  for (const address of ['0.0.0.0', '10.0.0.1']) taken.set(address, 'EADDRINUSE')
  await binder.reserve([], false)
  for (let round = 0; round < 2; round++) assert.deepEqual(await reserve(http), { 'tcp/80': ['0.0.0.0'] })
  assert.match(warningsOf(binder).join(), /^Another program listens on the published port 80\/tcp/)
  await reserve()
  assert.deepEqual([saved.reserved, await reserve(http)], [undefined, {}])
  taken.clear()
  assert.deepEqual([await reserve(http), warningsOf(binder)], [saved.reserved, []])
})

test('a port that cannot be reserved anywhere is reported until it can', async (t) => {
  const { taken, binder, reserve } = aBinder(t, '10.0.0.1')
  for (const address of ['0.0.0.0', '10.0.0.1']) taken.set(address, 'EACCES')
  assert.deepEqual(await reserve(http), {})
  assert.deepEqual(
    [binder.problem(http), warningsOf(binder)],
    ['listen EACCES', ['Port 80/tcp is not published on this node: listen EACCES.']],
  )
  taken.clear()
  assert.deepEqual([await reserve(http), warningsOf(binder)], [{ 'tcp/80': ['0.0.0.0'] }, []])
})

test("a claim binds only its own addresses, and a container's address need not be listed", async (t) => {
  const { addresses, reserve, bound } = aBinder(t, '10.0.0.1', '192.168.0.1')
  const claims = [
    { ...http, at: ['10.0.0.0/8'] },
    { ...http, at: ['172.17.0.1'], isHostMode: true },
  ]
  await reserve(...claims)
  assert.deepEqual(bound(), ['10.0.0.1 80', '172.17.0.1 80'])
  addresses.push('10.0.0.2')
  assert.deepEqual(await reserve(...claims), {
    'tcp/80 10.0.0.0/8': ['10.0.0.1', '10.0.0.2'],
    'tcp/80 172.17.0.1': ['172.17.0.1'],
  })
})

test('a service gets its port at the address of an idle bridge, but not at that of another node', async (t) => {
  const { taken, binder, reserve, bound } = aBinder(t, '10.0.0.1')
  taken.set('10.0.0.2', 'EADDRNOTAVAIL')
  await reserve({ ...http, at: ['172.17.0.1', '10.0.0.2'] })
  assert.deepEqual([bound(), warningsOf(binder)], [['172.17.0.1 80'], []])
})

test('an SCTP port needs no socket, but a kernel that tracks its connections', async (t) => {
  const { binder, reserve, bound } = aBinder(t, '10.0.0.1')
  const exists = t.mock.method(fs, 'existsSync', () => true)
  shareBuiltinMocks(t)
  const sctp = { ...http, protocol: 'sctp' } as const
  assert.deepEqual(await reserve(sctp, { ...sctp, at: ['eth0'] }), {
    'sctp/80': ['0.0.0.0', '::'],
    'sctp/80 eth0': ['10.0.0.1'],
  })
  exists.mock.mockImplementation(() => false)
  assert.deepEqual([await reserve(sctp), bound()], [{}, []])
  assert.equal(binder.problem(sctp), 'the kernel cannot translate SCTP connections')
})

test('a UDP port is reserved with a UDP socket', async (t) => {
  const other = createSocket('udp4').bind(0, '127.0.0.1')
  await once(other, 'listening')
  const { binder, reserve } = aBinder(t)
  t.after(() => [other.close(), binder.close()])
  const { port } = other.address()
  const reserved = await reserve({ ...http, protocol: 'udp', port, at: ['127.0.0.1', '127.0.0.77'] })
  assert.deepEqual(Object.values(reserved), [['127.0.0.77']])
})

/** A controller whose proxy process is a server in this process, which responds with the next of `responses`. */
function aProxy(t: TestContext) {
  const directory = mkdtempSync(join(tmpdir(), 'skep-proxy-'))
  const [requests, responses]: [string[], string[]] = [[], []]
  const control = createServer({ allowHalfOpen: true }, (socket) => {
    let request = ''
    socket.on('error', () => undefined)
    socket.on('data', (data) => (request += data.toString()))
    socket.on('end', () => {
      // `hasDied` connects without a request.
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
    rmSync(directory, { recursive: true })
  })
  const open = () => new Ipv6Proxy(new SimulatedEnv(), directory)
  return { directory, control, timeout, requests, responses, starts: () => spawn.mock.callCount(), open }
}

const sockets = (['tcp', 'udp'] as const).map((protocol) => ({
  protocol,
  address: '::',
  port: 80,
  to: http.to,
}))

test('the IPv6 proxy starts with its first port, gets only changes, and ends with its last port', async (t) => {
  const { requests, responses, starts, open } = aProxy(t)
  const proxy = open()
  assert.deepEqual([await proxy.hasDied(), await proxy.update([]), starts()], [false, [], 0])
  responses.push('\ntaken\n', '\n\n')
  assert.deepEqual(await proxy.update(sockets), ['', 'taken'])
  for (let round = 0; round < 2; round++) assert.deepEqual(await proxy.update(sockets), ['', ''])
  for (let round = 0; round < 2; round++) assert.deepEqual(await proxy.update([]), [])
  const request = 'tcp/::/80/172.18.0.2/80\nudp/::/80/172.18.0.2/80\nend\n'
  assert.deepEqual([requests.splice(0), starts()], [[request, request, 'end\n'], 1])
  await open().update([])
  assert.deepEqual(requests, ['end\n'], "a new skepd ends the last one's proxy")
})

test('a failure of the IPv6 proxy is reported for each socket, and a proxy that has died is started again', async (t) => {
  const { directory, control, timeout, responses, starts, open } = aProxy(t)
  const proxy = open()
  const failed = (reason: string) => sockets.map(() => `cannot set up the IPv6 proxy: ${reason}`)
  assert.deepEqual(await proxy.update(sockets), failed('it closed the connection'))
  control.once('connection', () => timeout.mock.calls.at(-1)?.arguments[1]?.())
  assert.deepEqual(await proxy.update(sockets), failed('it does not respond'))
  responses.splice(0, Infinity, '\n\n', '\n\n', '\n\n')
  assert.deepEqual([await proxy.update(sockets), await proxy.hasDied(), starts()], [['', ''], false, 1])
  await once(control.close(), 'close')
  writeFileSync(join(directory, 'ipv6-proxy.sock'), '')
  assert.deepEqual([await proxy.hasDied(), await proxy.update(sockets), starts()], [true, ['', ''], 2])
})

test("the proxy's program keeps the sockets that stay, refuses invalid requests, and ends after an empty one", async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'skep-proxy-'))
  const path = join(directory, 'control')
  const [cwd, { title }] = [process.cwd(), process]
  process.chdir(directory)
  t.after(() => {
    process.chdir(cwd)
    process.title = title
    rmSync(directory, { recursive: true, force: true })
  })
  const timer = t.mock.method(globalThis, 'setTimeout', () => undefined)
  const exit = t.mock.method(process, 'exit', () => undefined)
  // The program runs in this process, which must keep its user.
  t.mock.method(process as Required<typeof process>, 'getuid', () => 1000)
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
  const { bound, restoreClose } = aBinder(t)

  const ask = (request: string) => text(connect(path).end(request))
  const line = (port: number) => `tcp/::/${port}/172.18.0.2/80\n`
  assert.equal(await ask(`${line(1)}${line(65_535)}end\n`), '\n\n')
  assert.equal(await ask(`${line(2)}${line(1)}end\n`), '\n\n')
  assert.equal(await ask(line(3)), '')
  assert.equal(await ask(`${' '.repeat(17_000_000)}\nend\n`).catch(() => ''), '')
  assert.deepEqual(bound(), [':: 1 only', ':: 2 only'])
  for (const target of ['::/1/name/80', '10.0.0.1/1/10.0.0.2/80', '::/x/10.0.0.2/80', '::/1/10.0.0.2/65536'])
    assert.match(await ask(`tcp/${target}\nend\n`), /^invalid socket.*\n$/)
  const checkDirectory = () => timer.mock.calls.at(-1)?.arguments[0]?.()
  checkDirectory()
  assert.deepEqual([timer.mock.callCount(), exit.mock.callCount()], [2, 0])
  restoreClose()
  assert.deepEqual([await ask('end\n'), fs.existsSync(path)], ['', false])
  rmSync(directory, { recursive: true })
  checkDirectory()
  assert.deepEqual([timer.mock.callCount(), exit.mock.callCount()], [2, 1])
})
