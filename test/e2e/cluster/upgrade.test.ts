import assert from 'node:assert/strict'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { latestClusterVersion } from '../../../src/model/cluster/cluster-version.js'
import type { Versions } from '../../../src/routes/status.js'
import { buildOfVersion } from '../../lib/fakes/builds.js'
import { TestCluster, type ClusterNode } from '../../lib/cluster/cluster.js'
import { eventually } from '../../lib/eventually.js'
import { needs } from '../../lib/needs.js'
import { skepdPath } from '../../lib/cluster/programs.js'
import { skep } from '../../lib/clients/skep-cli.js'

const create = 'service create -d --no-resolve-image'

// The engines are simulated. `e2e/packaging/packages` upgrades a host with real containers.
test('a rolling upgrade to the next cluster version', { skip: needs('cli') }, async (t) => {
  const cluster = await TestCluster.start(4)
  t.after(() => cluster.stop())
  const [first, last, worker] = [cluster.node(1), cluster.node(3), cluster.node(4)]
  const nextVersion = latestClusterVersion + 1
  const nextBuild = buildOfVersion(nextVersion)
  await cluster.init()
  for (const number of [2, 3]) await cluster.join(number, 'manager')
  await cluster.join(4, 'worker')
  await allReady(cluster)
  await first.docker.ok('network create -d overlay app')
  await first.docker.ok(`${create} --network app --replicas 8 whoami`)
  await eventually('all replicas', async () => (await first.docker.ok('service ls')).includes('8/8'))

  const before = await containers(cluster)
  const createProxy = `${create} --name proxy --label skep.api=discover --constraint node.hostname==node-4 whoami`

  await t.test('a new feature waits for the last manager, even while it is down', async () => {
    for (const node of [first, cluster.node(2)]) await upgrade(cluster, node, nextBuild)
    const refusal = /an invented feature needs cluster version \d+: upgrade skepd on node-3\b/
    assert.match(await first.docker.fails(createProxy), refusal)
    assert.match((await skep(first, ['status'])).stdout, /mixed versions at .* on node-3, node-4; /)
    await last.skepd.terminate()
    await eventually('a leader', () => cluster.list())
    assert.match(await first.docker.fails(createProxy), refusal)
    await upgrade(cluster, last, nextBuild)
    await versionIs(first, nextVersion)
  })

  await t.test('an older worker is not promoted, and gets no task that needs a newer one', async () => {
    assert.match(await first.docker.fails('node promote node-4'), /node node-4 cannot become a manager/)
    await first.docker.ok(createProxy)
    const shows = (text: string) =>
      eventually(text, async () => (await first.docker.ok('service ps --no-trunc proxy')).includes(text))
    await shows('skepd needs an upgrade on 1 node')
    await upgrade(cluster, worker, nextBuild)
    await shows('node-4')
    assert.doesNotMatch((await skep(first, ['status'])).stdout, /mixed versions/)
    await first.docker.ok('service rm proxy')
  })

  await t.test('replaces no container', async () => {
    await eventually(
      'the proxy to go',
      async () => ((await first.skepd.request('GET', '/tasks')).json() as unknown[]).length === 8,
    )
    assert.equal(before.length, 8)
    assert.deepEqual(await containers(cluster), before)
  })

  await t.test('an older skepd refuses newer data, and a newer log stops only its manager', async () => {
    const newest = buildOfVersion(nextVersion + 1)
    for (const node of [last, cluster.node(2)]) await upgrade(cluster, node, newest)
    await last.skepd.terminate()
    await first.skepd.install(newest)
    await versionIs(first, nextVersion + 1)
    await assert.rejects(last.skepd.install(nextBuild), /cannot use the data in .* Install the newer skepd/)
    // The first build finds the newer version in its database, the second one in the log.
    for (const program of [skepdPath, nextBuild, nextBuild]) {
      rmSync(join(last.skepd.dataRoot, 'format.json'))
      await last.skepd.install(program)
      await eventually('the reason', async () =>
        (await last.docker.ok('info --format {{.Swarm.Error}}')).includes('the swarm uses cluster version'),
      )
    }
    await eventually('its agent to work', async () =>
      (await cluster.list()).includes('node-3 ready active unreachable'),
    )
    await upgrade(cluster, last, newest)
    await versionIs(last, nextVersion + 1)
  })

  await t.test('an older skepd joins as a worker, but not as a manager', async () => {
    await worker.docker.ok('swarm leave')
    rmSync(join(worker.skepd.dataRoot, 'format.json'))
    await worker.skepd.install(skepdPath)
    await assert.rejects(
      cluster.join(4, 'manager'),
      /this node cannot become a manager: .* Upgrade its skepd/,
    )
    assert.equal((await cluster.list()).length, 4)
    await cluster.join(4, 'worker')
  })
})

/** One step of the upgrade in docs/reference/install.md. */
async function upgrade(cluster: TestCluster, { skepd }: ClusterNode, program: string): Promise<void> {
  await skepd.install(program)
  await allReady(cluster)
}

async function allReady(cluster: TestCluster): Promise<void> {
  await eventually('all nodes to be ready', async () =>
    (await cluster.list()).every((line) => /4 ready active$|ready active (leader|reachable)$/.test(line)),
  )
}

async function versionIs({ skepd }: ClusterNode, version: number): Promise<void> {
  await eventually(`cluster version ${version}`, async () => {
    const { versions } = (await skepd.request('GET', '/skep/v1/status')).json() as { versions: Versions }
    return versions.clusterVersion === version
  })
}

/** IDs of the running containers of all nodes. */
async function containers(cluster: TestCluster): Promise<readonly string[]> {
  const lists = await Promise.all(cluster.nodes.map(({ docker }) => docker.ok('ps -q')))
  return lists.join('').trim().split('\n').sort()
}
