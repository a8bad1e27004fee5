import assert from 'node:assert/strict'
import { test } from 'node:test'
import { planInit } from '../../../../src/node/setup/init-request.js'
import { planJoin } from '../../../../src/node/setup/join-request.js'
import { leaveRefusal, explainNoManager } from '../../../../src/node/membership/refusals.js'

const ListenAddr = '0.0.0.0:2377'
const card = (name: string, address: string) => ({
  name,
  addresses: [address],
  isLoopback: false,
  isDevice: true,
})
const cards = [card('eth0', '10.0.0.5'), card('eth1', '10.1.0.5')]

test('an init request gets the defaults of Docker', () => {
  const settings = (fields: Parameters<typeof planInit>[0]) => {
    const { availability, addressPools, subnetSize, dataPathPort } = planInit({ ListenAddr, ...fields })
    return [availability, addressPools, subnetSize, dataPathPort]
  }
  assert.deepEqual(settings({}), ['active', ['10.0.0.0/8'], 24, 4789])
  const empty = { Availability: '', DefaultAddrPool: [], SubnetSize: 0, DataPathPort: 0, Spec: { Name: '' } }
  assert.deepEqual(settings(empty), ['active', null, 24, 4789])
  const DefaultAddrPool = ['10.7.0.0/29']
  for (const DataPathPort of [1024, 49151]) {
    const request = { Availability: 'Pause', DefaultAddrPool, SubnetSize: 29, Spec: { Name: 'default' } }
    assert.deepEqual(settings({ ...request, DataPathPort }), ['pause', DefaultAddrPool, 29, DataPathPort])
  }
  assert.equal(planInit({ ListenAddr }).spec.EncryptionConfig?.AutoLockManagers, false)
})

test('an init request with a wrong value is refused', () => {
  const cases: readonly (readonly [Parameters<typeof planInit>[0], RegExp])[] = [
    [{ ListenAddr: '' }, /invalid ListenAddr/],
    [{ Spec: { Name: 'mine' } }, /must be named "default"/],
    [{ Spec: { CAConfig: { NodeCertExpiry: 1e9 } } }, /error updating cluster settings/],
    [{ Availability: 'busy' }, /invalid Availability/],
    [{ SubnetSize: 30 }, /subnet size is out of range/],
    [{ DefaultAddrPool: ['x'] }, /invalid CIDR address/],
    [{ DefaultAddrPool: ['fd00::/64'] }, /invalid CIDR address/],
    [{ DefaultAddrPool: ['10.7.0.0/25'] }, /too small for pool/],
    [{ DataPathPort: 1023 }, /not in valid range/],
    [{ DataPathPort: 49152 }, /not in valid range/],
  ]
  for (const [fields, text] of cases) assert.throws(() => planInit({ ListenAddr, ...fields }), text)
})

test('a joining node leaves its address to the managers if it cannot choose one', () => {
  const request = { ListenAddr, RemoteAddrs: ['manager'], DataPathAddr: 'eth1' }
  const state = { listenAddr: ListenAddr, dataPathAddr: 'eth1' }
  assert.deepEqual(planJoin(request, undefined, cards), {
    address: { host: 'manager', port: 2377 },
    token: '',
    availability: 'active',
    state: { ...state, advertiseAddr: ListenAddr, localAddr: '', advertiseFrom: '' },
  })
  assert.deepEqual(planJoin({ ...request, AdvertiseAddr: 'eth0' }, undefined, cards).state, {
    ...state,
    advertiseAddr: '10.0.0.5:2377',
    localAddr: '10.0.0.5',
    advertiseFrom: 'eth0',
  })
})

test('a join request with a wrong address is refused', () => {
  const cases: readonly (readonly [Parameters<typeof planJoin>[0], RegExp])[] = [
    [{}, /invalid ListenAddr/],
    [{ ListenAddr }, /at least 1 RemoteAddr/],
    [{ ListenAddr, RemoteAddrs: [''] }, /invalid empty address/],
    [{ ListenAddr, RemoteAddrs: [':1'] }, /invalid address/],
    [{ ListenAddr, RemoteAddrs: ['a:b'] }, /invalid address/],
    [{ ListenAddr, RemoteAddrs: ['a'], DataPathAddr: 'eth9' }, /data path address must be/],
  ]
  for (const [request, text] of cases) assert.throws(() => planJoin(request, undefined, cards), text)
})

test('a manager that wants to leave learns whether the others keep their quorum', () => {
  const text = (reachable: number, unreachable: number) => leaveRefusal('active', { reachable, unreachable })
  assert.match(text(1, 0), /the last manager/)
  assert.match(text(1, 1), /leaves 0 managers out of 2/)
  assert.match(text(3, 1), /leaves 2 managers out of 4/)
  assert.match(text(3, 0), /as a manager. The only way/)
  assert.match(explainNoManager('pending', 'manager'), /Manager is being prepared/)
})
