// `runtime` and `device_cgroup_rules` on real hosts, under Skep and under Compose. Only hosts 2 and 3 have crun.
import assert from 'node:assert/strict'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { runProgram, skep } from '../../lib/clients/skep-cli.js'
import { TestCluster } from '../../lib/cluster/cluster.js'
import { eventually } from '../../lib/eventually.js'
import type { Host } from '../../lib/hosts/host.js'
import { condaProgram, unpackDebs } from '../../lib/images/packages.js'
import { succeeded } from '../../lib/labs/site-bed.js'
import { needs } from '../../lib/needs.js'
import { cachedFile } from '../../lib/runner/cache.js'

/**
 * Returns a script that runs crun, and appends its arguments to `log`. It hides the hierarchy of cgroup v2, because crun
 * refuses hosts that mix both versions.
 */
function crunScript(log: string): string {
  const root = cachedFile('crun', [], (scratch) => unpackDebs(['crun'], scratch))
  return `#!/bin/sh
echo "$@" >>${log}
export LD_LIBRARY_PATH=$(echo ${root}/usr/lib/*-linux-gnu)
exec unshare --mount --propagation slave sh -c '
  [ ! -d /sys/fs/cgroup/unified ] || umount /sys/fs/cgroup/unified
  exec ${root}/usr/bin/crun "$@"' sh "$@"
`
}

/** Prints whether the container may open /dev/kmsg, which no container may by default. */
const command = [
  'sh',
  '-c',
  'mknod /dev/kmsg c 1 11; (: >/dev/kmsg) 2>/dev/null && echo allowed || echo denied; exec sleep 9999',
]
const both = { runtime: 'crun', device_cgroup_rules: ['c 1:11 w'] }

suite(
  'a runtime and a rule for devices',
  { skip: needs('cli', 'engine', 'podman', 'nftables', 'apt', 'conda') },
  () => {
    let cluster: TestCluster
    const host = (number: number) => cluster.hosts.host(number)
    const logOf = ({ dir }: Host) => join(dir, 'crun.log')
    const crunFlags = ({ dir }: Host) => ['--add-runtime', `crun=${join(dir, 'crun')}`]

    function writeFile(keys: object): string {
      const file = join(host(1).dir, 'compose.yaml')
      const app = { image: 'busybox', command, restart: 'always', stop_signal: 'KILL', ...keys }
      writeFileSync(file, JSON.stringify({ services: { app } }))
      return file
    }

    const deploy = (keys: object, ...flags: string[]) =>
      skep(cluster.node(1), ['deploy', '-c', writeFile({ ...keys, scale: 4 }), ...flags, 'shop'])

    function composeUp(keys: object) {
      const { engineUrl = '', docker } = host(2)
      const args = ['-f', writeFile(keys), '-p', 'rival', 'up', '--wait']
      const env = { DOCKER_HOST: engineUrl, DOCKER_CONFIG: docker.config }
      return runProgram(condaProgram('docker-compose', '2.40'), args, env)
    }

    /** Describes the host's running containers of a project, as in `crun allowed`. */
    async function observe(on: Host, project: string): Promise<readonly string[]> {
      const ids = (await on.docker.ok(`ps --quiet --no-trunc --filter name=${project}`)).match(/\w+/g) ?? []
      const calls = existsSync(logOf(on)) ? readFileSync(logOf(on), 'utf8') : ''
      const describe = async (id: string) => {
        const answer = (await on.docker.ok(`logs --tail 1 ${id}`)).trim()
        return `${calls.includes(id) ? 'crun' : 'runc'} ${answer}`
      }
      return Promise.all(ids.map(describe))
    }

    /** Waits until each host runs this number of tasks, and all tasks and Compose's container show `outcome`. */
    const settles = (counts: readonly number[], outcome: string) =>
      eventually(`${counts.join(', ')} tasks with ${outcome}`, async () => {
        assert.deepEqual(await observe(host(2), 'rival'), [outcome])
        assert.deepEqual(
          await Promise.all(cluster.hosts.all.map((one) => observe(one, 'shop_app'))),
          counts.map((length) => Array.from({ length }, () => outcome)),
        )
        return true
      })

    before(async () => {
      const engines = ['docker', 'docker', 'docker', 'podman'] as const
      cluster = await TestCluster.swarm(
        engines.map((engine) => ({ engine })),
        {
          async prepare(hosts) {
            for (const one of [hosts.host(2), hosts.host(3)]) {
              writeFileSync(join(one.dir, 'crun'), crunScript(logOf(one)), { mode: 0o755 })
              await one.killEngine('SIGTERM')
              await one.startEngine(crunFlags(one))
            }
          },
        },
      )
    })
    after(() => cluster?.stop())

    test('without a runtime, the rule works on all engines', async () => {
      const keys = { device_cgroup_rules: both.device_cgroup_rules }
      succeeded(await composeUp(keys))
      succeeded(await deploy(keys))
      await settles([1, 1, 1, 1], 'runc allowed')
    })

    test('an update removes the rule, and moves the tasks to the nodes with the runtime', async () => {
      succeeded(await composeUp({ runtime: 'crun' }))
      succeeded(await deploy({ runtime: 'crun' }))
      await settles([0, 2, 2, 0], 'crun denied')
    })

    test('an update adds the rule again', async () => {
      succeeded(await composeUp(both))
      succeeded(await deploy(both))
      await settles([0, 2, 2, 0], 'crun allowed')
    })

    test('an update to a runtime that no node has fails, and stops no task', async () => {
      const listTasks = () => Promise.all([2, 3].map((number) => host(number).containersOf('shop_app')))
      const tasks = await listTasks()
      assert.notEqual((await composeUp({ runtime: 'kata' })).code, 0)
      const { code, stdout, stderr } = await deploy({ runtime: 'kata' }, '--timeout', '10s')
      assert.notEqual(code, 0)
      assert.match(stdout + stderr, /missing runtime on 4 nodes/)
      assert.deepEqual(await listTasks(), tasks)
      succeeded(await composeUp(both))
      succeeded(await deploy(both))
    })

    test('an update that crashes is rolled back to the runtime and the rule', async () => {
      assert.equal((await deploy({ command: 'false', runtime: 'runc' })).code, 2)
      await eventually('four tasks with both', async () => {
        const found = await Promise.all(cluster.hosts.all.map((one) => observe(one, 'shop_app')))
        assert.deepEqual(
          found.flat(),
          Array.from({ length: 4 }, () => 'crun allowed'),
        )
        return true
      })
    })

    test('a drain moves the tasks only to the other node with the runtime', async () => {
      await cluster.node(1).docker.ok('node update --availability drain node-3')
      await settles([0, 4, 0, 0], 'crun allowed')
    })

    test('after a reboot, the containers have both again', async () => {
      await host(2).reboot()
      writeFileSync(logOf(host(2)), '')
      await host(2).startEngine(crunFlags(host(2)))
      await cluster.node(2).skepd.restart('SIGKILL')
      await settles([0, 4, 0, 0], 'crun allowed')
    })

    test('waiting tasks start once a node gets the runtime', async () => {
      await cluster.node(1).docker.ok('node update --availability drain node-2')
      await settles([0, 0, 0, 0], 'crun allowed')
      writeFileSync(join(host(1).dir, 'crun'), crunScript(logOf(host(1))), { mode: 0o755 })
      await host(1).killEngine('SIGTERM')
      await host(1).startEngine(crunFlags(host(1)))
      await settles([4, 0, 0, 0], 'crun allowed')
    })
  },
)
