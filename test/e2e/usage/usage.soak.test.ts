import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import { setTimeout } from 'node:timers/promises'
import { parseBytes } from '../../../src/model/text/units.js'
import type { Usage } from '../../../src/routes/schema/usage.js'
import { TestCluster } from '../../lib/cluster/cluster.js'
import { eventually } from '../../lib/eventually.js'
import type { Host } from '../../lib/hosts/host.js'
import type { Hosts } from '../../lib/hosts/hosts.js'
import { needs } from '../../lib/needs.js'
import { skep } from '../../lib/clients/skep-cli.js'

const engines = ['docker-20', 'docker', 'podman'] as const
/** Holds 64 MiB, and uses all the CPU time that it gets. */
const load = 'dd if=/dev/zero of=/dev/null bs=64M'

/** Podman 4 sends no previous sample with its stats, so the percentage that `docker stats` prints for it is wrong. */
async function percentByCounters(host: Host): Promise<number> {
  const id = (await host.docker.ok('ps --quiet')).trim()
  const sample = async () => {
    const reply = await host.request('GET', `/containers/${id}/stats?stream=false`)
    const stats = reply.json() as { read: string; cpu_stats: { cpu_usage: { total_usage: number } } }
    return { atMs: Date.parse(stats.read), cpuMs: stats.cpu_stats.cpu_usage.total_usage / 1e6 }
  }
  const [first, second] = await Promise.all([sample(), setTimeout(3000).then(sample)])
  return (100 * (second.cpuMs - first.cpuMs)) / (second.atMs - first.atMs)
}

suite('usage on real engines', { skip: needs('cli', 'engine', 'podman', 'nftables') }, () => {
  let hosts: Hosts
  let cluster: TestCluster

  before(async () => {
    cluster = await TestCluster.swarm(
      engines.map((engine) => ({ engine })),
      { managers: 3 },
    )
    hosts = cluster.hosts
    await create(`--name load --limit-cpu 0.1 --limit-memory 128m busybox ${load}`)
  })
  after(() => cluster?.stop())

  const create = (line: string) =>
    cluster.node(1).docker.ok(`service create -d --no-resolve-image --mode global --stop-signal KILL ${line}`)
  const top = async (from: number) =>
    JSON.parse((await skep(cluster.node(from), ['usage', 'load', '--format', 'json'])).stdout) as Usage

  for (const [at, engine] of engines.entries()) {
    test(`a follower shows the use of a task on ${engine} within 10 % of docker stats`, async (t) => {
      const host = hosts.host(at + 1)
      // The two measure at different moments, so the task must first reach a steady state.
      const text = await eventually('both to agree', async () => {
        const stats = await host.docker.ok('stats --no-stream --format {{.CPUPerc}}/{{.MemUsage}}')
        const [percent = '', memory = ''] = stats.split('/')
        const own = (await top(2)).tasks.find(({ hostname }) => hostname === `node-${at + 1}`)
        const pairs = [
          [
            (own?.nanoCpus.used ?? NaN) / 1e7,
            engine === 'podman' ? await percentByCounters(host) : Number.parseFloat(percent),
          ],
          [own?.memoryBytes.used ?? NaN, parseBytes(memory) ?? NaN],
        ] as const
        const [cpu, bytes] = pairs.map((pair) => pair.join(' and '))
        const figures = `Skep and docker stats: ${cpu} % of a CPU, ${bytes} bytes`
        assert.ok(
          pairs.every(([ours, theirs]) => Math.abs(ours / theirs - 1) < 0.1),
          figures,
        )
        return pairs[1][1] > 64 * 2 ** 20 && figures
      })
      t.diagnostic(text)
    })
  }

  test('every node reports its disk', async () => {
    for (const { hostname, disk } of (await top(3)).nodes)
      assert.ok(disk !== undefined && disk.freeBytes > 0 && disk.freeBytes < disk.totalBytes, hostname)
  })

  test('a task that the kernel kills for memory says so, with its limit', async () => {
    await create(
      `--name hungry --restart-condition none --limit-memory 16m busybox dd if=/dev/zero of=/dev/null bs=1G`,
    )
    const errors = await eventually('the tasks to fail', async () => {
      const lines = (await cluster.node(1).docker.ok('service ps hungry --no-trunc --format {{.Error}}'))
        .trim()
        .split('\n')
      return lines.filter((line) => line !== '').length === engines.length && lines
    })
    assert.deepEqual(
      errors,
      engines.map(() => '"task: non-zero exit (137): out of memory (limit 16 MiB)"'),
    )
  })

  test('the history of the other nodes survives the loss of the leader', async () => {
    // The newest step is still incomplete.
    const tasksIn = ({ memoryBytes }: Usage['history']) => Math.floor((memoryBytes.at(-2) ?? 0) / 2 ** 26)
    await eventually('a step with all tasks', async () => tasksIn((await top(2)).history) === 3)
    await cluster.node(1).skepd.kill()
    const { history, warnings } = await eventually('a new leader', async () => {
      const usage = await top(2)
      return usage.warnings.length === 1 && usage
    })
    assert.match(warnings.join(), /^node-1 /)
    assert.equal(tasksIn(history), 2)
  })
})
