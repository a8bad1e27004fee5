// `runtime` and `device_cgroup_rules` on real hosts, under Skep and under Compose. Only hosts 2 and 3 have crun.
import assert from 'node:assert/strict'
import { copyFileSync, existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { runProgram, skep } from '../../lib/clients/skep-cli.js'
import { TestCluster } from '../../lib/cluster/cluster.js'
import { eventually } from '../../lib/eventually.js'
import type { Host } from '../../lib/hosts/host.js'
import { unpackDebian } from '../../lib/images/debian-packages.js'
import { condaProgram } from '../../lib/images/packages.js'
import { succeeded } from '../../lib/labs/site-bed.js'
import { findProgram, needs } from '../../lib/needs.js'

const logOf = ({ dir }: Host) => join(dir, 'crun.log')

/** Starts the host's dockerd with the runtime `crun`, which writes the arguments of each call to a new log. */
async function startWithCrun(host: Host): Promise<void> {
  const root = unpackDebian('crun', { suite: 'trixie', packages: ['crun', 'iptables'] })
  const [shell, wrapper] = [join(host.dir, 'busybox'), join(host.dir, 'crun')]
  // The `/usr` of dockerd has no shell, and lacks two libraries.
  copyFileSync(findProgram('busybox') ?? assert.fail('no busybox'), shell)
  const script = `#!${shell} sh
echo "$@" >>${logOf(host)}
export LD_PRELOAD="$(echo ${root}/usr/lib/*/libyajl.so.2 ${root}/usr/lib/*/libcap.so.2)"
exec ${root}/usr/bin/crun "$@"
`
  writeFileSync(wrapper, script, { mode: 0o755 })
  writeFileSync(logOf(host), '')
  // crun refuses hosts that mix both versions of cgroups.
  await host.exec('sh', '-c', '! mountpoint -q /sys/fs/cgroup/unified || umount /sys/fs/cgroup/unified')
  await host.startEngine(['--add-runtime', `crun=${wrapper}`])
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
  { skip: needs('cli', 'engine', 'podman', 'nftables', 'current-tools', 'conda') },
  () => {
    let cluster: TestCluster
    const host = (number: number) => cluster.hosts.host(number)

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
              await one.killEngine('SIGTERM')
              await startWithCrun(one)
            }
          },
        },
      )
    })
    after(() => cluster?.stop())

    test('Docker and Podman both have runc', async () => {
      const keys = { runtime: 'runc' }
      succeeded(await composeUp(keys))
      succeeded(await deploy(keys))
      await settles([1, 1, 1, 1], 'runc denied')
    })

    test('an update moves the tasks to the nodes with the runtime', async () => {
      succeeded(await composeUp({ runtime: 'crun' }))
      succeeded(await deploy({ runtime: 'crun' }))
      await settles([0, 2, 2, 0], 'crun denied')
    })

    test('an update adds the rule', async () => {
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
      await startWithCrun(host(2))
      await cluster.node(2).skepd.restart('SIGKILL')
      await settles([0, 4, 0, 0], 'crun allowed')
    })

    test('waiting tasks start once a node gets the runtime', async () => {
      await cluster.node(1).docker.ok('node update --availability drain node-2')
      await settles([0, 0, 0, 0], 'crun allowed')
      await host(1).killEngine('SIGTERM')
      await startWithCrun(host(1))
      await settles([4, 0, 0, 0], 'crun allowed')
    })
  },
)
