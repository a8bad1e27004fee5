import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import {
  certificateIdentity,
  createCsr,
  createJoinToken,
  createRootCa,
  createSigner,
  generateKey,
  parseCertificate,
  publicKeyDer,
  type NodeIdentity,
} from '../../../../src/ca/index.js'
import { silentLog } from '../../../../src/env/log.js'
import { systemEnv } from '../../../../src/env/system.js'
import { CaServer } from '../../../../src/manager/ca/ca-server.js'
import { defaultSwarmSpec } from '../../../../src/model/cluster/cluster-defaults.js'
import { latestClusterVersion } from '../../../../src/model/cluster/cluster-version.js'
import { epoch } from '../../../../src/model/cluster/data-format.js'
import type { Cluster } from '../../../../src/model/objects.js'
import { newImportedRoot, signCertificate } from '../../../lib/fakes/certificates.js'
import { CfsslServer } from '../../../lib/servers/cfssl-server.js'
import { instantStore } from '../../../lib/fakes/instant-store.js'
import { newNode } from '../../ca/helpers.js'
import { realEnv } from '../../../lib/cluster/real-env.js'
import type { CertificateRequest } from '../../../../src/wire/calls/manager-calls.js'

// External CAs are real servers, and OpenSSL compares dates with the machine's clock.
const env = systemEnv(silentLog)
const clusterId = 'cluster1'

async function newSwarm(root = createRootCa(env), fields: Partial<Cluster> = {}) {
  const store = instantStore(env)
  await store.update((tx) => {
    tx.create('clusters', {
      id: clusterId,
      spec: defaultSwarmSpec,
      rootCa: { ...root, lastForcedRotation: 0 },
      joinTokens: {
        worker: createJoinToken(env, root.certPem),
        manager: createJoinToken(env, root.certPem),
      },
      defaultAddressPools: null,
      subnetSize: 24,
      dataPathPort: 4789,
      blacklistedCertificates: {},
      ...fields,
    })
  })
  const credentials = newNode(env, createSigner(root.certPem, root.keyPem))
  const ca = new CaServer(env, store, () => credentials)
  const cluster = () => {
    const found = store.view.clusters.get(clusterId)
    assert.ok(found)
    return found
  }
  const update = (patch: Partial<Cluster>) =>
    store.update((tx) => {
      tx.update('clusters', clusterId, patch)
    })
  return { store, ca, cluster, update }
}

const newRequest = (fields: Partial<CertificateRequest> = {}): CertificateRequest => ({
  csrPem: createCsr(generateKey(realEnv)),
  epoch,
  clusterVersion: latestClusterVersion,
  ...fields,
})

test('a node of a development build cannot join', async () => {
  const { store, ca, cluster } = await newSwarm()
  const { epoch: _, ...request } = newRequest({ token: cluster().joinTokens.manager, clusterVersion: 4 })
  await assert.rejects(ca.issue(request, undefined), /an earlier build of skepd, .* install the build/)
  assert.equal(store.view.nodes.size, 0)
})

test('the token decides the role of a node, and a repeated request gets the same node', async () => {
  const { store, ca, cluster } = await newSwarm()
  const { worker, manager } = cluster().joinTokens
  for (const [role, token] of [['worker', worker] as const, ['manager', manager] as const]) {
    const key = generateKey(realEnv)
    const request = newRequest({ csrPem: createCsr(key), token, availability: 'drain' })
    const issued = await ca.issue(request, undefined)
    const certificate = parseCertificate(issued.certificatePem)
    assert.deepEqual(certificateIdentity(certificate), { nodeId: issued.nodeId, role, clusterId })
    assert.deepEqual(certificate.publicKeyDer, publicKeyDer(key))
    const node = store.view.nodes.get(issued.nodeId)
    assert.deepEqual(node?.spec, { Labels: {}, Role: role, Availability: 'drain' })
    assert.equal(node.certificate?.status, 'issued')
    assert.equal((await ca.issue(request, undefined)).nodeId, issued.nodeId)
  }
  assert.equal(store.view.nodes.size, 2)
})

test('a second node cannot join an encrypted swarm whose first node has no WireGuard', async () => {
  const { store, ca, cluster, update } = await newSwarm(createRootCa(env), { encryptsByDefault: true })
  const join = () => ca.issue(newRequest({ token: cluster().joinTokens.worker, simulated: false }), undefined)
  const { nodeId } = await join()
  const report = (key: { publicKey?: string }) =>
    store.update((tx) => tx.update('nodes', nodeId, { dataPath: { addr: '', ...key } }))
  await report({})
  await assert.rejects(join(), new RegExp(`${nodeId} has no WireGuard.*wireguard-tools.*skep.encrypt=off`))
  assert.equal(store.view.nodes.size, 1)
  await report({ publicKey: 'key' })
  await join()
  await report({})
  await update({ spec: { Labels: { 'skep.encrypt': 'off' } } })
  await join()
})

test('a request without a valid token is refused', async () => {
  const { ca, cluster } = await newSwarm()
  const expected = {
    code: 'InvalidArgument',
    message: 'rpc error: code = InvalidArgument desc = A valid join token is necessary to join this cluster',
  }
  await assert.rejects(ca.issue(newRequest(), undefined), expected)
  const cut = cluster().joinTokens.worker.slice(0, -1)
  await assert.rejects(ca.issue(newRequest({ token: cut }), undefined), expected)
  await assert.rejects(ca.issue({ csrPem: 'zz', epoch, token: cluster().joinTokens.worker }, undefined), {
    code: 'InvalidArgument',
  })
})

test('a manager whose cluster port is in use cannot join, but a worker can', async () => {
  const { store, ca, cluster } = await newSwarm()
  const { worker, manager } = cluster().joinTokens
  const cannotListen = 'could not listen on 10.0.0.2:2377 for cluster traffic: it is taken'
  await assert.rejects(ca.issue(newRequest({ token: manager, cannotListen }), undefined), {
    message: cannotListen,
  })
  assert.equal(store.view.nodes.size, 0)
  await ca.issue(newRequest({ token: worker, cannotListen }), undefined)
  assert.equal(store.view.nodes.size, 1)
})

test('simulated and real nodes share a swarm only if its label allows it', async () => {
  for (const simulated of [true, false]) {
    const { store, ca, cluster, update } = await newSwarm()
    const join = (simulated: boolean) =>
      ca.issue(newRequest({ token: cluster().joinTokens.worker, simulated }), undefined)
    const { nodeId } = await join(!simulated)
    const dataPath = { addr: '', ...(!simulated && { simulated: true as const }) }
    await store.update((tx) => void tx.update('nodes', nodeId, { dataPath }))
    await assert.rejects(join(simulated), /this node is (simulated|real), but .*skep.simulated-nodes=allow/)
    await join(!simulated)
    await update({ spec: { ...defaultSwarmSpec, Labels: { 'skep.simulated-nodes': 'allow' } } })
    await join(simulated)
    assert.equal(store.view.nodes.size, 3)
  }
})

test('a renewal takes role and expiry from the store, and a removed node must join again', async () => {
  const { store, ca, cluster, update } = await newSwarm()
  const first = await ca.issue(newRequest({ token: cluster().joinTokens.worker }), undefined)
  const { nodeId } = first
  await store.update((tx) => {
    tx.update('nodes', nodeId, { role: 'manager' })
  })
  await update({ spec: { ...defaultSwarmSpec, CAConfig: { NodeCertExpiry: 3600e9 } }, unlockKey: 'a2V5' })
  const peer: NodeIdentity = { nodeId, role: 'worker', clusterId }
  const askedMs = env.nowMs()
  const renewed = await ca.issue(newRequest(), peer)
  const certificate = parseCertificate(renewed.certificatePem)
  assert.equal(certificateIdentity(certificate).role, 'manager')
  // A certificate has whole seconds.
  const issuedMs = certificate.notAfterMs - 3600 * 1000
  assert.ok(
    issuedMs > askedMs - 1000 && issuedMs <= env.nowMs(),
    `asked at ${askedMs}, issued at ${issuedMs}`,
  )
  // The renewed certificate starts later, although both were issued in the same second, so managers can order them.
  assert.ok(certificate.notBeforeMs > parseCertificate(first.certificatePem).notBeforeMs)
  assert.equal(renewed.unlockKey, 'a2V5')
  assert.equal(renewed.unlockKeyVersion, cluster().version)

  await assert.rejects(ca.issue(newRequest(), { ...peer, nodeId: 'gone' }), {
    code: 'NotFound',
    message: /node gone not found when attempting to renew certificate$/,
  })
  await update({ blacklistedCertificates: { [nodeId]: env.nowMs() + 1000 } })
  await assert.rejects(ca.issue(newRequest(), peer), { message: /A valid join token is necessary/ })
  const joined = await ca.issue(newRequest({ token: cluster().joinTokens.worker }), peer)
  assert.notEqual(joined.nodeId, nodeId)
  assert.equal(joined.unlockKey, undefined)
})

async function externally(t: TestContext) {
  const root = newImportedRoot('ec')
  const server = await CfsslServer.start(root)
  t.after(() => server.stop())
  const CAConfig = { ExternalCAs: [{ Protocol: 'cfssl' as const, URL: server.url, CACert: root.certPem }] }
  const spec = { ...defaultSwarmSpec, CAConfig }
  const swarm = await newSwarm(root, { spec, rootCa: { certPem: root.certPem, lastForcedRotation: 0 } })
  return { ...swarm, server, root }
}

test('an external CA signs first certificates and renewals', async (t) => {
  const { ca, cluster, server, store } = await externally(t)
  const joined = await ca.issue(newRequest({ token: cluster().joinTokens.manager }), undefined)
  const peer = certificateIdentity(parseCertificate(joined.certificatePem))
  assert.deepEqual(peer, { nodeId: joined.nodeId, role: 'manager', clusterId })
  assert.deepEqual(parseCertificate(joined.certificatePem).dnsNames, [
    'swarm-manager',
    joined.nodeId,
    'swarm-ca',
  ])
  await ca.issue(newRequest(), peer)
  assert.deepEqual(server.signed, [joined.nodeId, joined.nodeId])
  assert.equal(store.view.nodes.get(joined.nodeId)?.certificate?.status, 'issued')
})

test('no node is created if the external CA refuses or is unreachable', async (t) => {
  const { ca, cluster, server, store, root } = await externally(t)
  const join = () => ca.issue(newRequest({ token: cluster().joinTokens.worker }), undefined)
  const errors = [{ code: 1, message: 'not today' }]
  server.refusal = {
    status: 200,
    body: JSON.stringify({ success: false, result: null, errors, messages: [] }),
  }
  await assert.rejects(join(), {
    code: 'Unknown',
    message:
      /the external CA gave node \w{25} no certificate: response errors: \[\{code: 1, message: not today\}\]/,
  })
  server.refusal = { status: 502, body: 'bad gateway' }
  await assert.rejects(join(), {
    code: 'Unavailable',
    message: /unexpected status code in CSR response: 502/,
  })
  server.refusal = { status: 200, body: 'no JSON' }
  await assert.rejects(join(), { code: 'Unavailable', message: /unable to parse JSON response/ })
  const certificate = signCertificate(
    { subject: { commonName: 'somebody' }, publicKeyDer: publicKeyDer(generateKey(realEnv)) },
    root,
  )
  server.refusal = { status: 200, body: JSON.stringify({ success: true, result: { certificate } }) }
  await assert.rejects(join(), /no certificate/)
  assert.equal(store.view.nodes.size, 0)
  server.refusal = undefined
  await join()
  assert.equal(store.view.nodes.size, 1)
})

test('without a key and an external CA, the error says what to do', async () => {
  const { certPem } = createRootCa(env)
  const { ca, cluster } = await newSwarm(undefined, { rootCa: { certPem, lastForcedRotation: 0 } })
  await assert.rejects(ca.issue(newRequest({ token: cluster().joinTokens.worker }), undefined), {
    code: 'Unavailable',
    message: /docker swarm update --external-ca/,
  })
})
