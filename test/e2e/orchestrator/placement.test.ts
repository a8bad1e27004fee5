import assert from 'node:assert/strict'
import { test } from 'node:test'
import { TestCluster, type ClusterNode } from '../../lib/cluster/cluster.js'
import { eventually } from '../../lib/eventually.js'
import { needs } from '../../lib/needs.js'
import { skep as runSkep } from '../../lib/clients/skep-cli.js'

/** Runs `skep` against a node, and returns its stdout. */
async function skep(node: ClusterNode, ...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await runSkep(node, args)
  assert.equal(code, 0, `skep ${args.join(' ')}: ${stderr}`)
  return stdout
}

test('reasons, strategies and rebalancing on three nodes', { skip: needs('cli') }, async (t) => {
  const cluster = await TestCluster.start(3, ['--sim-cpus', '4', '--sim-memory', String(8 * 2 ** 30)])
  t.after(() => cluster.stop())
  await cluster.init()
  await cluster.join(2, 'manager')
  const first = cluster.node(1)
  const { docker } = first
  const service = (name: string, flags: string) =>
    docker.ok(`service create -d --name ${name} ${flags} busybox sleep 1000`)
  /** Returns the sorted nodes of the service's running tasks. */
  const running = async (name: string) => {
    const format = '{{.Node}} {{.CurrentState}}'
    const args = ['service', 'ps', name, '--filter', 'desired-state=running', '--format', format]
    const { stdout } = await docker.run(args)
    const lines = stdout.split('\n').filter((line) => line.includes(' Running'))
    return lines.map((line) => line.split(' ')[0] ?? '').sort()
  }
  const runsOn = (name: string, nodes: string) =>
    eventually(`${name} on ${nodes}`, async () => (await running(name)).join() === nodes)

  await t.test('every manager says why a task waits, with numbers', async () => {
    await docker.ok('node update --label-add zone=eu node-2')
    await service('big', '--reserve-memory 4g --constraint node.labels.zone==us')
    await eventually('the reason', async () =>
      (await docker.ok('service ps big --no-trunc --format {{.Error}}')).includes('not satisfied on 2 nodes'),
    )
    for (const node of [first, cluster.node(2)]) {
      const text = await skep(node, 'explain', 'big')
      assert.match(
        text,
        /^big\.1\.\w+ waits for a node: no suitable node \(scheduling constraints not satisfied on 2 nodes\)/,
      )
      assert.match(text, /node-1 +no +0 of 4 +0 B of 8 GiB .*label zone is not set, wanted us/)
      assert.match(text, /node-2 +no .*label zone is eu, wanted us/)
    }
    await docker.ok('service update -d --constraint-rm node.labels.zone==us --reserve-memory 9g big')
    const short = 'needs 9 GiB of memory, has 8 GiB free of 8 GiB'
    await eventually('the other reason', async () => (await skep(first, 'explain', 'big')).includes(short))
    await docker.ok('service rm big')
  })

  await t.test('binpack fills one node; affinity and anti-affinity consider other services', async () => {
    await service('packed', '--replicas 3 --reserve-cpu 1 --label skep.placement.strategy=binpack')
    const nodes = await eventually('the packed tasks', async () => {
      const found = await running('packed')
      return found.length === 3 && found
    })
    assert.equal(new Set(nodes).size, 1)
    const [full = ''] = nodes
    const empty = full === 'node-1' ? 'node-2' : 'node-1'
    await service('near', '--replicas 2 --label skep.affinity=packed')
    await service('far', '--replicas 2 --label skep.anti-affinity=packed')
    await runsOn('near', `${full},${full}`)
    await runsOn('far', `${empty},${empty}`)
    const refused = await docker.fails('service create -d --label skep.affinity=a,,b busybox')
    assert.match(refused, /invalid label skep\.affinity=a,,b: want comma-separated service names/)
    await docker.ok('service rm packed near far')
  })

  await t.test('a new node gets its share of the tasks after skep rebalance', async () => {
    await service('web', '--replicas 6')
    await runsOn('web', 'node-1,node-1,node-1,node-2,node-2,node-2')
    await cluster.join(3, 'worker')
    await eventually('node-3 to be ready', async () =>
      (await cluster.list()).some((line) => line.startsWith('node-3 ready')),
    )
    // Run it on a follower.
    const plan = await skep(cluster.node(2), 'rebalance', '--dry-run')
    assert.match(plan, /^2 tasks of 1 service would move:/)
    assert.match(
      plan,
      /web\.\d\.\w+ +node-[12] +node-3 +node-[12] runs 3 tasks of the service, node-3 runs 0/,
    )
    assert.deepEqual(await running('web'), ['node-1', 'node-1', 'node-1', 'node-2', 'node-2', 'node-2'])
    await skep(cluster.node(2), 'rebalance', 'web')
    await runsOn('web', 'node-1,node-1,node-2,node-2,node-3,node-3')
    await eventually(
      'nothing left to do',
      async () => (await skep(first, 'rebalance', '--dry-run')) === 'Nothing to move.\n',
    )
  })

  await t.test(
    'explain says where the data is, and a drain names the files that nobody has declared',
    async () => {
      const onNode = '--constraint node.hostname==node-3'
      await service('db', `--mount source=data,target=/d ${onNode}`)
      await service('logs', `--mount type=bind,source=/srv/logs,target=/d ${onNode}`)
      for (const name of ['db', 'logs']) {
        await runsOn(name, 'node-3')
        await docker.ok(`service update -d --constraint-rm node.hostname==node-3 ${name}`)
      }
      await eventually('the record', async () =>
        (await skep(first, 'explain', 'db')).includes('Its volume data is on node-3.'),
      )
      const drained = await skep(first, 'drain', 'node-3')
      assert.match(drained, /db\.1\.\w+ will wait: volume data is on node-3/)
      assert.match(drained, /logs\.1\.\w+ will move without its data: path \/srv\/logs is on node-3/)
      await docker.ok('service rm db logs')
    },
  )

  await t.test('skep explain says why a task cannot use a cluster volume', async () => {
    await docker.ok('volume create --driver csi --type mount --scope multi --sharing all --group g shared')
    assert.match(await docker.ok('volume ls --cluster'), /shared +g +csi +active +pending creation/)
    await service('user', '--mount type=cluster,source=shared,target=/data')
    const why = 'there is no CSI plugin csi; install and enable it on every manager'
    await eventually('the reason', async () => (await skep(first, 'explain', 'user')).includes(why))
    await docker.ok('volume update --availability drain shared')
    const drained = 'cluster volume shared has availability drain'
    await eventually('the drain', async () => (await skep(first, 'explain', 'user')).includes(drained))
    await docker.ok('volume rm shared')
    assert.equal((await docker.ok('volume ls -q')).includes('shared'), false)
  })
})
