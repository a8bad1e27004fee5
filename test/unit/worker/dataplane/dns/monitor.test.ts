import assert from 'node:assert/strict'
import childProcess, { ChildProcess } from 'node:child_process'
import { Socket as UdpSocket } from 'node:dgram'
import { EventEmitter, once } from 'node:events'
import fs, { mkdtempSync, readdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { Server, Socket, type AddressInfo } from 'node:net'
import os, { tmpdir } from 'node:os'
import { join } from 'node:path'
import { mock, test, type TestContext } from 'node:test'
import koffi from 'koffi'
import { diffDns } from '../../../../../src/worker/dataplane/dns/change.js'
import { Channel, closeSocket } from '../../../../../src/worker/dataplane/dns/channel.js'
import { emptyDnsConfig, type DnsSandbox } from '../../../../../src/worker/dataplane/dns/config.js'
import { DnsMonitor, listHostResolvers } from '../../../../../src/worker/dataplane/dns/monitor/monitor.js'
import type {
  DialRequest,
  DialResponse,
  DnsServerRequest,
} from '../../../../../src/worker/dataplane/dns/protocol.js'
import { DnsServer } from '../../../../../src/worker/dataplane/dns/server/server.js'
import { libc } from '../../../../../src/env/libc.js'
import {
  attributeText,
  decodeAttributes,
  decodeMessages,
} from '../../../../../src/worker/dataplane/netlink/messages.js'
import { NetlinkSocket } from '../../../../../src/worker/dataplane/netlink/socket.js'
import { eventually } from '../../../../lib/eventually.js'
import { settle, SimulatedEnv } from '../../../../lib/fakes/simulated-env.js'
import { shareBuiltinMocks } from '../builtin-mocks.js'

/**
 * Runs the monitor without privileges. A container's namespace is a link to this process's own, system calls are only
 * recorded, and nftables transactions reach no kernel.
 */
const systemCalls: string[] = []
mock.method(libc, 'setns', () => systemCalls.push('setns'))
mock.method(libc, 'inNamespace', (_: unknown, work: () => unknown) => work())

const address = (text: string, internal = false) => ({
  address: text,
  family: text.includes(':') ? 'IPv6' : 'IPv4',
  internal,
})

function aMonitor(t: TestContext) {
  const directory = mkdtempSync(join(tmpdir(), 'skep-dns-monitor-'))
  const env = new SimulatedEnv()
  const kernel = {
    interfaces: { lo: [address('127.0.0.1', true)] } as Record<string, readonly object[]>,
    /** Each transaction, as `add` or `remove`. */
    commits: [] as string[],
    lastCommit: Buffer.alloc(0) as Buffer,
    refuses: false,
  }
  t.mock.method(os, 'networkInterfaces', () => kernel.interfaces)
  const { readFileSync } = fs
  t.mock.method(fs, 'readFileSync', (...args: Parameters<typeof readFileSync>) =>
    args[0] === '/etc/resolv.conf' ? 'nameserver 192.0.2.53\nnameserver 192.0.2.54' : readFileSync(...args),
  )
  t.mock.method(NetlinkSocket.prototype, 'send', (datagram: Buffer) => {
    kernel.lastCommit = datagram
    kernel.commits.push(datagram.includes('sk_redirect') ? 'add' : 'remove')
  })
  t.mock.method(NetlinkSocket.prototype, 'receive', () => ({
    messages: [{ type: kernel.refuses ? 2 : 3, payload: Buffer.from(Int32Array.of(-2).buffer) }],
  }))

  /** The monitor's requests to the server. */
  const requests: string[] = []
  const ports: number[] = []
  const [near, far] = [new ChildProcess(), new ChildProcess()]
  for (const [from, to] of [
    [near, far],
    [far, near],
  ] as const)
    Object.assign(from, { send: (message: unknown, socket: unknown) => to.emit('message', message, socket) })
  const server = new Channel<DialRequest, DialResponse>(far, async ({ body, socket }) => {
    requests.push((body as DnsServerRequest).type)
    if (socket !== undefined) ports.push((socket.address() as AddressInfo).port)
    closeSocket(socket)
    return { body: undefined }
  })
  const monitor = new DnsMonitor(env, near)

  const path = join(directory, 'ns')
  const sandbox = {
    path,
    taskId: 't',
    networkIds: [],
    addresses: ['10.0.1.2'],
    hasEngineResolver: true,
    servers: [],
    isInternal: false,
  }
  const zones = { put: [], removed: [] }
  const remove = () => monitor.change({ zones, sandboxes: { put: [], removed: [path] } })
  t.after(async () => {
    await remove()
    rmSync(directory, { recursive: true })
  })
  shareBuiltinMocks(t)
  return {
    env,
    kernel,
    monitor,
    server,
    path,
    ports,
    remove,
    put: (rest: Partial<DnsSandbox> = {}) =>
      monitor.change({ zones, sandboxes: { put: [{ ...sandbox, ...rest }], removed: [] } }),
    mount: () => symlinkSync('/proc/self/ns/net', path),
    /** Returns the requests and the transactions since the last call. */
    take: () => [requests.splice(0).join(' '), kernel.commits.splice(0).join(' ')],
  }
}

test('a container gets its sockets and its redirect once, and loses them with its last network', async (t) => {
  const { env, monitor, put, remove, mount, take } = aMonitor(t)
  mount()
  await put()
  assert.deepEqual(
    [take(), monitor.isIdle, monitor.status],
    [['change listen listen', 'add'], false, { problems: {} }],
  )
  assert.equal(env.nextDueMs(), undefined)
  await put()
  await monitor.reconcile()
  await monitor.ping()
  assert.deepEqual(take(), ['change ping', ''])
  await remove()
  assert.deepEqual([take(), monitor.isIdle], [['change close', 'remove'], true])
})

test('the sockets of a container that has exited are closed, and its namespace is not awaited', async (t) => {
  const { env, monitor, path, put, mount, take } = aMonitor(t)
  mount()
  await put()
  take()
  rmSync(path)
  writeFileSync(path, '')
  await monitor.reconcile()
  assert.deepEqual(
    [take(), monitor.isIdle, monitor.status, env.nextDueMs()],
    [['close', ''], true, { problems: {} }, undefined],
  )
})

test('a monitor on standby changes no rules, and fails its pings', async (t) => {
  const { monitor, put, remove, mount, take } = aMonitor(t)
  mount()
  monitor.standBy()
  await put()
  await remove()
  assert.deepEqual(take(), ['change listen listen change close', ''])
  await assert.rejects(monitor.ping(), /stand by/)
})

test('a namespace gets DNS as soon as it is mounted and its loopback device is up', async (t) => {
  const { env, kernel, monitor, put, mount, take } = aMonitor(t)
  const { interfaces } = kernel
  kernel.interfaces = {}
  await put()
  assert.deepEqual([take(), monitor.isIdle, env.nextDueMs()], [['change', ''], false, 500])
  mount()
  await eventually('the file to be noticed', () => env.nextDueMs() === 2)
  assert.deepEqual(take(), ['', ''])
  kernel.interfaces = interfaces
  env.advance(2)
  await eventually('the redirect', () => kernel.commits.length > 0)
  assert.deepEqual([take(), env.nextDueMs()], [['listen listen', 'add'], undefined])
})

test('after a minute, a missing namespace is given up, and a plain file in its place is reported', async (t) => {
  const { env, monitor, path, put } = aMonitor(t)
  writeFileSync(path, '')
  await put()
  assert.deepEqual([monitor.status, monitor.isIdle], [{ problems: {} }, false])
  env.jump(60_000)
  await monitor.reconcile()
  assert.match(monitor.status.problems[path] ?? '', /is no network namespace/)
  rmSync(path)
  await monitor.reconcile()
  assert.deepEqual([monitor.status, monitor.isIdle, env.nextDueMs()], [{ problems: {} }, true, undefined])
})

test('a change of the rules that the kernel refuses is reported and retried', async (t) => {
  const { kernel, monitor, path, put, remove, mount, take } = aMonitor(t)
  mount()
  for (const [change, refused, retried] of [
    [put, ['change listen listen close', 'add'], ['listen listen', 'add']],
    [remove, ['change', 'remove'], ['close', 'remove']],
  ] as const) {
    kernel.refuses = true
    await change()
    assert.deepEqual(take(), refused)
    assert.match(monitor.status.problems[path] ?? '', /^nftables: ENOENT: the kernel must have the modules/)
    kernel.refuses = false
    await monitor.reconcile()
    assert.deepEqual([take(), monitor.status], [retried, { problems: {} }])
  }
})

test('the server gets sockets only to the upstream servers of a known container', async (t) => {
  const { kernel, server, path, put, mount } = aMonitor(t)
  const dial = async (index = 0) => {
    const { body, socket } = await server.request({ sandbox: path, transport: 'udp', index })
    assert.ok(socket instanceof UdpSocket)
    const from = socket.address().address
    socket.close()
    return [from, body.address, body.port, body.isLast, body.isReusable]
  }
  await assert.rejects(dial(), /unknown sandbox/)
  mount()
  await put()
  assert.deepEqual(await dial(), ['127.0.0.11', '127.0.0.11', 53, true, true])
  await assert.rejects(dial(1), /no upstream server/)
  const connect = t.mock.method(Socket.prototype, 'connect', function (this: Socket) {
    this.emit('connect')
  })
  const { body, socket } = await server.request({ sandbox: path, transport: 'tcp', index: 0 })
  closeSocket(socket)
  assert.deepEqual(
    [body.isReusable, connect.mock.calls[0]?.arguments],
    [false, [{ localAddress: '127.0.0.11', host: '127.0.0.11', port: 53 }]],
  )
  await put({ hasEngineResolver: false, servers: ['192.0.2.9'] })
  assert.deepEqual(await dial(), ['0.0.0.0', '192.0.2.9', 53, true, false])

  await put({ isInternal: true })
  kernel.interfaces['eth0'] = [address('10.0.1.2'), address('fe80::2')]
  await assert.rejects(dial(), /no upstream server/)
  kernel.interfaces['eth1'] = [address('172.17.0.2')]
  assert.deepEqual(await dial(), ['127.0.0.11', '127.0.0.11', 53, true, false])

  await put({ hasEngineResolver: false })
  // The host's servers are reached from the host's namespace, so the container's is not needed.
  rmSync(path)
  assert.deepEqual(await dial(), ['0.0.0.0', '192.0.2.53', 53, false, false])
  assert.deepEqual(await dial(1), ['0.0.0.0', '192.0.2.54', 53, true, false])
})

test('a TCP socket is opened inside the namespace, and the thread then returns to the host', async (t) => {
  const { bindUdp, connectTcp, hostNamespace, listenTcp } =
    await import('../../../../../src/worker/dataplane/dns/monitor/sockets.js')
  // A slow machine must not cause a timeout.
  const timeout = t.mock.method(Socket.prototype, 'setTimeout', function (this: Socket) {
    return this
  })
  systemCalls.length = 0
  const server = await listenTcp(hostNamespace, '127.0.0.1')
  t.after(() => server.close())
  assert.deepEqual(systemCalls, ['setns', 'setns'])
  const target = {
    localAddress: '127.0.0.11',
    host: '127.0.0.1',
    port: (server.address() as AddressInfo).port,
  }
  const socket = await connectTcp(hostNamespace, target)
  assert.ok(socket !== undefined)
  assert.deepEqual([socket.localAddress, socket.isPaused()], ['127.0.0.11', true])
  assert.deepEqual(
    timeout.mock.calls.map((call) => call.arguments[0]),
    [2000, 0],
  )
  // The server closes each connection.
  await once(socket.resume(), 'close')
  assert.equal(await connectTcp(hostNamespace, { ...target, localAddress: '203.0.113.77' }), undefined)
  await assert.rejects(bindUdp(hostNamespace, '203.0.113.77'), /EADDRNOTAVAIL/)
})

/** Decodes the expressions of a rule as `name attribute=hex ...`. The numbers are those of `nf_tables.h`. */
function expressionsOf(payload: Buffer): readonly string[] {
  const list = decodeAttributes(payload, 4).get(4) ?? Buffer.alloc(0)
  const expressions: string[] = []
  for (let at = 0; at < list.length; at += list.readUInt16LE(at)) {
    const parts = decodeAttributes(list.subarray(at + 4, at + list.readUInt16LE(at)))
    const values = [...decodeAttributes(parts.get(2) ?? Buffer.alloc(0))].map(([type, value]) => {
      const data = value.length > 4 ? decodeAttributes(value).get(1) : value
      return `${type}=${data?.toString('hex').replace(/^0+(?=.)/, '')}`
    })
    expressions.push([attributeText(parts.get(1)), ...values].join(' '))
  }
  return expressions
}

test("the redirect is one transaction that sends the container's own queries to the server's ports", async (t) => {
  const { kernel, ports, put, remove, mount } = aMonitor(t)
  const commit = () => decodeMessages(kernel.lastCommit)
  const headers = () =>
    commit()
      .map(({ type, flags }) => `${type.toString(16)}/${flags.toString(16)}`)
      .join(' ')
  mount()
  await put()
  assert.equal(headers(), '10/1 a00/1 a08/1 a03/c01 a03/c01 a06/c01 a06/c01 a06/c01 11/1')
  assert.deepEqual(
    commit()
      .slice(3, 5)
      .map(({ payload }) => decodeAttributes(payload, 4).get(4)?.readInt32BE(12)),
    [-300, -110],
  )
  const [udp = 0, tcp = 0] = ports
  const query = (protocol: string) => [
    'payload 1=1 2=1 3=c 4=4',
    'cmp 1=1 2=1 3=7f00000b',
    'payload 1=1 2=1 3=10 4=4',
    'cmp 1=1 2=0 3=7f00000b',
    'meta 1=1 2=10',
    `cmp 1=1 2=0 3=${protocol}`,
    'payload 1=1 2=2 3=2 4=2',
    'cmp 1=1 2=0 3=35',
  ]
  const dnat = (port: number) => [
    'immediate 1=1 2=7f00000b',
    `immediate 1=2 2=${port.toString(16)}`,
    'nat 1=1 2=2 3=1 5=2',
  ]
  const zone = Buffer.from(Uint16Array.of(udp).buffer).readUInt16BE().toString(16)
  assert.deepEqual(
    commit()
      .slice(5, -1)
      .map(({ payload }) => expressionsOf(payload)),
    [
      [...query('11'), `immediate 1=1 2=${zone}`, 'ct 2=11 3=0 4=1'],
      [...query('11'), ...dnat(udp)],
      [...query('6'), ...dnat(tcp)],
    ],
  )
  await remove()
  assert.equal(headers(), '10/1 a00/1 a02/1 11/1')
})

/** Lets a program run in this process: its IPC channel, its event handlers, its timers and its exit are recorded. */
function aProgram(t: TestContext) {
  const directory = mkdtempSync(join(tmpdir(), 'skep-dns-program-'))
  const cwd = process.cwd()
  process.chdir(directory)
  const [parent, own] = [new ChildProcess(), new EventEmitter()]
  Object.assign(parent, { send: (message: unknown, socket: unknown) => own.emit('message', message, socket) })
  Object.assign(process, { send: (message: unknown) => parent.emit('message', message) })
  t.after(() => {
    delete process.send
    process.chdir(cwd)
    rmSync(directory, { recursive: true })
  })
  t.mock.method(process, 'on', own.on.bind(own))
  const exit = t.mock.method(process, 'exit', () => undefined)
  const exitCodes = () => exit.mock.calls.map((call) => call.arguments[0])
  return { directory, own, exitCodes, channel: new Channel<DnsServerRequest, unknown>(parent) }
}

test("the server's program drops its privileges, serves the sockets that it gets, and ends with the monitor", async (t) => {
  const { directory, own, exitCodes, channel } = aProgram(t)
  for (const name of ['setgroups', 'setgid', 'setuid'] as const)
    t.mock.method(process as Required<typeof process>, name, (id: unknown) =>
      systemCalls.push(`${name} ${JSON.stringify(id)}`),
    )
  t.mock.method(koffi, 'load', () => ({
    func: (declaration: string) => () => systemCalls.push(/\w+(?=\()/.exec(declaration)?.[0] ?? ''),
  }))
  systemCalls.length = 0
  await import('../../../../../src/worker/dataplane/dns/dns-server.js')
  assert.deepEqual(
    [systemCalls.splice(0), readdirSync(directory)],
    [['chroot', 'setgroups []', 'setgid 65520', 'setuid 65520'], []],
  )

  for (const name of ['change', 'listen', 'close'] as const)
    t.mock.method(DnsServer.prototype, name, () => systemCalls.push(name))
  for (const [request, socket, expected] of [
    [{ type: 'change', change: diffDns(emptyDnsConfig, emptyDnsConfig) }, undefined, ['change']],
    [{ type: 'listen', sandbox: 's' }, new Server(), ['listen']],
    [{ type: 'listen', sandbox: 's' }, new Socket(), []],
    [{ type: 'close', sandbox: 's' }, new Server(), ['close']],
    [{ type: 'ping' }, undefined, []],
  ] as const) {
    await channel.request(request, socket)
    assert.deepEqual(systemCalls.splice(0), expected)
  }
  own.emit('disconnect')
  assert.deepEqual(exitCodes(), [0])
})

test("the monitor's program isolates the server, and exits when it is idle and skepd is gone, or after draining", async (t) => {
  const { own, exitCodes, channel } = aProgram(t)
  const server = Object.assign(new ChildProcess(), { send: () => true, kill: t.mock.fn() })
  const spawn = t.mock.method(childProcess, 'spawn', () => server)
  t.mock.method(os, 'setPriority', () => assert.fail('not permitted'))
  shareBuiltinMocks(t)
  const calls: string[] = []
  for (const name of ['ping', 'change', 'standBy', 'reconcile'] as const)
    t.mock.method(DnsMonitor.prototype, name, () => calls.push(name))
  let isIdle = false
  t.mock.getter(DnsMonitor.prototype, 'isIdle', () => isIdle)
  const timer = t.mock.method(globalThis, 'setTimeout', () => undefined)
  /** Runs the latest timer, and returns its delay. */
  const fire = async () => {
    const [work, delayMs] = timer.mock.calls.at(-1)?.arguments ?? []
    work?.()
    await settle()
    return delayMs
  }
  process.argv[2] = '/state/dns.json'
  await import('../../../../../src/worker/dataplane/dns/dns-monitor.js')
  const [command, args, options] = spawn.mock.calls[0]?.arguments ?? []
  assert.deepEqual(
    [command, args?.slice(0, 2), options?.cwd, options?.stdio?.[3]],
    ['unshare', ['--net', '--ipc'], '/state', 'ipc'],
  )
  assert.deepEqual((await channel.request({ type: 'ping' })).body, { problems: {} })
  await channel.request({ type: 'change', change: diffDns(emptyDnsConfig, emptyDnsConfig) })
  own.emit('SIGHUP')
  assert.deepEqual(
    [await fire(), calls.splice(0), exitCodes()],
    [5000, ['ping', 'change', 'standBy', 'reconcile'], []],
  )
  isIdle = true
  assert.deepEqual([await fire(), exitCodes()], [5000, [0]])
  for (const delayMs of [0, 5000]) {
    own.emit('SIGTERM')
    assert.deepEqual([await fire(), calls.at(-1)], [delayMs, 'standBy'])
    isIdle = false
  }
  server.emit('exit')
  own.emit('exit')
  assert.deepEqual([exitCodes(), server.kill.mock.callCount()], [[0, 0, 0, 1], 1])
})

test("the host's resolvers are the first three in its current file, or else the host itself", (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'skep-resolvers-'))
  t.after(() => rmSync(directory, { recursive: true }))
  const path = join(directory, 'resolv.conf')
  assert.deepEqual(listHostResolvers(path), ['127.0.0.1'])
  writeFileSync(
    path,
    '# nameserver ::9\nnameserver name\n nameserver  ::1\nnameserver ::2\nnameserver ::3\nnameserver ::4',
  )
  assert.deepEqual(listHostResolvers(path), ['::1', '::2', '::3'])
})
