import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { createSigner } from '../../../src/ca/index.js'
import { newImportedRoot } from '../../lib/fakes/certificates.js'
import { TestCluster } from '../../lib/cluster/cluster.js'
import { eventually } from '../../lib/eventually.js'
import { needs } from '../../lib/needs.js'
import { certificateOf, dayMs, letExpire, swarmOf } from './node-certificates.js'

test(
  'a swarm recovers after it was off until its certificates expired',
  { skip: needs('cli') },
  async (t) => {
    const cluster = await TestCluster.swarm(3, { managers: 2 })
    t.after(() => cluster.stop())
    const one = cluster.node(1)

    const root = newImportedRoot('rsa')
    const [certPath, keyPath] = [join(one.skepd.dir, 'root.crt'), join(one.skepd.dir, 'root.key')]
    writeFileSync(certPath, root.certPem)
    writeFileSync(keyPath, root.keyPem)
    assert.match(
      await one.docker.fails(`swarm ca --rotate --ca-cert ${certPath}`),
      /--ca-cert flag requires that a --ca-key flag and\/or --external-ca flag be provided/,
    )
    await one.docker.ok(
      `swarm ca --rotate --quiet --cert-expiry 48h --ca-cert ${certPath} --ca-key ${keyPath}`,
    )
    assert.equal(await one.docker.ok('swarm ca'), root.certPem)
    const { NodeCertExpiry: expiry } = (await swarmOf(one)).Spec.CAConfig
    assert.equal(expiry, 48 * 3600e9)
    for (const node of cluster.nodes) {
      const { notBeforeMs, notAfterMs } = certificateOf(node)
      // A certificate starts an hour early to allow for clock skew, but at least a second after the previous one.
      const missingMs = 2 * dayMs + dayMs / 24 - (notAfterMs - notBeforeMs)
      assert.ok(missingMs >= 0 && missingMs <= 2000, `${missingMs} ms are missing`)
    }

    await Promise.all(cluster.nodes.map(({ skepd }) => skepd.kill()))
    const signer = createSigner(root.certPem, root.keyPem)
    for (const node of cluster.nodes) letExpire(node, signer)
    await Promise.all(cluster.nodes.map(({ skepd }) => skepd.restart()))
    await eventually('all nodes to have new certificates', () =>
      cluster.nodes.every((node) => certificateOf(node).notAfterMs > Date.now()),
    )
    await eventually(
      'all nodes to be back',
      async () => (await cluster.list()).filter((line) => line.includes(' ready ')).length === 3,
    )

    await cluster.takeDown(3)
    letExpire(cluster.node(3), signer)
    await one.docker.ok('node rm node-3')
    await cluster.node(3).skepd.restart()
    const certificate = certificateOf(cluster.node(3)).pem
    await eventually('node-3 to be refused', () =>
      /was removed|A valid join token is necessary/.test(cluster.node(3).skepd.log()),
    )
    assert.equal(certificateOf(cluster.node(3)).pem, certificate)
    assert.equal((await cluster.list()).length, 2)
  },
)
