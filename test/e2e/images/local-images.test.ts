import assert from 'node:assert/strict'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import type { SwarmState } from '../../../src/routes/schema/types.js'
import { TestCluster } from '../../lib/cluster/cluster.js'
import { eventually } from '../../lib/eventually.js'
import { needs } from '../../lib/needs.js'
import { skep } from '../../lib/clients/skep-cli.js'

const [leader, follower, worker] = [1, 2, 3]

suite('local images on simulated engines', { skip: needs('cli') }, () => {
  let cluster: TestCluster

  before(async () => {
    cluster = await TestCluster.start(3)
    await cluster.init(leader)
    await Promise.all([cluster.join(follower, 'manager'), cluster.join(worker, 'worker')])
  })
  after(() => cluster?.stop())

  const on = async (node: number, line: string) => (await cluster.node(node).docker.ok(line)).trim()

  /** Simulates a build on the follower, and returns the image's ID. */
  async function build(source: string): Promise<string> {
    await on(follower, `pull ${source}`)
    await on(follower, `tag ${source} app:latest`)
    return on(follower, 'image inspect -f {{.Id}} app')
  }

  function runs(id: string): Promise<unknown> {
    return eventually(`the worker to run ${id}`, async () => {
      const reply = await cluster.node(worker).skepd.request('GET', '/containers/json')
      const containers = reply.json() as readonly { ImageID: string }[]
      return containers.length === 1 && containers[0]?.ImageID === id
    })
  }

  test('an image from a follower runs on a worker, and a rollback works after its tag has moved', async () => {
    const create = 'service create -d --name web -l skep.image=local --constraint node.role==worker app'
    assert.match(
      await cluster.node(follower).docker.fails(create),
      /node-2 has no image app:latest: build or load/,
    )
    const first = await build('first')
    await on(follower, create)
    await runs(first)
    const second = await build('second')
    await on(follower, 'service update -d --image app web')
    await runs(second)
    await on(leader, 'service rollback -d web')
    await runs(first)
  })

  test("a volume's move brings the image to its target before the task stops", async () => {
    await build('database')
    await on(leader, 'node update --availability pause node-1')
    const flags = '-l skep.image=local --constraint node.role==manager --mount src=data,dst=/data'
    await on(follower, `service create -d --name db ${flags} app`)
    await eventually('the task', async () => (await on(leader, 'service ls -f name=db')).includes('1/1'))
    await on(leader, 'node update --availability active node-1')
    const { code, stdout, stderr } = await skep(cluster.node(leader), ['volume', 'move', 'data', 'node-1'])
    assert.equal(code, 0, stdout + stderr)
    const log = cluster.node(leader).skepd.log()
    assert.match(log.slice(log.indexOf('volume move: next step')), /copied an image[^]*stopping/)
    await on(leader, 'service rm db')
  })

  test('a task whose image no node has is rejected, and runs after a new build', async () => {
    const image = await on(follower, 'image inspect -f {{.Id}} first')
    await on(leader, 'service scale -d web=0')
    await eventually('the containers to go', async () => (await on(worker, 'ps -q')) === '')
    await eventually('all copies to go', async () => {
      await Promise.all(cluster.nodes.map(({ skepd }) => skepd.request('DELETE', `/images/${image}?force=1`)))
      for (const { skepd } of cluster.nodes)
        rmSync(join(skepd.dataRoot, 'swarm/images'), { recursive: true, force: true })
      const { problems } = (
        await cluster.node(leader).skepd.request('GET', '/skep/v1/status')
      ).json() as SwarmState
      return problems.some(({ kind }) => kind === 'image-missing')
    })
    await on(leader, 'service scale -d web=1')
    await eventually('the rejection', async () =>
      /Rejected.*No such image: app:latest@sha256:\w+ \(no node holds the image: build it and deploy again\)/.test(
        await on(leader, 'service ps --no-trunc web'),
      ),
    )
    await build('first')
    await on(follower, 'service update -d --image app web')
    await runs(image)
  })
})
