import assert from 'node:assert/strict'
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { TestCluster, type ClusterNode } from '../lib/cluster.js'
import { eventually } from '../lib/eventually.js'
import { needs } from '../lib/needs.js'
import { skep } from '../lib/skep-cli.js'
import { fillDisk, SmallDisk } from '../lib/small-disk.js'
import { isSoak } from '../sim/seeds.js'

const skip = needs('netns', 'cli')
const pausedText = /This manager has stopped voting, because the disk of \S+ (is|was) full/

/** Starts managers, and then workers, each with its data on a small disk. */
async function startSwarm(t: TestContext, managers: number, workers = 0): Promise<TestCluster> {
  const disks = Array.from({ length: managers + workers }, () => new SmallDisk(48))
  const cluster = await TestCluster.start(disks.length, [], { dataRoots: disks.map(({ path }) => path) })
  t.after(async () => {
    await cluster.stop()
    for (const disk of disks) disk.remove()
  })
  await cluster.init()
  for (let number = 2; number <= disks.length; number++)
    await cluster.join(number, number <= managers ? 'manager' : 'worker')
  for (const node of cluster.nodes) await hasReserve(node)
  return cluster
}

const hasReserve = ({ name, skepd }: ClusterNode) =>
  eventually(
    `the reserve of ${name}`,
    () => readdirSync(join(skepd.dataRoot, 'swarm/reserve')).length === 128,
  )

const hasPaused = async ({ docker }: ClusterNode) =>
  pausedText.test(await docker.ok('info --format {{.Swarm.Error}}'))

/** Creates configs through `via` until `full` has used up its room. Returns the names of the acknowledged ones. */
async function writeUntilPaused(
  via: ClusterNode,
  full: ClusterNode,
  prefix: string,
): Promise<readonly string[]> {
  const acknowledged: string[] = []
  for (let number = 0; !(await hasPaused(full)); number++) {
    assert.ok(number < 200, 'the manager keeps writing to a full disk')
    const body = { Name: `${prefix}-${number}`, Data: Buffer.alloc(400_000, number).toString('base64') }
    const { status } = await via.skepd.request('POST', '/configs/create', { body })
    if (status === 201) acknowledged.push(body.Name)
  }
  return acknowledged
}

async function assertEngineAnswers({ docker }: ClusterNode): Promise<void> {
  await docker.ok('ps')
  await docker.ok('system prune -f')
}

async function statusSays(node: ClusterNode, text: RegExp): Promise<void> {
  await eventually(`the status to say ${text}`, async () => {
    const { code, stdout, stderr } = await skep(node, ['status'])
    assert.match(stdout + stderr, text)
    return code === 1
  })
}

async function assertRecovers(node: ClusterNode, acknowledged: readonly string[]): Promise<void> {
  await eventually('the swarm to be healthy', async () => (await skep(node, ['status'])).code === 0)
  const configs = (await node.docker.ok('config ls --format {{.Name}}')).split('\n')
  assert.deepEqual(
    acknowledged.filter((name) => !configs.includes(name)),
    [],
  )
}

test('a single manager with a full disk says so, can remove a service, and returns', { skip }, async (t) => {
  const node = (await startSwarm(t, 1)).node(1)
  const { docker, skepd } = node
  for (const name of ['one', 'two', 'three']) await docker.ok(`service create -d --name ${name} nginx`)
  const makeRoom = fillDisk(skepd.dataRoot)
  await docker.ok('service rm one')
  await statusSays(
    node,
    /node node-1 gets no new tasks, because the disk of \S+ is full: less than 983 KiB of 48 MiB/,
  )

  const acknowledged = await writeUntilPaused(node, node, 'config')
  assert.ok(acknowledged.length > 0)
  // Whatever has filled the disk also takes the room that the manager has left behind.
  fillDisk(skepd.dataRoot)
  await assertEngineAnswers(node)
  await statusSays(node, pausedText)
  assert.match(
    (await skep(node, ['doctor'])).stdout,
    /fail +vote +this manager does not vote until its disk has room/,
  )
  await docker.ok('service rm two')
  await eventually('its container to go', async () => !(await docker.ok('ps -a')).includes('two.1'))
  assert.equal((await skep(node, ['prune'])).code, 0)

  makeRoom()
  await assertRecovers(node, acknowledged)
  assert.equal(await docker.ok('service ls --format {{.Name}}'), 'three\n')
  await hasReserve(node)
})

test('a single manager without free inodes keeps working, also after a restart', { skip }, async (t) => {
  const node = (await startSwarm(t, 1)).node(1)
  await node.docker.ok('service create -d --name web nginx')
  await node.skepd.kill('SIGTERM')
  const makeRoom = fillDisk(node.skepd.dataRoot, 'inodes')
  await node.skepd.restart()
  fillDisk(node.skepd.dataRoot, 'inodes')
  await assertEngineAnswers(node)
  await statusSays(node, /is full: less than 40 of 2000 inodes are free/)
  await node.docker.ok('config create kept -', 'content')
  await node.docker.ok('service rm web')
  makeRoom()
  await assertRecovers(node, ['kept'])
})

for (const resource of isSoak ? (['bytes', 'inodes'] as const) : []) {
  test(`the leader, a follower and a worker run out of ${resource}, and recover`, { skip }, async (t) => {
    const cluster = await startSwarm(t, 3, 1)
    const worker = cluster.node(4)
    const db =
      '--name db --constraint node.role==worker --mount source=data,target=/data -l skep.sticky=require'
    await cluster.node(1).docker.ok(`service create -d ${db} nginx`)
    await eventually('db to run', async () => (await worker.docker.ok('ps')).includes('db.1'))
    const acknowledged: string[] = []
    // Node 1 leads at first. When it fills up again, it follows.
    for (const role of ['leader', 'follower']) {
      const [full, other] = [cluster.node(1), cluster.node(2)]
      const repairs = [full, worker].map(({ skepd }) => fillDisk(skepd.dataRoot, resource))
      if (resource === 'bytes') {
        acknowledged.push(...(await writeUntilPaused(other, full, role)))
        fillDisk(full.skepd.dataRoot)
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
        assert.equal((await skep(node, ['prune', '--node', node.name])).code, 0)
      }
      await other.docker.ok(`service create -d --name ${role} --constraint node.role==worker nginx`)
      // A task whose data is on the full node still starts there.
      const before = await other.docker.ok('service ps -q db')
      await other.docker.ok('service update -d --force db')
      await eventually('the new task to run', async () => {
        const [id = '', state] = (
          await other.docker.ok('service ps --format {{.ID}}/{{.CurrentState}} db')
        ).split(/[/ ]/)
        return !before.includes(id) && state === 'Running'
      })
      await eventually('the task to wait', async () =>
        (await other.docker.ok(`service ps --no-trunc ${role}`)).includes('disk almost full on 1 node'),
      )
      for (const repair of repairs) repair()
      await assertRecovers(full, acknowledged)
      for (const node of cluster.nodes) await hasReserve(node)
    }
    for (const { skepd } of cluster.nodes) assert.ok(skepd.running)
  })
}
