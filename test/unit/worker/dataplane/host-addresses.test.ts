import assert from 'node:assert/strict'
import { test } from 'node:test'
import { findHostAddresses } from '../../../../src/worker/dataplane/apply/host-addresses.js'
import type { Programs } from '../../../../src/worker/dataplane/apply/programs.js'
import { ScriptedPrograms } from './scripted-programs.js'

const global = (local: string) => ({ local, scope: 'global' })

const host: Programs = {
  run: (_program, args) => {
    const responses: Readonly<Record<string, unknown>> = {
      'addr show': [
        { ifname: 'lo', mtu: 65536, addr_info: [{ local: '127.0.0.1', scope: 'host' }] },
        { ifname: 'eth0', mtu: 9000, addr_info: [global('10.1.0.5'), { local: 'fe80::1', scope: 'link' }] },
        { ifname: 'eth1', mtu: 1500, addr_info: [global('192.0.2.5'), global('2001:db8::5')] },
        { ifname: 'docker0', mtu: 1500, addr_info: [global('172.17.0.1')] },
      ],
      'route show match 172.18.0.1': [
        { dst: 'default', dev: 'eth1' },
        { dst: '172.16.0.0/12', dev: 'docker0' },
      ],
      'route get 10.1.0.6': [{ dev: 'eth0', prefsrc: '10.1.0.5' }],
    }
    return Promise.resolve(JSON.stringify(responses[args.slice(1).join(' ')] ?? []))
  },
}

test('the interface with the address of the data path sets the MTU', async () => {
  assert.deepEqual(await findHostAddresses(host, '10.1.0.5', undefined), {
    underlay: { address: '10.1.0.5', device: 'eth0', mtu: 9000 },
    others: ['192.0.2.5', '2001:db8::5'],
    isDockerGatewayFree: false,
  })
})

test('behind NAT, packets use the source address of the route to a peer', async () => {
  const { underlay } = await findHostAddresses(host, '198.51.100.7', '10.1.0.6')
  assert.deepEqual(underlay, { address: '10.1.0.5', mtu: 9000 })
})

test('an address of this host stays the source, and so does any address if no route to a peer is known', async () => {
  const source = async (address: string, peer?: string) =>
    (await findHostAddresses(host, address, peer)).underlay.address
  assert.deepEqual(
    [await source('192.0.2.5', '10.1.0.6'), await source('198.51.100.7')],
    ['192.0.2.5', '198.51.100.7'],
  )
})

test('the other addresses are the global ones of the interfaces that lead to other hosts', async () => {
  const programs = new ScriptedPrograms({
    'addr show': JSON.stringify([
      { ifname: 'bare', mtu: 1280 },
      { ifname: 'lo', mtu: 65536, addr_info: [global('10.9.9.9'), global('10.9.9.8')] },
      { ifname: 'six', mtu: 1300, addr_info: [global('2001:db8::5'), { scope: 'global' }] },
      { ifname: 'own', mtu: 1400, addr_info: [global('10.2.0.6'), global('10.2.0.5')] },
      { ifname: 'peer', mtu: 1450, addr_info: [global('10.1.0.5')] },
    ]),
    'route show match': '\n',
    '-6 route show default': '[{"dev":"six"},{"dev":"bare"}]',
    'route get 10.1.0.6': '[{"dev":"peer"}]',
    'route get': new Error('Network is unreachable'),
  })
  assert.deepEqual(await findHostAddresses(programs, '10.2.0.5', '10.1.0.6'), {
    underlay: { address: '10.2.0.5', device: 'own', mtu: 1400 },
    others: ['10.1.0.5', '10.2.0.6', '2001:db8::5'],
    isDockerGatewayFree: true,
  })
  // The loopback device is no uplink, and its MTU is too large for UDP.
  assert.deepEqual(await findHostAddresses(programs, '10.9.9.9', '10.3.0.1'), {
    underlay: { address: '10.9.9.9', mtu: 1500 },
    others: ['2001:db8::5'],
    isDockerGatewayFree: true,
  })
})
