import assert from 'node:assert/strict'
import { test } from 'node:test'
import { TestCluster, type ClusterNode } from '../../lib/cluster/cluster.js'
import { DaemonProcess } from '../../lib/cluster/daemon-process.js'
import { Dockerd } from '../../lib/engines/dockerd.js'
import { eventually } from '../../lib/eventually.js'
import { growthMb } from '../../lib/hosts/memory.js'
import { findProgram, needs } from '../../lib/needs.js'

const megabyte = 1024 * 1024
const logMb = 200
/** How much a daemon's memory may grow while it relays that log. Node.js 24 lets about 60 MB of garbage pile up. */
const mostGrowthMb = 110
/** Skep's default limit would drop the start of the long log. */
const logFlags = '--log-driver json-file --log-opt max-size=1g'

/** Writes `HOSTNAME 1`, `HOSTNAME 2` and so on. */
const counting =
  'trap "exit 0" TERM; while :; do i=$((i+1)); echo $HOSTNAME $i; [ $((i%10)) = 0 ] && sleep 0.1; done'

/** Checks that a log client has read each container's numbers in order, once each. Returns the number of lines. */
function linesOf(follower: DaemonProcess): number {
  follower.assertRunning()
  const last = new Map<string, number>()
  let count = 0
  for (const [, host = '', number = ''] of follower.log().matchAll(/^([0-9a-f]{12}) (\d+)\n/gm)) {
    const before = last.get(host)
    if (before !== undefined) assert.equal(Number(number), before + 1, `${host} after ${before}`)
    last.set(host, Number(number))
    count++
  }
  return count
}

test('logs of a service', { skip: needs('cli', 'engine') }, async (t) => {
  const dockerd = await Dockerd.start()
  t.after(() => dockerd.stop())
  await dockerd.importBusybox()
  const cluster = await TestCluster.start(4, [], {
    engines: [undefined, undefined, undefined, dockerd.host],
  })
  t.after(() => cluster.stop())
  const [leader, two, three, worker] = [cluster.node(1), cluster.node(2), cluster.node(3), cluster.node(4)]
  await cluster.init()
  await cluster.join(2, 'manager')
  await cluster.join(3, 'manager')
  await cluster.join(4, 'worker', 2)
  const create = (name: string, ...command: string[]) => {
    const flags = `--detach --no-resolve-image --constraint node.hostname==node-4 --restart-condition none ${logFlags}`
    return leader.docker.run([...`service create ${flags} --name ${name} busybox`.split(' '), ...command])
  }
  await create('count', 'sh', '-c', counting)
  await create('long', 'sh', '-c', `yes ${'x'.repeat(1023)} | head -c ${logMb * megabyte}`)

  const follow = ({ skepd }: ClusterNode, ...flags: string[]) => {
    const line = ['--host', skepd.host, 'service', 'logs', '--raw', '--follow', ...flags, 'count']
    const client = new DaemonProcess('docker', findProgram('docker') ?? 'docker', line)
    t.after(() => client.signal('SIGKILL'))
    return client
  }
  const followers = [follow(two), follow(three, '--tail', '3')]
  /** Waits until both log clients have read new lines. */
  const goOn = async (why: string) => {
    const before = followers.map(linesOf)
    await eventually(`both to read on ${why}`, () =>
      followers.every((follower, index) => linesOf(follower) > (before[index] ?? 0) + 100),
    )
  }

  await t.test('log clients at two managers miss nothing when the leader is killed', async () => {
    await goOn('at first')
    await leader.skepd.kill()
    await goOn('at the next leader')
  })

  const state = () => two.docker.ok('service ps --format {{.CurrentState}} long')
  await eventually('the long log to be written', async () => (await state()).startsWith('Complete'))

  await t.test('log clients are notified that a node is down, and miss nothing', async () => {
    await worker.skepd.kill()
    const text = 'skep: node node-4 cannot be reached; logs of its tasks follow when it is back\n'
    await eventually('the notice', () => followers.every((follower) => follower.log().includes(text)))
    const response = await two.docker.run(['service', 'logs', 'count'])
    assert.match(response.stderr, /warning: incomplete log stream.*node \w+ is not available/)
    await worker.skepd.restart()
    await goOn('when the node is back')
    for (const follower of followers) assert.equal(follower.log().split(text).length, 2, 'it is said once')
  })

  await t.test('log clients miss nothing when the task is replaced', async () => {
    await two.docker.ok('service update --detach --force count')
    await eventually('the other container', () =>
      followers.every(
        (follower) => new Set(follower.log().match(/^[0-9a-f]{12}(?= )/gm)).size > 1 && linesOf(follower) > 0,
      ),
    )
    for (const follower of followers) assert.match(follower.log(), /^[0-9a-f]{12} 1\n/m)
    await two.docker.ok('service rm count')
  })

  await t.test(`${logMb} MB of logs do not stay in the memory of the daemons that relay them`, async () => {
    const read = async (then: string) => {
      const line = `docker --host ${two.skepd.host} service logs --raw long | (${then})`
      const client = new DaemonProcess('sh', 'sh', ['-c', line])
      assert.equal(await client.exit(), 0)
      return client.log().trim()
    }
    const growth = await growthMb(
      [two, three, worker].map(({ skepd }) => skepd.pid),
      async () => {
        assert.equal(await read('wc -c'), String(logMb * megabyte))
        // A slow reader: a daemon without backpressure would buffer the whole log.
        assert.equal(await read('head -c 1000 | wc -c; sleep 2'), '1000')
      },
    )
    t.diagnostic(`two managers and the worker grew by ${growth.join(', ')} MB`)
    for (const mb of growth) assert.ok(mb < mostGrowthMb, `${growth.join(', ')} MB`)
  })
})
