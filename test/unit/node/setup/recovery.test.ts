import assert from 'node:assert/strict'
import { test } from 'node:test'
import { defaultSwarmSpec, mergedSwarmSpec } from '../../../../src/model/cluster/cluster-defaults.js'
import { chooseRestoredAddresses } from '../../../../src/node/setup/recovery.js'

const interfaces = [{ name: 'eth0', addresses: ['10.0.0.5'], isLoopback: false, isDevice: true }]
const at = (listenAddr: string, advertiseAddr: string) => ({
  listenAddr,
  advertiseAddr,
  dataPathAddr: '10.0.0.1',
  localAddr: '10.0.0.1',
})
const nothing = { listenAddr: '', advertiseAddr: '' }

test('a restored manager keeps the addresses that this machine has', () => {
  assert.deepEqual(chooseRestoredAddresses(at('0.0.0.0:4000', '10.0.0.5:4000'), nothing, interfaces), {
    listenAddr: '0.0.0.0:4000',
    advertiseAddr: '10.0.0.5:4000',
    dataPathAddr: '',
  })
})

test('a restore on another address needs --advertise-addr, and nothing else', () => {
  const elsewhere = at('10.0.0.1:4000', '10.0.0.1:4000')
  assert.throws(
    () => chooseRestoredAddresses(elsewhere, nothing, interfaces),
    /the backed-up manager had the address 10.0.0.1:4000, which this machine does not have: set --advertise-addr/,
  )
  assert.deepEqual(chooseRestoredAddresses(elsewhere, { ...nothing, advertiseAddr: 'eth0' }, interfaces), {
    listenAddr: '0.0.0.0:4000',
    advertiseAddr: 'eth0',
    dataPathAddr: '',
  })
  const { listenAddr } = chooseRestoredAddresses(
    elsewhere,
    { listenAddr: '10.0.0.5:9', advertiseAddr: '1.2.3.4' },
    interfaces,
  )
  assert.equal(listenAddr, '10.0.0.5:9')
})

test('settings of a forced init are added to the existing ones, and never turn autolock off', () => {
  const spec = {
    ...defaultSwarmSpec,
    Labels: { a: '1' },
    CAConfig: { NodeCertExpiry: 7, ForceRotate: 3 },
    EncryptionConfig: { AutoLockManagers: true },
  }
  assert.deepEqual(mergedSwarmSpec(spec, undefined, false), spec)
  const desired = { Labels: {}, Raft: { ElectionTick: 0 }, CAConfig: { NodeCertExpiry: 0, ForceRotate: 0 } }
  assert.deepEqual(mergedSwarmSpec(spec, desired, false), spec)
  const changed = mergedSwarmSpec(
    defaultSwarmSpec,
    { Labels: { b: '2' }, Raft: { SnapshotInterval: 5 } },
    true,
  )
  assert.deepEqual(changed, {
    ...defaultSwarmSpec,
    Labels: { b: '2' },
    Raft: { ...defaultSwarmSpec.Raft, SnapshotInterval: 5 },
    EncryptionConfig: { AutoLockManagers: true },
  })
})

test('a restored manager keeps its data path address only together with its advertised one', () => {
  const two = [...interfaces, { name: 'eth1', addresses: ['10.1.0.5'], isLoopback: false, isDevice: true }]
  const state = { ...at('127.0.0.2:4000', '10.0.0.5:4000'), dataPathAddr: 'eth1' }
  const kept = { listenAddr: '127.0.0.2:4000', advertiseAddr: '10.0.0.5:4000', dataPathAddr: 'eth1' }
  assert.deepEqual(chooseRestoredAddresses(state, nothing, two), kept)
  assert.equal(chooseRestoredAddresses(state, { ...nothing, advertiseAddr: 'eth0' }, two).dataPathAddr, '')
  assert.deepEqual(chooseRestoredAddresses(at('a:b:c', '0.0.0.0:1'), nothing, two), {
    listenAddr: '0.0.0.0:2377',
    advertiseAddr: '0.0.0.0:1',
    dataPathAddr: '',
  })
})
