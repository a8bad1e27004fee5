import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import {
  certificateIdentity,
  createSigner,
  issueNodeCertificate,
  parseCertificate,
  parseCsr,
  type NodeRole,
  type Signer,
} from '../../../../src/ca/index.js'
import type { IssuedCertificate } from '../../../../src/wire/calls/manager-calls.js'
import { SwarmError } from '../../../../src/model/errors.js'
import {
  CertificateRenewer,
  type RenewerOptions,
} from '../../../../src/node/membership/certificate-renewer.js'
import { sleep } from '../../../../src/env/env.js'
import { newImportedRoot } from '../../../lib/fakes/certificates.js'
import { SimulatedEnv } from '../../../lib/fakes/simulated-env.js'
import { newNode, newRoot } from '../../ca/helpers.js'

const minuteMs = 60_000
const hourMs = 60 * minuteMs
const dayMs = 24 * hourMs
const identity = { nodeId: 'node1', clusterId: 'cluster1' } as const

/** Creates a renewer with fake managers, which by default issue certificates for 90 days. */
function newRenewer(t: TestContext, options: { readonly expiryMs?: number } = {}) {
  const env = new SimulatedEnv(3)
  const signer = newRoot(env)
  const state = {
    credentials: newNode(env, signer, { role: 'worker', ...options }),
    role: 'worker' as NodeRole,
    /** The monotonic time of each request, in milliseconds. */
    asked: [] as number[],
    renewed: 0,
    unlockKeys: [] as (Buffer | undefined)[],
  }
  const issue = (csrPem: string, by: Signer = signer): IssuedCertificate => ({
    nodeId: identity.nodeId,
    certificatePem: issueNodeCertificate(env, by, {
      ...identity,
      role: state.role,
      publicKeyDer: parseCsr(csrPem),
      expiryMs: 90 * dayMs,
    }),
    rootPem: signer.certificate.pem,
    ...(state.role === 'manager' && { unlockKey: 'a2V5', unlockKeyVersion: 4 }),
  })
  const managers = { respond: (csrPem: string) => Promise.resolve(issue(csrPem)) }
  const keys: RenewerOptions['keys'] = {
    get certificate() {
      return parseCertificate(state.credentials.certificatePem)
    },
    get credentials() {
      return state.credentials
    },
    saveCertificate: (key, certificatePem) => {
      state.credentials = { ...state.credentials, key, certificatePem }
      return Promise.resolve()
    },
    setUnlockKey: (key) => {
      state.unlockKeys.push(key)
      return Promise.resolve('unchanged')
    },
  }
  const renewer = new CertificateRenewer(env, {
    keys,
    request: (csrPem) => {
      state.asked.push(env.monotonicMs())
      return managers.respond(csrPem)
    },
    onRenewed: () => {
      state.renewed++
      return Promise.resolve()
    },
  })
  t.after(() => renewer.stop())
  renewer.start()
  return { env, state, renewer, managers, issue, keys }
}

test('a certificate is renewed with a new key late in its validity period', async (t) => {
  const { env, state, keys } = newRenewer(t)
  const before = keys.certificate
  await env.advanceAsync(44 * dayMs)
  assert.deepEqual(state.asked, [])
  await env.advanceAsync(28 * dayMs)
  assert.equal(state.renewed, 1)
  assert.notDeepEqual(keys.certificate.publicKeyDer, before.publicKeyDer)
  assert.ok(keys.certificate.notAfterMs > before.notAfterMs)
})

test('a forward clock jump makes the renewal due, and a backward jump does not delay it', async (t) => {
  const forward = newRenewer(t)
  await forward.env.advanceAsync(dayMs)
  forward.env.stepClock(80 * dayMs)
  await forward.env.advanceAsync(hourMs)
  assert.equal(forward.state.renewed, 1)
  const back = newRenewer(t)
  await back.env.advanceAsync(dayMs)
  back.env.stepClock(-365 * dayMs)
  await back.env.advanceAsync(72 * dayMs)
  assert.ok(back.state.asked.length > 0)
})

test('a certificate that expired while the node was off is renewed at once', async (t) => {
  const { env, state } = newRenewer(t, { expiryMs: -dayMs })
  await env.advanceAsync(0)
  assert.equal(state.renewed, 1)
})

test('failed renewals are retried with randomized backoff of at most an hour', async (t) => {
  const { env, state, managers, issue } = newRenewer(t, { expiryMs: -dayMs })
  managers.respond = () => Promise.reject(new SwarmError('Unavailable', 'no manager is known'))
  await env.advanceAsync(12 * hourMs)
  const waits = state.asked.map((at, index) => at - (state.asked[index - 1] ?? 0))
  for (const [index, waitMs] of waits.entries()) {
    const boundMs = index === 0 ? 1 : Math.min(5000 + 5000 * 2 ** (index - 1), hourMs)
    assert.ok(waitMs < boundMs, `wait ${index}: ${waitMs} of ${boundMs}`)
  }
  assert.ok(Math.max(...waits) > 30 * minuteMs)
  managers.respond = (csrPem) => Promise.resolve(issue(csrPem))
  await env.advanceAsync(hourMs)
  assert.equal(state.renewed, 1)
})

test('after a change of role, certificates are requested until one has the new role', async (t) => {
  const { env, state, renewer, keys } = newRenewer(t)
  renewer.roleIs('worker')
  await env.advanceAsync(1000)
  assert.equal(state.asked.length, 0)
  // The managers still issue certificates with the old role.
  renewer.roleIs('manager')
  await env.advanceAsync(0)
  assert.equal(state.renewed, 1)
  assert.equal(certificateIdentity(keys.certificate).role, 'worker')
  state.role = 'manager'
  await env.advanceAsync(10_000)
  assert.equal(state.renewed, 2)
  assert.equal(certificateIdentity(keys.certificate).role, 'manager')
  assert.deepEqual(state.unlockKeys, [Buffer.from('key')])
  await env.advanceAsync(dayMs)
  assert.equal(state.renewed, 2)
})

test('a certificate of another root, or for another key, is refused', async (t) => {
  const { env, state, renewer, managers, issue, keys } = newRenewer(t)
  const before = keys.certificate.pem
  const { certPem, keyPem } = newImportedRoot('ec', { nowMs: env.nowMs() })
  managers.respond = (csrPem) => Promise.resolve(issue(csrPem, createSigner(certPem, keyPem)))
  renewer.renewNow()
  await env.advanceAsync(0)
  const { certificatePem } = newNode(env, newRoot(env))
  managers.respond = (csrPem) => Promise.resolve({ ...issue(csrPem), certificatePem })
  renewer.renewNow()
  await env.advanceAsync(0)
  assert.equal(state.asked.length, 2)
  assert.equal(state.renewed, 0)
  assert.equal(keys.certificate.pem, before)
})

test('a stopped renewer requests nothing', async (t) => {
  const { env, state, renewer } = newRenewer(t)
  await renewer.stop()
  renewer.renewNow()
  await env.advanceAsync(100 * dayMs)
  assert.deepEqual(state.asked, [])
})

test('a renewal that is requested during another one follows it', async (t) => {
  const { env, state, renewer, managers, issue } = newRenewer(t)
  managers.respond = (csrPem) => sleep(env, 1000).then(() => issue(csrPem))
  renewer.renewNow()
  await env.advanceAsync(500)
  renewer.renewNow()
  await env.advanceAsync(hourMs)
  assert.deepEqual([state.asked, state.unlockKeys], [[0, 1000], []])
})

test('a certificate that arrives after a stop is not saved', async (t) => {
  const { env, state, renewer, managers, issue } = newRenewer(t)
  managers.respond = (csrPem) => sleep(env, 1000).then(() => issue(csrPem))
  renewer.renewNow()
  await env.advanceAsync(500)
  await Promise.all([renewer.stop(), env.advanceAsync(500)])
  assert.equal(state.renewed, 0)
})

test('a role that is already known starts no renewal, and a renewal can remove the unlock key', async (t) => {
  const { env, state, renewer, managers, issue } = newRenewer(t)
  managers.respond = (csrPem) => Promise.resolve({ ...issue(csrPem), unlockKeyVersion: 5 })
  for (let session = 0; session < 2; session++) {
    renewer.roleIs('manager')
    await env.advanceAsync(0)
  }
  assert.deepEqual([state.asked, state.unlockKeys], [[0], [undefined]])
})

test('a valid certificate for another key is refused', async (t) => {
  const { env, state, renewer, managers, issue } = newRenewer(t)
  const { certificatePem } = state.credentials
  managers.respond = (csrPem) => Promise.resolve({ ...issue(csrPem), certificatePem })
  renewer.renewNow()
  await env.advanceAsync(0)
  assert.deepEqual([state.asked.length, state.renewed], [1, 0])
})
