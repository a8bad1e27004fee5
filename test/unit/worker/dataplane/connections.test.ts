import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  forgetConnections,
  forgetPendingConnections,
  isOneOf,
  resetConnections,
} from '../../../../src/worker/dataplane/apply/connections.js'
import { UdpFlows } from '../../../../src/worker/dataplane/apply/udp-flows.js'
import type { ConntrackEntry } from '../../../../src/worker/dataplane/netlink/conntrack.js'
import { emptyNamespace, type UdpDestination } from '../../../../src/worker/dataplane/plan/desired.js'
import { aConnection, clientAddress, ScriptedKernel } from './scripted-kernel.js'

const tracking = (...tracked: readonly ConntrackEntry[]) => Object.assign(new ScriptedKernel(), { tracked })
const deletedIn = (kernel: ScriptedKernel) =>
  kernel.take(/forget/).map((call) => call.replace(/.*forget /, ''))

test('a removed container loses its connections, except closed ones, whose ports a client may be reusing', async () => {
  const kernel = tracking(
    aConnection('ESTABLISHED', '10.0.0.1'),
    aConnection('TIME_WAIT', '10.0.0.1'),
    aConnection('ESTABLISHED', '10.0.0.3'),
    aConnection('udp', 'fd00::1'),
  )
  await forgetConnections(kernel, 'sk-a', isOneOf(['10.0.0.1', 'fd00::0:1']))
  assert.deepEqual(deletedIn(kernel), ['ESTABLISHED 10.0.0.1:80', 'udp fd00::1:80'])
  await forgetConnections(kernel, 'sk-a', isOneOf([clientAddress]))
  assert.equal(deletedIn(kernel).length, 3)
})

test('on the host, only the targets of translations lose their connections', async () => {
  const kernel = tracking(aConnection('udp', '10.0.0.1'), aConnection('udp', '10.0.0.2', '10.0.0.2'))
  await forgetConnections(kernel, undefined, () => true)
  assert.deepEqual(deletedIn(kernel), ['udp 10.0.0.1:80'])
})

test('an unreachable container keeps the connections that it has accepted', async () => {
  const kernel = tracking(
    ...(['ESTABLISHED', 'SYN_SENT', 'udp'] as const).map((kind) => aConnection(kind, '10.0.0.1')),
  )
  await forgetPendingConnections(kernel, 'sk-a', isOneOf(['10.0.0.1']))
  assert.deepEqual(deletedIn(kernel), ['SYN_SENT 10.0.0.1:80', 'udp 10.0.0.1:80'])
})

test('the other end of an open connection is tickled, unless another node does that, or it may be a server outside', async () => {
  const open = aConnection('ESTABLISHED', '10.0.0.1')
  const kernel = tracking(open, { ...open, hasZone: true }, aConnection('SYN_SENT', '10.0.0.1'))
  await resetConnections(kernel, 'sk-a', isOneOf(['10.0.0.1']))
  await resetConnections(kernel, 'sk-b', isOneOf([clientAddress]))
  await resetConnections(kernel, 'sk-gateway', isOneOf([clientAddress]))
  assert.deepEqual(kernel.take(/tickle/), [`sk-a: tickle ${clientAddress}`, 'sk-b: tickle 10.0.0.1'])
})

const flow = (address: string, port: number, server = address) => aConnection('udp', server, address, port)

test('UDP flows that began before their destination was served are deleted once', async () => {
  const kernel = tracking(
    flow('10.0.0.1', 53),
    flow('10.0.0.1', 53, '172.18.0.2'),
    aConnection('ESTABLISHED', '10.0.0.1', '10.0.0.1', 53),
    flow('8.8.8.8', 53),
    flow('10.0.0.1', 54),
    flow('10.0.2.2', 7),
    flow('10.0.2.3', 7, '10.0.2.9'),
    flow('127.0.0.2', 55),
  )
  kernel.outputs['addr show'] = '2: eth0    inet 10.0.0.1/24 scope global'
  const flows = new UdpFlows(undefined, kernel)
  const served = [
    { port: 53 },
    { address: '10.0.2.2' },
    { address: '10.0.2.3' },
    { address: '127.0.0.2', port: 55 },
  ].map((one) => ({ family: 'ipv4' as const, ...one }))
  const deleted = async (udpDestinations: readonly UdpDestination[]) => {
    await flows.update({ ...emptyNamespace, udpDestinations })
    return deletedIn(kernel)
  }
  const expected = ['udp 10.0.0.1:53', 'udp 10.0.2.2:7', 'udp 127.0.0.2:55']
  assert.deepEqual(await deleted(served), expected)
  assert.deepEqual(await deleted(served), [])
  flows.invalidate()
  assert.deepEqual(await deleted(served), expected)
  assert.deepEqual(await deleted(served.slice(1)), ['udp 172.18.0.2:53'])
})

test("a UDP destination concerns only its family's flows, and addresses are read only if its port has flows", async () => {
  const kernel = tracking(flow('fd00::1', 53))
  kernel.outputs['addr show'] = '2: eth0    inet6 fd00::1/64 scope global'
  const calls = async (family: UdpDestination['family']) => {
    await new UdpFlows(undefined, kernel).update({
      ...emptyNamespace,
      udpDestinations: [{ family, port: 53 }],
    })
    return kernel.take()
  }
  assert.deepEqual(await calls('ipv4'), ['host: connections'])
  assert.deepEqual(await calls('ipv6'), [
    'host: connections',
    'ip -o addr show',
    'host: forget udp fd00::1:53',
  ])
})
