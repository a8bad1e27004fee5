import assert from 'node:assert/strict'
import { createSocket, Socket } from 'node:dgram'
import { once } from 'node:events'
import { test } from 'node:test'
import { NetlinkSocket } from '../../../../../src/worker/dataplane/netlink/socket.js'
import { probeHost, ProbeResponder } from '../../../../../src/worker/dataplane/peers/host-probe.js'
import { TransactionCounter } from '../../../../../src/worker/dataplane/watch/nft-events.js'
import { SimulatedEnv } from '../../../../lib/fakes/simulated-env.js'
import { FakeNetlink } from '../fake-netlink.js'
import { ScriptedPrograms } from '../scripted-programs.js'

test("the rule is loaded again only after a failure or another program's change", async (t) => {
  const env = new SimulatedEnv()
  void new FakeNetlink(t)
  const onReadable = t.mock.method(NetlinkSocket.prototype, 'onReadable', () => undefined)
  t.mock.getter(TransactionCounter.prototype, 'count', () => 1)
  let transactions = 0
  t.mock.method(TransactionCounter.prototype, 'take', () => transactions)
  const runner = new ScriptedPrograms({ nft: new Error('refused') })
  const responder = new ProbeResponder(env, runner)
  const loadsAfter = async (count: number) => {
    transactions = count
    onReadable.mock.calls[0]?.arguments[0]?.()
    await env.advanceAsync(100_000)
    return runner.take(/dport/).length
  }
  await responder.respondAs({ nodeId: 'n', port: 4789 })
  runner.outputs['nft'] = ''
  await env.advanceAsync(100_000)
  assert.equal(runner.take().length, 2)
  assert.deepEqual([await loadsAfter(1), await loadsAfter(1), await loadsAfter(1)], [0, 1, 0])
  await responder.remove()
  await loadsAfter(5)
  assert.equal(await loadsAfter(5), 0)
  await responder.close()
})

test("a probe carries the bytes that its node's rule matches, and ends when it is aborted", async (t) => {
  const host = createSocket('udp4').bind(0, '127.0.0.1')
  t.after(() => host.close())
  await once(host, 'listening')
  const node = { nodeId: 'n', port: host.address().port }
  const runner = new ScriptedPrograms()
  void new FakeNetlink(t)
  const responder = new ProbeResponder(new SimulatedEnv(), runner)
  await responder.respondAs(node)
  await responder.close()
  const abort = new AbortController()
  const isUp = probeHost(node, '127.0.0.1', abort.signal)
  const [payload] = (await once(host, 'message')) as [Buffer]
  assert.equal(payload.toString('latin1', 0, 4), 'skep')
  assert.deepEqual(runner.take().join().match(/0x\w+/g), Array(2).fill(`0x${payload.toString('hex')}`))
  abort.abort()
  assert.equal(await isUp, false)
})

test("only the rule's own ICMP error shows that a host is up", async (t) => {
  const connect = t.mock.method(Socket.prototype, 'connect', () => undefined)
  for (const [addr, syscall, code, expected] of [
    ['192.0.2.2', 'recvmsg', 'ENOPROTOOPT', true],
    ['192.0.2.2', 'recvmsg', 'ECONNREFUSED', false],
    ['fd00::2', 'recvmsg', 'EACCES', true],
    ['fd00::2', 'connect', 'EACCES', false],
  ] as const) {
    const isUp = probeHost({ nodeId: 'n', port: 4789 }, addr, new AbortController().signal)
    const socket: unknown = connect.mock.calls.at(-1)?.this
    assert.ok(socket instanceof Socket)
    socket.emit('error', { syscall, code })
    assert.equal(await isUp, expected)
    assert.throws(() => socket.close(), /Not running/)
  }
})
