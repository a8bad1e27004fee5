import assert from 'node:assert/strict'
import { test } from 'node:test'
import { defaultSwarmSpec } from '../../../../src/model/cluster/cluster-defaults.js'
import { completeSwarmSpec } from '../../../../src/model/cluster/swarm-update.js'
import type { SwarmSpec } from '../../../../src/model/spec/index.js'
import { createRootCa } from '../../../../src/ca/index.js'
import { normaliseSwarmSpec } from '../../../../src/manager/control/swarm.js'
import { Fixture, assertFails, assertRpcFails } from './fixture.js'

const autolock = { EncryptionConfig: { AutoLockManagers: true } }

async function newSwarm() {
  const f = new Fixture()
  await f.addCluster()
  const cluster = () => f.get('clusters', 'clusterid')
  const update = (spec: SwarmSpec, more: object = {}) =>
    f.control.updateSwarm({
      version: cluster().version,
      spec,
      rotateWorkerToken: false,
      rotateManagerToken: false,
      rotateManagerUnlockKey: false,
      ...more,
    })
  return { cluster, update }
}

const protectedSpec = {
  ...defaultSwarmSpec,
  ...autolock,
  Labels: { team: 'a', 'skep.allow': 'none', 'skep.notify': 'https://chat.example.org/KEY' },
  TaskDefaults: { LogDriver: { Name: 'journald' } },
}

test('a spec that lacks sections keeps all that it omits', async () => {
  const { cluster, update } = await newSwarm()
  await update(protectedSpec)
  const { spec, unlockKey, notify } = cluster()
  await update({ CAConfig: defaultSwarmSpec.CAConfig })
  assert.deepEqual([cluster().spec, cluster().unlockKey, cluster().notify], [spec, unlockKey, notify])
  await update({ EncryptionConfig: { AutoLockManagers: false } })
  assert.equal(cluster().unlockKey, undefined)
})

test('the CA keeps its settings when a partial spec names only the expiry', () => {
  const CAConfig = { ForceRotate: 2, ExternalCAs: [{ Protocol: 'cfssl', URL: 'https://ca.test' }] }
  const current = { ...defaultSwarmSpec, CAConfig }
  const sent = { CAConfig: defaultSwarmSpec.CAConfig }
  assert.deepEqual(completeSwarmSpec(sent, current).CAConfig, { ...CAConfig, ...sent.CAConfig })
  assert.deepEqual(completeSwarmSpec(defaultSwarmSpec, current).CAConfig, sent.CAConfig)
})

test('a whole spec replaces all but the labels of Skep, which an empty value removes', async () => {
  const { cluster, update } = await newSwarm()
  await update(protectedSpec)
  await update({ ...defaultSwarmSpec, Labels: { other: '', 'skep.allow': '' } })
  const Labels = { other: '', 'skep.notify': 'https://chat.example.org/(hidden)' }
  assert.deepEqual(cluster().spec, { ...defaultSwarmSpec, Labels })
  assert.equal(cluster().notify?.url, 'https://chat.example.org/KEY')
  await assert.rejects(update({ Labels: { 'skep.notfy': '' } }), /Did you mean skep.notify/)
  await update(defaultSwarmSpec, { isComplete: true })
  assert.deepEqual([cluster().spec, cluster().notify], [defaultSwarmSpec, undefined])
})

test('an invalid spec of the swarm is refused', async () => {
  const { cluster, update } = await newSwarm()
  const before = cluster()
  await assertFails(update({ Name: 'other' }), 'InvalidArgument', 'swarm spec must be named "default"')
  await assertFails(
    update({ CAConfig: { ExternalCAs: [{ Protocol: 'zz', URL: 'https://x' }] } }),
    'InvalidArgument',
    'invalid protocol: "zz"',
  )
  await assertFails(update({ CAConfig: { ExternalCAs: [{}] } }), 'InvalidArgument', 'invalid protocol: ""')
  await assertRpcFails(
    update({ CAConfig: { NodeCertExpiry: 1 } }),
    'InvalidArgument',
    'minimum certificate expiry time is: 1h0m0s',
  )
  await assertRpcFails(
    update({ Dispatcher: { HeartbeatPeriod: -5 } }),
    'InvalidArgument',
    'heartbeat time period cannot be a negative duration',
  )
  await assertRpcFails(
    update({ CAConfig: { SigningCAKey: 'zz' } }),
    'InvalidArgument',
    'if a signing CA key is provided, the signing CA cert must also be provided',
  )
  await assertRpcFails(update({}, { version: 99 }), 'Unknown', 'update out of sequence')
  assert.deepEqual(cluster(), before)
})

test('a signing key never gets into the spec', async () => {
  const { cluster, update } = await newSwarm()
  await update({ CAConfig: { SigningCACert: 'not PEM' } })
  assert.deepEqual(cluster().spec.CAConfig, defaultSwarmSpec.CAConfig)
})

test('each join token can be rotated alone', async () => {
  const { cluster, update } = await newSwarm()
  await update(defaultSwarmSpec, { rotateWorkerToken: true })
  const first = cluster().joinTokens
  assert.match(first.worker, /^SWMTKN-1-[0-9a-z]{50}-[0-9a-z]{25}$/)
  assert.equal(first.manager, 'm')
  await update(defaultSwarmSpec, { rotateManagerToken: true })
  const second = cluster().joinTokens
  assert.equal(second.worker, first.worker)
  assert.match(second.manager, /^SWMTKN-1-/)
})

test('autolock creates a key, keeps it, rotates it on request, and deletes it', async () => {
  const { cluster, update } = await newSwarm()
  const key = () => cluster().unlockKey
  await update(defaultSwarmSpec, { rotateManagerUnlockKey: true })
  assert.equal(key(), undefined)
  await update(autolock)
  const first = key()
  assert.equal(Buffer.from(first ?? '', 'base64').length, 32)
  await update(autolock)
  assert.equal(key(), first)
  await update(autolock, { rotateManagerUnlockKey: true })
  assert.notEqual(key(), first)
  assert.equal(Buffer.from(key() ?? '', 'base64').length, 32)
  await update(defaultSwarmSpec)
  assert.equal(key(), undefined)
})

test('the protocol of an external CA ignores case', () => {
  const ExternalCAs = [{ Protocol: 'CFSSL', URL: 'https://ca.example' }]
  const spec = normaliseSwarmSpec({ CAConfig: { ExternalCAs } })
  assert.equal(spec.CAConfig?.ExternalCAs?.[0]?.Protocol, 'cfssl')
})

test('a rotation starts from the root that managers wrote while it was being prepared', async () => {
  const f = new Fixture()
  const [old, present] = [createRootCa(f.env), createRootCa(f.env)]
  const { version } = await f.addCluster({ rootCa: { ...old, lastForcedRotation: 0 } })
  const updated = f.control.updateSwarm({
    version: version + 1,
    spec: { CAConfig: { ForceRotate: 1 } },
    rotateWorkerToken: false,
    rotateManagerToken: false,
    rotateManagerUnlockKey: false,
  })
  await f.write((tx) => tx.update('clusters', 'clusterid', { rootCa: { ...present, lastForcedRotation: 0 } }))
  await updated
  const { certPem, rotation } = f.get('clusters', 'clusterid').rootCa
  assert.equal(certPem, present.certPem)
  assert.notEqual(rotation, undefined)
})
