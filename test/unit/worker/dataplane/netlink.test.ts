import assert from 'node:assert/strict'
import { readlinkSync } from 'node:fs'
import { constants } from 'node:os'
import { mock, test, type TestContext } from 'node:test'
import koffi from 'koffi'
import { DirectPrograms } from '../../../../src/worker/dataplane/apply/direct-programs.js'
import { loadLibc, SystemCallError } from '../../../../src/worker/dataplane/netlink/libc.js'
import {
  attributeIp,
  attributeText,
  decodeAttributes,
  decodeMessages,
  encodeMessage,
} from '../../../../src/worker/dataplane/netlink/messages.js'
import { NetlinkSocket } from '../../../../src/worker/dataplane/netlink/socket.js'
import { settle } from '../../../lib/simulated-env.js'
import { errorMessage, FakeNetlink, linkMessage, messageOf } from './fake-netlink.js'
import { fakeRoot, openFiles } from './fake-root.js'
import { ScriptedPrograms } from './scripted-programs.js'

const { EBADF, EEXIST, EINVAL, ENODEV } = constants.errno
const bytes = (hex: string) => Buffer.from(hex.replaceAll(' ', ''), 'hex')
const empty = Buffer.alloc(0)

/** The files that were passed to `setns`. It is the only fake function of the C library, because it needs root. */
const entered: string[] = []
const library = koffi.load(null)
mock.method(koffi, 'load', () => ({
  func: (declaration: string) =>
    declaration.includes('setns')
      ? (fd: number) => entered.push(readlinkSync(`/proc/self/fd/${fd}`))
      : library.func(declaration),
}))

test('a command becomes the header and attributes that rtnetlink defines', () => {
  const [down, up] = ['00'.repeat(16), `${'00'.repeat(8)} 01000000 01000000`]
  const [name, mtu, netns] = ['06000300 61000000', '08000400 78050000', '08001c00 09000000']
  const [ip4, ip6] = ['0a000001', `fd${'00'.repeat(14)}01`]
  const [mac, lladdr] = ['02:53:00:00:00:01', '0a000200 025300000001 0000']
  const mainByDevice = '08000f00 fe000000 08000400 05000000'
  const cases: Record<string, readonly [type: number, flags: number, payload: string]> = {
    'link set a up': [16, 0, `${up} ${name}`],
    'link set a mtu 1400': [16, 0, `${down} ${name} ${mtu}`],
    'link add a netns n type bridge': [
      16,
      0x600,
      `${down} ${name} ${netns} 10001200 0b000100 6272696467650000`,
    ],
    'link add name a up type veth peer name a mtu 1400 netns n': [
      16,
      0x600,
      `${up} ${name} 40001200 09000100 7665746800000000 30000200 2c000100 ${down} ${name} ${mtu} ${netns}`,
    ],
    [`link add a address ${mac} type vxlan id 7 dstport 4789 local 10.0.0.1 nolearning`]: [
      16,
      0x600,
      `${down} ${name} 0a000100 025300000001 0000 34001200 0a000100 76786c616e000000 24000200
       08000100 07000000 08000400 ${ip4} 05000700 00000000 06000f00 12b50000`,
    ],
    'addr del 10.0.0.1/24 dev a': [21, 0, `02180000 05000000 08000200 ${ip4} 08000100 ${ip4}`],
    'addr replace fd00::1/64 dev a nodad': [20, 0x500, `0a400200 05000000 14000200 ${ip6} 14000100 ${ip6}`],
    'route replace 10.0.0.1/32 table main dev a proto 83': [
      24,
      0x500,
      `02200000 0053fd01 00000000 08000100 ${ip4} ${mainByDevice}`,
    ],
    'route replace 0.0.0.0/0 table main via 10.0.0.1 dev a onlink': [
      24,
      0x500,
      `02000000 00000001 04000000 08000100 00000000 ${mainByDevice} 08000500 ${ip4}`,
    ],
    'route del 10.0.0.1/32 table main dev a': [
      25,
      0,
      `02200000 0000ff01 00000000 08000100 ${ip4} ${mainByDevice}`,
    ],
    'route del fd00::1/128 table main dev a': [
      25,
      0,
      `0a800000 00000001 00000000 14000100 ${ip6} ${mainByDevice}`,
    ],
    'neigh del fd00::1 dev a': [29, 0, `0a000000 05000000 80000000 14000100 ${ip6}`],
    [`fdb del ${mac} dev a self`]: [29, 0, `07000000 05000000 c0000200 ${lladdr}`],
  }
  for (const [command, [type, flags, hex]] of Object.entries(cases))
    assert.deepEqual(messageOf(command), { type, flags, payload: bytes(hex.replace('\n', '')) }, command)
  assert.throws(() => messageOf('neigh del web dev a'), new RangeError('web is not an IP address'))
})

test('messages and attributes are padded to four bytes, and a length that is too small cannot stop the decoder', () => {
  const first = { type: 16, flags: 5, sequence: 7, payload: bytes('aa') }
  const encoded = encodeMessage(first, 7)
  assert.deepEqual(encoded, bytes('11000000 1000 0500 07000000 00000000 aa000000'))
  assert.deepEqual(decodeMessages(Buffer.concat([encoded, Buffer.alloc(16)])), [
    first,
    { type: 0, flags: 0, sequence: 0, payload: empty },
  ])
  assert.deepEqual(
    [...decodeAttributes(bytes('05000180 aa000000 00000200'))],
    [
      [1, bytes('aa')],
      [2, empty],
    ],
  )
  assert.deepEqual([attributeText(undefined), attributeIp(undefined)], ['', ''])
})

test('a failed system call throws, unless the caller expects its error', async () => {
  const libc = await loadLibc()
  assert.equal(libc.bind('int', 'getpid', '')(), process.pid)
  assert.equal(libc.bind('int', 'close', 'int', EBADF)(-1), -EBADF)
  assert.throws(() => libc.bind('int', 'close', 'int', EINVAL)(-1), {
    message: 'close: EBADF',
    code: 'EBADF',
    reason: 'bad file descriptor',
  })
  assert.equal(new SystemCallError('call', 4000).reason, 'Unknown system error -4000')
})

test('a thread returns to its namespace after work in another one, even if the work fails', async () => {
  const libc = await loadLibc()
  const [own, other] = [readlinkSync('/proc/self/ns/net'), '/dev/zero']
  const enteredByWork = (path?: string) => libc.inNamespace(path, () => entered.splice(0))
  assert.deepEqual([enteredByWork(), enteredByWork(other), entered.splice(0)], [[], [other], [own]])
  assert.throws(() => libc.inNamespace(other, () => assert.fail('failed')), /failed/)
  assert.deepEqual(entered, [other, own])
  assert.ok(!openFiles().some((path) => entered.includes(path)))
})

test('a socket joins its groups, and gets the largest buffer that the process may have', (t) => {
  const kernel = new FakeNetlink(t)
  const open = (options: object) => {
    const socket = new NetlinkSocket(kernel.libc, { protocol: 'netfilter', ...options })
    socket.close()
    socket.close()
    return kernel.sockets.at(-1)?.options
  }
  const acknowledgements = ['270 10 1', '270 11 1']
  assert.deepEqual(open({}), acknowledgements)
  assert.deepEqual(kernel.sockets[0]?.kind, [16, 0x8_0803, 12])
  assert.deepEqual(open({ groups: [7], bufferBytes: 99 }), [...acknowledgements, '1 33 99', '270 1 7'])
  kernel.forbidden = /^(1 33|270 1) /
  assert.deepEqual(open({ bufferBytes: 99 }), [...acknowledgements, '1 8 99'])
  assert.throws(() => open({ groups: [7] }), { code: 'EPERM' })
  assert.equal(kernel.openSockets, 0)
})

test("a request returns only its own responses, or throws the kernel's reason", async (t) => {
  const kernel = new FakeNetlink(t)
  const socket = new NetlinkSocket(kernel.libc, { protocol: 'route', groups: [1] })
  t.after(() => socket.close())
  const dump = { type: 18, flags: 0x300, payload: empty }
  const done = (hex: string) => ({ type: 3, flags: 0, payload: bytes(hex) })
  const response = { type: 16, flags: 0, payload: bytes('ffffffff') }
  kernel.notify('route', undefined, linkMessage(1, 'other'))
  kernel.respond = () => [response, done(''), errorMessage(0)]
  assert.deepEqual(socket.request(dump), [{ ...response, sequence: 1 }])
  assert.equal(kernel.requests[0]?.flags, 0x305)
  for (const [refusal, message] of [
    [errorMessage(EINVAL, 'no'), 'netlink: EINVAL: no'],
    [done('eaffffff 07000100 6e6f0000'), 'netlink: EINVAL: no'],
    [done('eaffffff'), 'netlink: EINVAL'],
  ] as const) {
    kernel.respond = () => [response, refusal]
    assert.throws(() => socket.request(dump), { message })
  }
  kernel.respond = () => ['overrun']
  await assert.rejects(socket.requestInPool([dump]), { code: 'ENOBUFS' })
})

test('a listener is called for each arrival, but not after the socket is closed', async (t) => {
  const kernel = new FakeNetlink(t)
  const socket = new NetlinkSocket(kernel.libc, { protocol: 'route', groups: [1] })
  const batches: unknown[] = []
  socket.onReadable(() => {
    const { messages, isOverrun } = socket.receive()
    batches.push([messages.length, isOverrun])
  })
  const link = linkMessage(1, 'a')
  for (const first of [link, 'overrun'] as const) {
    kernel.notify('route', undefined, first)
    kernel.notify('route', undefined, link)
    await settle()
  }
  kernel.notify('route', undefined, link)
  socket.close()
  await settle()
  assert.deepEqual(batches, [
    [2, false],
    [1, true],
  ])
})

/** Returns `DirectPrograms` on a kernel that has the device `a`, with index 5, and refuses to add neighbours. */
async function direct(t: TestContext) {
  const libc = await loadLibc()
  const [root, kernel, real] = [fakeRoot(t), new FakeNetlink(t), new ScriptedPrograms({ '': 'output' })]
  for (const name of ['bind', 'poll', 'inNamespace'] as const) t.mock.method(libc, name, kernel.libc[name])
  kernel.respond = ({ type, payload }) => {
    if (type === 28) return [errorMessage(EEXIST, 'twice')]
    if (type !== 18) return []
    return [
      attributeText(decodeAttributes(payload, 16).get(3)) === 'a'
        ? linkMessage(5, 'a')
        : errorMessage(ENODEV),
    ]
  }
  const programs = new DirectPrograms(real)
  const run = (command: string, input?: string) => {
    const [program = '', ...args] = command.split(' ')
    return programs.run(program, args, input)
  }
  return { root, kernel, real, run }
}

test('a batch runs without a process, continues after a failure, and names each failed line', async (t) => {
  const { kernel, real, run } = await direct(t)
  const neighbour = 'neigh replace 10.0.0.2 dev a lladdr 02:53:00:00:00:01 nud permanent'
  const addresses = Array.from({ length: 40 }, (_, at) => `addr del 10.0.0.${at}/32 dev a`)
  const lines = ['addr del 10.0.0.1/32 dev b', neighbour, ...addresses, 'link set a up']
  await assert.rejects(run('ip -n sk-a -force -batch -', `${lines.join('\n')}\n`), {
    exitCode: 1,
    stderr: `Cannot find device "b"\nin "${lines[0]}"\nfile already exists: twice\nin "${neighbour}"`,
  })
  assert.deepEqual(
    kernel.requests
      .filter(({ type }) => type !== 18)
      .map(({ type, flags, payload }) => ({ type, flags, payload })),
    lines.slice(1).map((line) => ({ ...messageOf(line), flags: messageOf(line).flags | 1 })),
  )
  assert.equal(kernel.requests.filter(({ type }) => type === 18).length, 2)
  await assert.rejects(run(`ip ${neighbour}`), { stderr: 'file already exists: twice' })
  assert.equal(await run('bridge fdb del 02:53:00:00:00:01 dev a self'), '')
  assert.deepEqual(
    kernel.sockets.map(({ namespace, options }) => [namespace, options.length]),
    ['/run/netns/sk-a', undefined, undefined].map((namespace) => [namespace, 2]),
  )
  assert.deepEqual([real.take(), kernel.openSockets], [[], 0])
})

test('a link is created in a namespace through its file, which is closed afterwards', async (t) => {
  const { root, run } = await direct(t)
  await assert.rejects(run('ip link add gw0 netns sk-a type bridge'), /no such file or directory/)
  root.write('/run/netns/sk-a')
  assert.equal(await run('ip link add gw0 netns sk-a type bridge'), '')
  assert.deepEqual(root.openFiles(), [])
})

test('the real program runs every command that has no translation', async (t) => {
  const { kernel, real, run } = await direct(t)
  for (const [command, input] of [
    ['ip -j addr show'],
    ['ip link set a up arp off'],
    ['ip link delete dev a type veth'],
    ['ip -6 link delete dev a'],
    ['ip -force -batch -', 'link set a up\nrule add pref 1'],
    ['nsenter ip link set a up'],
    ['env sysctl -q -w a=1'],
  ] as const) {
    assert.equal(await run(command, input), 'output')
    assert.deepEqual(real.take(), [input === undefined ? command : `${command}\n${input}`])
  }
  assert.deepEqual(kernel.requests, [])
})

test("the deletion of a link reports the kernel's refusal, unless the link is already reported as gone", async (t) => {
  const { kernel, run } = await direct(t)
  const remove = () => run('ip -n sk-a link delete dev veth1')
  assert.equal(await remove(), '')
  assert.deepEqual(
    kernel.requests.map(({ type, payload }) => [type, attributeText(decodeAttributes(payload, 16).get(3))]),
    [[17, 'veth1']],
  )
  kernel.respond = () => [errorMessage(ENODEV)]
  await assert.rejects(remove(), { stderr: 'Cannot find device "veth1"' })

  // The notifications arrive while the kernel still works on the request.
  const during = (...messages: ReturnType<typeof linkMessage>[]) =>
    t.mock.method(
      NetlinkSocket.prototype,
      'requestInPool',
      async () => {
        kernel.notify('route', '/run/netns/sk-a', ...messages)
        await settle()
        return [new SystemCallError('netlink', EINVAL)]
      },
      { times: 1 },
    )
  const others = [linkMessage(5, 'veth1'), linkMessage(6, 'veth2', 'up', 17)]
  during(...others)
  await assert.rejects(remove(), { stderr: 'invalid argument' })
  assert.equal(kernel.openSockets, 0)
  during(...others, linkMessage(5, 'veth1', 'up', 17))
  assert.equal(await remove(), '')
  await settle()
})

test('at most two links are deleted at once, so that other work still gets a thread', async (t) => {
  const { run } = await direct(t)
  const waiting: (() => void)[] = []
  t.mock.method(
    NetlinkSocket.prototype,
    'requestInPool',
    () => new Promise((end) => waiting.push(() => end([]))),
  )
  const deletions = ['a', 'b', 'c', 'd'].map((name) => run(`ip link delete dev ${name}`))
  for (let round = 0; round < 2; round++) {
    await settle()
    assert.equal(waiting.length, 2)
    for (const finish of waiting.splice(0)) finish()
  }
  await Promise.all(deletions)
})

test('sysctls are written to their files, and a missing one does not stop the others', async (t) => {
  const { root, run } = await direct(t)
  const paths = ['/proc/sys/net/ipv4/ip_forward', '/proc/sys/net/ipv4/conf/a/rp_filter']
  for (const path of paths) root.write(path, '0')
  await assert.rejects(run('sysctl -q -w net.missing=1 net.ipv4.ip_forward=1'), {
    stderr: /^net\.missing: [^\n]*$/,
  })
  assert.equal(await run('nsenter --net=/run/netns/sk-a sysctl -q -w net.ipv4.conf.a.rp_filter=2'), '')
  assert.deepEqual([paths.map(root.read), root.openFiles()], [['1', '2'], []])
})
