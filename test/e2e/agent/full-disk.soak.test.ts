import assert from 'node:assert/strict'
import { readdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { TestCluster, type ClusterNode } from '../../lib/cluster/cluster.js'
import { eventually } from '../../lib/eventually.js'
import { ImageLab } from '../../lib/labs/image-lab.js'
import { needs } from '../../lib/needs.js'
import { skep } from '../../lib/clients/skep-cli.js'
import { fillDisk, SmallDisk } from '../../lib/hosts/small-disk.js'
import { WitnessProcess } from '../../lib/cluster/witness-process.js'
import {
  assertEngineAnswers,
  assertRecovers,
  hasBallast,
  on,
  startFullSwarm,
  statusSays,
  stopsIn,
  takesOnlyRemovals,
  writeUntilPaused,
} from './full-disk-steps.js'

const skip = needs('netns', 'cli')

test("a removal on a full disk fails if another node's container stays", { skip }, async (t) => {
  const { manager, worker } = await startFullSwarm(
    t,
    `--name quick ${on('worker')}`,
    `--name slow ${on('worker')} ${stopsIn('5m')}`,
  )
  await manager.docker.ok('service rm quick')
  await eventually('its container to go', async () => !(await worker.docker.ok('ps -a')).includes('quick'))
  // A pause closes the database, and its write-ahead log alone is enough room on this disk.
  fillDisk(manager.skepd.dataRoot)
  const { code, stderr } = await manager.docker.run(['service', 'rm', 'slow'])
  assert.equal(code, 1)
  assert.match(stderr, /the service is removed, but containers stay on node-2/)
  await eventually('the time for removals to end', async () => !(await takesOnlyRemovals(manager)))
})

test(
  'a worker that cannot reopen its database still removes a container, and returns',
  { skip },
  async (t) => {
    const disk = new SmallDisk(48)
    const cluster = await TestCluster.start(2, [], { dataRoots: [undefined, disk.path] })
    t.after(() => cluster.stop().then(() => disk.remove()))
    await cluster.init()
    await cluster.join(2, 'worker')
    const [{ docker }, { skepd }] = [cluster.node(1), cluster.node(2)]
    const hasContainer = async (name: string) =>
      (await skepd.request('GET', '/containers/json?all=1')).text.includes(`${name}.1`)
    await docker.ok(`service create -d --name old ${on('worker')} nginx`)
    await eventually('its container', () => hasContainer('old'))
    await hasBallast(disk.path)
    const files = () => readdirSync(disk.path, { recursive: true, encoding: 'utf8' })
    await eventually(
      'the idle database to close',
      () => !files().some((path) => path.endsWith('tasks.db-wal')),
    )
    const freeUpSpace = fillDisk(disk.path)
    rmSync(join(disk.path, 'swarm/ballast'), { recursive: true })
    fillDisk(disk.path)
    await docker.ok('service rm old')
    await eventually('its container to go', async () => !(await hasContainer('old')))
    await eventually('the failure of the database', () => skepd.log().includes('tasks.db'))
    freeUpSpace()
    await docker.ok(`service create -d --name new ${on('worker')} nginx`)
    await eventually('the next container', () => hasContainer('new'))
  },
)

test('a witness with a full disk stops voting, says why, and returns', { skip }, async (t) => {
  const disk = new SmallDisk(48)
  const cluster = await TestCluster.swarm(2, { managers: 2 })
  t.after(() => cluster.stop())
  const node = cluster.node(1)
  const joining = { token: await cluster.token('manager'), manager: node.clusterAddr }
  const witness = await WitnessProcess.join(`127.0.0.3:${cluster.port}`, joining, disk.path)
  t.after(() => witness.dispose().then(() => disk.remove()))
  await eventually('its vote', async () => (await cluster.list()).includes('nas ready drain reachable'))
  const freeUpSpace = fillDisk(disk.path)
  await node.docker.ok('config create first -', 'content')
  await statusSays(node, /manager nas has stopped voting, because the disk of \S+ is full/)
  freeUpSpace()
  await assertRecovers(node, ['first'])
  await cluster.node(2).skepd.kill()
  await node.docker.ok('config create needs-its-vote -', 'content')
})

test(
  'the leader, a follower and a worker run out of room with their engines, and recover',
  { skip: skip || needs('engine', 'nftables') },
  async (t) => {
    const host = { engine: 'docker', diskMb: 150, inodes: 4000 } as const
    const lab = await ImageLab.start([host, host, host, { ...host, role: 'worker' }])
    t.after(() => lab.stop())
    const { cluster } = lab
    const [full, other, worker] = [cluster.node(1), cluster.node(2), cluster.node(4)]
    const dataRootOf = (node: ClusterNode) =>
      lab.hosts.host(cluster.nodes.indexOf(node) + 1).path(node.skepd.dataRoot)
    const flags = '-d --no-resolve-image --stop-signal KILL --network host --constraint node.role==worker'
    const runs = (service: string) =>
      eventually(`${service} to run`, async () => (await worker.docker.ok('ps')).includes(`${service}.1`))
    await other.docker.ok(`service create ${flags} --name web busybox sleep 9999`)
    await runs('web')
    const acknowledged: string[] = []
    // Node 1 leads at first. When it fills up again, it follows.
    for (const [role, resource] of [
      ['leader', 'bytes'],
      ['follower', 'bytes'],
      ['any', 'inodes'],
    ] as const) {
      const fill = (node: ClusterNode) => fillDisk(dataRootOf(node), resource)
      for (const node of cluster.nodes) await hasBallast(dataRootOf(node))
      if (role === 'follower' && (await cluster.list(2)).includes('node-1 ready active leader')) {
        await full.skepd.kill()
        await other.docker.ok('config create election -', 'content')
        await full.skepd.restart()
        await assertRecovers(full, acknowledged)
      }
      if (role !== 'any')
        assert.equal((await cluster.list(2)).includes('node-1 ready active leader'), role === 'leader')
      const repairs = [full, worker].map(fill)
      if (resource === 'bytes') {
        acknowledged.push(...(await writeUntilPaused(other, full, role)))
        fill(full)
        await statusSays(other, /manager node-1 has stopped voting, because the disk of \S+ is full/)
      } else {
        // The open database needs no new inode.
        await statusSays(other, /node node-1 gets no new tasks, because .* inodes are free/)
      }
      await statusSays(other, /node node-4 gets no new tasks, because the disk of \S+ is full/)
      await other.docker.ok(`config create ${role} -`, 'content')
      acknowledged.push(role)
      for (const node of [full, worker]) {
        await assertEngineAnswers(node)
        const { code, stderr } = await skep(node, ['prune', '--node', node.name])
        assert.equal(code, 0, stderr)
      }
      await runs('web')
      await other.docker.ok(`service create ${flags} --name ${role} busybox sleep 9999`)
      await eventually('the task to wait', async () =>
        /disk almost full on 1 node/.test(await other.docker.ok(`service ps --no-trunc ${role}`)),
      )
      for (const repair of repairs) repair()
      await assertRecovers(full, acknowledged)
      await runs(role)
    }
    for (const { skepd } of cluster.nodes) assert.ok(skepd.running)
  },
)
