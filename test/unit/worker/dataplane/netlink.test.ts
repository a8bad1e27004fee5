import assert from 'node:assert/strict'
import { readlinkSync } from 'node:fs'
import { constants } from 'node:os'
import { test, type TestContext } from 'node:test'
import { hostKernel } from '../../../../src/worker/dataplane/apply/host-kernel.js'
import { sysctlEntry, type KernelOperation } from '../../../../src/worker/dataplane/netlink/entries.js'
import { addLink, encodeRequest } from '../../../../src/worker/dataplane/netlink/requests.js'
import { cFunction, libc, SystemCallError } from '../../../../src/env/libc.js'
import {
  attributeIp,
  attributeText,
  decodeAttributes,
  decodeMessages,
  encodeMessage,
} from '../../../../src/worker/dataplane/netlink/messages.js'
import { NetlinkSocket } from '../../../../src/worker/dataplane/netlink/socket.js'
import { settle } from '../../../lib/fakes/simulated-env.js'
import { errorMessage, FakeNetlink, linkMessage, messageOf } from './fake-netlink.js'
import { fakeRoot, openFiles } from './fake-root.js'

const { EBADF, EEXIST, EINVAL, ENODEV } = constants.errno
const bytes = (hex: string) => Buffer.from(hex.replaceAll(' ', ''), 'hex')
const empty = Buffer.alloc(0)

test('an operation becomes the header and attributes that rtnetlink defines', () => {
  const [down, up] = ['00'.repeat(16), `${'00'.repeat(8)} 01000000 01000000`]
  const [name, mtu, netns] = ['06000300 61000000', '08000400 78050000', '08001c00 09000000']
  const [ip4, ip6] = ['0a000001', `fd${'00'.repeat(14)}01`]
  const [mac, lladdr] = ['02:53:00:00:00:01', '0a000200 025300000001 0000']
  const mainByDevice = '08000f00 fe000000 08000400 05000000'
  const added = (link: Parameters<typeof addLink>[1], namespace?: string) =>
    addLink(namespace, link, (one) => (one ? 9 : undefined))
  const rule = { kind: 'rule', priority: 5, mark: 1, mask: 3 } as const
  const match = '08000600 05000000 08000a00 01000000 08001000 03000000 05001500 53000000'
  const cases = [
    [linkMessage(0, 'a'), 16, 0, `${up} ${name}`],
    [linkMessage(0, 'a', 1400), 16, 0, `${down} ${name} ${mtu}`],
    [
      added({ kind: 'bridge', name: 'a' }, 'n'),
      16,
      0x600,
      `${down} ${name} ${netns} 10001200 0b000100 6272696467650000`,
    ],
    [
      added({ kind: 'veth', name: 'a', mtu: 1400, peer: { name: 'a', namespace: 'n' } }),
      16,
      0x600,
      `${up} ${name} ${mtu} 40001200 09000100 7665746800000000 30000200 2c000100 ${down} ${name} ${mtu} ${netns}`,
    ],
    [
      added({ kind: 'vxlan', name: 'a', mac, vxlanId: 7, port: 4789, local: '10.0.0.1' }),
      16,
      0x600,
      `${down} ${name} 0a000100 025300000001 0000 34001200 0a000100 76786c616e000000 24000200
       08000100 07000000 08000400 ${ip4} 05000700 00000000 06000f00 12b50000`,
    ],
    [messageOf('addr del 10.0.0.1/24'), 21, 0, `02180000 05000000 08000200 ${ip4} 08000100 ${ip4}`],
    [messageOf('addr replace fd00::1/64'), 20, 0x500, `0a400200 05000000 14000200 ${ip6} 14000100 ${ip6}`],
    [
      encodeRequest({ verb: 'set', entry: { kind: 'route', device: 'a', destination: '10.0.0.1/32' } }, 5),
      24,
      0x500,
      `02200000 0053fd01 00000000 08000100 ${ip4} ${mainByDevice}`,
    ],
    [
      messageOf('route replace 0.0.0.0/0 via 10.0.0.1'),
      24,
      0x500,
      `02000000 00000001 04000000 08000100 00000000 ${mainByDevice} 08000500 ${ip4}`,
    ],
    [messageOf('route del 10.0.0.1/32'), 25, 0, `02200000 0000ff01 00000000 08000100 ${ip4} ${mainByDevice}`],
    [messageOf('route del fd00::1/128'), 25, 0, `0a800000 00000001 00000000 14000100 ${ip6} ${mainByDevice}`],
    [
      messageOf(`neigh del fd00::1 lladdr ${mac}`),
      29,
      0,
      `0a000000 05000000 80000000 14000100 ${ip6} ${lladdr}`,
    ],
    [messageOf(`fdb del ${mac} dst 10.0.0.1`), 29, 0, `07000000 05000000 c0000200 08000100 ${ip4} ${lladdr}`],
    [
      encodeRequest({ verb: 'set', entry: { ...rule, family: 4, action: { table: 7 } } }, 0),
      32,
      0x600,
      `02000000 00000001 00000000 ${match} 08000f00 07000000`,
    ],
    [
      encodeRequest({ verb: 'delete', entry: { ...rule, family: 6, action: { goto: 7 }, not: true } }, 0),
      33,
      0,
      `0a000000 00000002 02000000 ${match} 08000400 07000000`,
    ],
  ] as const
  for (const [request, type, flags, hex] of cases)
    assert.deepEqual(request, { type, flags, payload: bytes(hex.replace('\n', '')) }, hex)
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

test('a failed system call throws, unless the caller expects its error', () => {
  assert.equal(cFunction('int', 'getpid', '')(), process.pid)
  assert.equal(cFunction('int', 'close', 'int', EBADF)(-1), -EBADF)
  assert.throws(() => cFunction('int', 'close', 'int', EINVAL)(-1), {
    message: 'close: EBADF',
    code: 'EBADF',
    reason: 'bad file descriptor',
  })
  assert.equal(new SystemCallError('call', 4000).reason, 'Unknown system error -4000')
})

test('a thread returns to its namespace after work in another one, even if the work fails', (t) => {
  const entered: string[] = []
  t.mock.method(libc, 'setns', (fd: number) => entered.push(readlinkSync(`/proc/self/fd/${fd}`)))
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
    const socket = new NetlinkSocket({ protocol: 'netfilter', ...options })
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
  const socket = new NetlinkSocket({ protocol: 'route', groups: [1] })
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
  const socket = new NetlinkSocket({ protocol: 'route', groups: [1] })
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

/** Fakes a kernel that has the device `a`, with index 5, and refuses to add neighbours. */
function aKernel(t: TestContext) {
  const [root, kernel] = [fakeRoot(t), new FakeNetlink(t)]
  kernel.respond = ({ type, payload }) => {
    if (type === 28) return [errorMessage(EEXIST, 'twice')]
    if (type !== 18) return []
    return [
      attributeText(decodeAttributes(payload, 16).get(3)) === 'a'
        ? linkMessage(5, 'a')
        : errorMessage(ENODEV),
    ]
  }
  return { root, kernel }
}

test('operations continue after a failure, and each error names its operation', async (t) => {
  const { kernel } = aKernel(t)
  const address = (device: string, at: number): KernelOperation => ({
    verb: 'delete',
    entry: { kind: 'address', device, address: `10.0.0.${at}/32` },
  })
  const operations: KernelOperation[] = [
    address('b', 1),
    { verb: 'set', entry: { kind: 'neighbour', device: 'a', address: '10.0.0.2', mac: '02' } },
    ...Array.from({ length: 40 }, (_, at) => address('a', at)),
    { verb: 'bring up', device: 'a' },
  ]
  assert.deepEqual(
    [...(await hostKernel.change('sk-a', operations)).values()].map(({ message }) => message),
    [
      'cannot delete address 10.0.0.1/32 dev b: no such device',
      'cannot set neighbour 10.0.0.2 dev a lladdr 02: file already exists: twice',
    ],
  )
  assert.deepEqual(
    kernel.requests.filter(({ type }) => type !== 18).map(({ payload }) => payload),
    operations.slice(1).map((operation) => encodeRequest(operation, 5).payload),
  )
  assert.equal(kernel.requests.filter(({ type }) => type === 18).length, 2)
  await hostKernel.change(undefined, [])
  assert.deepEqual(
    [kernel.sockets.map(({ namespace }) => namespace), kernel.openSockets],
    [['/run/netns/sk-a'], 0],
  )
})

test("a link is requested from the host's namespace through a file, which is closed afterwards", async (t) => {
  const { root, kernel } = aKernel(t)
  const add = () => hostKernel.addLink('sk-a', { kind: 'bridge', name: 'gw0' })
  await assert.rejects(add(), { code: 'ENOENT' })
  root.write('/run/netns/sk-a')
  await add()
  kernel.respond = () => [errorMessage(EEXIST)]
  await assert.rejects(add(), { code: 'EEXIST', message: 'cannot add link gw0: file already exists' })
  assert.deepEqual([root.openFiles(), kernel.sockets[1]?.namespace], [[], undefined])
})

test("the deletion of a link reports the kernel's refusal, unless the link is already reported as gone", async (t) => {
  const { kernel } = aKernel(t)
  const remove = () => hostKernel.deleteLink('sk-a', 'veth1')
  await remove()
  assert.deepEqual(
    kernel.requests.map(({ type, payload }) => [type, attributeText(decodeAttributes(payload, 16).get(3))]),
    [[17, 'veth1']],
  )
  kernel.respond = () => [errorMessage(ENODEV)]
  await remove()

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
  await assert.rejects(remove(), { message: 'cannot delete link veth1: invalid argument' })
  assert.equal(kernel.openSockets, 0)
  during(...others, linkMessage(5, 'veth1', 'up', 17))
  await remove()
  await settle()
})

test('at most two links are deleted at once, so that other work still gets a thread', async (t) => {
  aKernel(t)
  const waiting: (() => void)[] = []
  t.mock.method(
    NetlinkSocket.prototype,
    'requestInPool',
    () => new Promise((end) => waiting.push(() => end([]))),
  )
  const deletions = ['a', 'b', 'c', 'd'].map((name) => hostKernel.deleteLink(undefined, name))
  for (let round = 0; round < 2; round++) {
    await settle()
    assert.equal(waiting.length, 2)
    for (const finish of waiting.splice(0)) finish()
  }
  await Promise.all(deletions)
})

test('sysctls are written to their files, and a missing one does not stop the others', async (t) => {
  const { root } = aKernel(t)
  const paths = ['/proc/sys/net/ipv4/ip_forward', '/proc/sys/net/ipv4/conf/a/rp_filter']
  for (const path of paths) root.write(path, '0')
  const settings = { 'net.missing': '1', 'net.ipv4.ip_forward': '1', 'net.ipv4.conf.a.rp_filter': '2' }
  const operations = Object.entries(settings).map((pair): KernelOperation => ({
    verb: 'set',
    entry: sysctlEntry(...pair),
  }))
  assert.deepEqual([...(await hostKernel.change('sk-a', operations)).keys()], operations.slice(0, 1))
  assert.deepEqual([paths.map(root.read), root.openFiles()], [['1', '2'], []])
})
