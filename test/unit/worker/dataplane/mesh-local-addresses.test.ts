import assert from 'node:assert/strict'
import type { NetworkInterfaceInfo } from 'node:os'
import { test } from 'node:test'
import { localAddresses } from '../../../../src/worker/dataplane/ports/local-addresses.js'

function info(address: string): NetworkInterfaceInfo {
  const common = { address, netmask: '', mac: '', internal: false, cidr: null }
  return address.includes(':') ? { ...common, family: 'IPv6', scopeid: 0 } : { ...common, family: 'IPv4' }
}

const interfaces = {
  lo: ['127.0.0.1', '::1'].map(info),
  eth0: ['10.0.0.5', 'fd00::5', 'fe80::5'].map(info),
  eth1: ['192.168.1.5'].map(info),
  skwg0: ['243.0.0.1'].map(info),
}

test('ports are published at addresses, subnets and interfaces of the host', () => {
  const at = (...places: readonly string[]) => localAddresses(interfaces, places)
  assert.deepEqual(at(), ['127.0.0.1', '::1', '10.0.0.5', 'fd00::5', '192.168.1.5'])
  assert.deepEqual(at('10.0.0.5', '10.0.0.6'), ['10.0.0.5'])
  assert.deepEqual(at('192.168.0.0/16', 'fd00::/8'), ['fd00::5', '192.168.1.5'])
  assert.deepEqual(at('eth0'), ['10.0.0.5', 'fd00::5'])
  assert.deepEqual(at('eth0', '192.168.1.5'), ['10.0.0.5', 'fd00::5', '192.168.1.5'])
  assert.deepEqual(at('0.0.0.0'), ['127.0.0.1', '10.0.0.5', '192.168.1.5'])
  assert.deepEqual(at('::'), ['::1', 'fd00::5'])
})
