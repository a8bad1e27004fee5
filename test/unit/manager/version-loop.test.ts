import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createVersionLoop } from '../../../src/manager/version-loop.js'
import {
  clusterVersion,
  latestClusterVersion,
  requireFeature,
} from '../../../src/model/cluster/cluster-version.js'
import { LoopRunner } from '../../../src/manager/loop/loop.js'
import { Fixture } from './control/fixture.js'

// This build cannot raise the version beyond its own, so the swarm starts one below.
const previous = latestClusterVersion - 1
const build = { release: '9.0.0', clusterVersion: latestClusterVersion + 1 }
const feature = { since: latestClusterVersion, title: 'an invented feature' }

test('the version waits for managers that are down or being promoted, but not for workers and witnesses', async () => {
  const f = new Fixture()
  await f.addCluster({ clusterVersion: previous })
  const old = { release: '0.1.0', clusterVersion: previous }
  await f.addNode('leader', { role: 'manager', build })
  await f.addNode('away', { role: 'manager', build: old, status: { state: 'down', message: '', addr: '' } })
  await f.addNode('promoted', { spec: { Role: 'manager' }, build: old })
  await f.addNode('witness', { role: 'manager', witness: true, build: old })
  await f.addNode('worker', { build: old })
  new LoopRunner(f.env, f.store, [createVersionLoop]).start()
  const versionAfter = async (write: Parameters<Fixture['write']>[0]) => {
    await f.write(write)
    await f.env.advanceAsync(1000)
    return clusterVersion(f.store.view)
  }

  assert.throws(() => requireFeature(f.store.view, feature), /upgrade skepd on away \(down\), promoted$/)
  assert.equal(await versionAfter((tx) => tx.update('nodes', 'promoted', { build })), previous)
  assert.equal(await versionAfter((tx) => tx.remove('nodes', 'away')), latestClusterVersion)
  requireFeature(f.store.view, feature)
  assert.equal(
    await versionAfter((tx) => tx.update('nodes', 'promoted', { build: old })),
    latestClusterVersion,
  )
})
