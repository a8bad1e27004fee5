import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  createRootCa,
  createSigner,
  parseCertificate,
  type Certificate,
  type NodeRole,
} from '../../../../src/ca/index.js'
import { findNodesWithNewRoles, getCurrentRole } from '../../../../src/manager/members/present-role.js'
import { defaultSwarmSpec } from '../../../../src/model/cluster/cluster-defaults.js'
import type { Node } from '../../../../src/model/objects.js'
import { aNode, newObject } from '../../../lib/fakes/builders.js'
import { instantStore } from '../../../lib/fakes/instant-store.js'
import { SimulatedEnv } from '../../../lib/fakes/simulated-env.js'
import { newNode } from '../../ca/helpers.js'

const env = new SimulatedEnv()
const root = createRootCa(env)
const signer = createSigner(root.certPem, root.keyPem)
const hourMs = 3600_000

/** Issues a certificate for the node `n`, one minute after the previous one. */
function certificate(role: NodeRole, expiryMs = hourMs) {
  env.advance(60_000)
  return parseCertificate(newNode(env, signer, { nodeId: 'n', role, expiryMs }).certificatePem)
}

async function storeWith(node: Partial<Node> | undefined, removed: readonly string[] = []) {
  const store = instantStore(env)
  await store.update((tx) => {
    tx.create('clusters', {
      id: 'cluster1',
      spec: defaultSwarmSpec,
      rootCa: { ...root, lastForcedRotation: 0 },
      joinTokens: { worker: '', manager: '' },
      defaultAddressPools: null,
      subnetSize: 24,
      dataPathPort: 4789,
      blacklistedCertificates: Object.fromEntries(removed.map((id) => [id, 1])),
    })
    if (node !== undefined) tx.create('nodes', newObject(aNode({ id: 'n', ...node })))
  })
  return store
}

const asWorker = certificate('worker')
const asManager = certificate('manager')
const asWorkerAgain = certificate('worker')
const known = ({ pem }: { readonly pem: string }) =>
  ({ certificate: { role: 'worker', status: 'issued', certificatePem: pem } }) as const

const seen = (shown: Certificate) => ({ certificate: shown, nowMs: env.nowMs() })

test("the lower of the stored role and the certificate's role applies, unless the certificate is newer", async () => {
  const cases = [
    ['a manager', { role: 'manager', ...known(asManager) }, asManager, 'manager'],
    ['promoted, and has no new certificate yet', { role: 'manager', ...known(asWorker) }, asWorker, 'worker'],
    ['promoted while this manager was away', { role: 'worker', ...known(asWorker) }, asManager, 'manager'],
    ['demoted, and has no new certificate yet', { role: 'worker', ...known(asManager) }, asManager, 'worker'],
    ['demoted, and shows its old one', { role: 'worker', ...known(asWorkerAgain) }, asManager, 'worker'],
    ['demoted, and another manager names it', { role: 'worker', ...known(asWorker) }, undefined, 'worker'],
    ['a witness, whatever it shows', { role: 'manager', witness: true }, asManager, 'witness'],
    ['joined while this manager was away', undefined, asManager, 'manager'],
    ['unknown to the leader', undefined, undefined, undefined],
  ] as const
  for (const [name, node, shown, expected] of cases) {
    const { view } = await storeWith(node)
    const identity = {
      nodeId: 'n',
      role: shown === asWorker ? 'worker' : 'manager',
      clusterId: 'cluster1',
    } as const
    assert.equal(getCurrentRole(view, identity, shown && seen(shown)), expected, name)
  }
})

test('a removed node has no role, even after its blacklist entry has expired', async () => {
  const identity = { nodeId: 'n', role: 'manager', clusterId: 'cluster1' } as const
  const { view } = await storeWith(undefined, ['n'])
  assert.equal(getCurrentRole(view, identity, seen(asManager)), undefined)
  const { view: later } = await storeWith(undefined)
  const expired = certificate('manager', -1000)
  assert.equal(getCurrentRole(later, identity, seen(expired)), undefined)
})

test('a commit names the nodes whose role has changed', async () => {
  const store = await storeWith({ role: 'manager' })
  const reported: string[][] = []
  store.watch((commit) => reported.push([...findNodesWithNewRoles(commit)]))
  await store.update((tx) => void tx.update('nodes', 'n', { managerAddr: '10.0.0.1:2377' }))
  await store.update((tx) => void tx.update('nodes', 'n', { role: 'worker' }))
  await store.update((tx) => {
    tx.update('clusters', 'cluster1', { blacklistedCertificates: { n: 1, unseen: 1 } })
    tx.remove('nodes', 'n')
  })
  assert.deepEqual(reported, [[], ['n'], ['n', 'unseen']])
})
