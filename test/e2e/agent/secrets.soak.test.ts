import assert from 'node:assert/strict'
import { chmodSync, readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { TestCluster } from '../../lib/cluster/cluster.js'
import { DockerCli } from '../../lib/clients/docker-cli.js'
import { eventually } from '../../lib/eventually.js'
import type { Host } from '../../lib/hosts/host.js'
import { Hosts } from '../../lib/hosts/hosts.js'
import { needs } from '../../lib/needs.js'
import { Skepd, type SkepdOptions } from '../../lib/cluster/skepd.js'

const secret = 'correct-horse'
const create = 'service create -q -d --no-resolve-image --stop-signal SIGKILL'

suite('secrets on a node', { skip: needs('cli', 'engine', 'podman') }, () => {
  let hosts: Hosts
  let cluster: TestCluster

  before(async () => {
    for (const file of ['subuid', 'subgid']) writeFileSync(`/etc/${file}`, 'daemon:200000:65536\n')
    hosts = await Hosts.create([
      { engine: 'docker-20', args: ['--userns-remap', 'daemon'] },
      { engine: 'docker' },
      { engine: 'podman' },
    ])
    chmodSync(hosts.host(1).dir, 0o711)
    // In a user namespace, the kernel mounts `/proc` only if one without hidden files exists, and hosts hide their boot ID.
    hosts.host(1).run(`mount --mkdir -t proc proc ${hosts.host(1).dir}/proc`)
    await hosts.startEngines()
    cluster = await TestCluster.start(hosts.all, [], { detectAddresses: true })
    // Open the way to the data root, as `/var/lib` is open.
    for (const { skepd } of cluster.nodes) chmodSync(skepd.dir, 0o755)
    await cluster.init()
    for (const number of [2, 3]) await cluster.join(number, 'worker')
    await manager().ok('secret create key -', secret)
  })
  after(async () => {
    await cluster?.stop()
    await hosts?.stop()
  })

  const manager = () => cluster.node(1).docker
  const mountPoint = ({ number }: Host) => join(cluster.node(number).skepd.dataRoot, 'task-files')
  const tasksWithFiles = (host: Host) => readdirSync(host.path(join(mountPoint(host), 'tasks')))
  const isMounted = (host: Host) => host.run('cat /proc/self/mounts').includes(mountPoint(host))
  const onEach = (work: (host: Host) => Promise<unknown>) => Promise.all(hosts.all.map(work))
  const containerOf = (service: string, { docker, name }: Host) =>
    eventually(`a container of ${service} on ${name}`, async () => {
      const id = await docker.ok(`ps -q --filter label=com.docker.swarm.service.name=${service}`)
      return id.trim() || undefined
    })
  const reads = async (host: Host) =>
    assert.equal(await host.docker.ok(`exec ${await containerOf('app', host)} cat /run/secrets/key`), secret)

  test('a task gets its secret while /dev/shm is full and forbids programs', async () => {
    const fill = 'mount -o remount,size=8m,noexec /dev/shm; ! cat /dev/zero >/dev/shm/x'
    for (const host of hosts.all) await host.exec('sh', '-ec', fill)
    await manager().ok(
      `${create} --name app --mode global --user 33 --secret src=key,uid=33,mode=0400 busybox sleep 1000`,
    )
    const states = await eventually('all tasks to run, or one to fail', async () => {
      const text = await manager().ok('service ps --no-trunc --format {{.CurrentState}}:{{.Error}} app')
      return /^(Running.*\n){3}$|:./.test(text) && text
    })
    assert.doesNotMatch(states, /:./)
    await onEach(reads)
    for (const host of hosts.all) {
      const line = host
        .run('cat /proc/self/mounts')
        .split('\n')
        .find((mount) => mount.includes(mountPoint(host)))
      assert.doesNotMatch(line ?? 'noexec', /noexec/)
    }
  })

  test('containers that mount /dev/shm or /run find no file of a task', async () => {
    await onEach(async (host) => {
      const [task = assert.fail('no files')] = tasksWithFiles(host)
      const mounts = '-v /dev/shm:/host/shm -v /run:/host/run'
      const run = `run --rm --network none --ipc host --userns host ${mounts} busybox`.split(' ')
      const { stdout } = await host.docker.run([
        ...run,
        'find',
        '/host',
        '/dev/shm',
        '-name',
        'x',
        '-o',
        '-path',
        `*${task}*`,
      ])
      assert.match(stdout, /^(\S+\/shm\/x\n)+$/)
    })
  })

  test('the user who owns a secret in its container cannot reach it on the host', async () => {
    for (const host of hosts.all) {
      const uid = host.number === 1 ? 200_033 : 33
      const as = (line: string) => host.run(`setpriv --reuid ${uid} --regid ${uid} --clear-groups ${line}`)
      as(`stat ${mountPoint(host)}`)
      for (const attack of ['ls', 'ln -s /run/docker.sock -t', 'rmdir'])
        assert.throws(() => as(`${attack} ${mountPoint(host)}`), /Permission denied/, attack)
      assert.equal(await host.exec('sh', '-c', `stat -c %u ${mountPoint(host)}/tasks/*/0`), `${uid}\n`)
    }
  })

  test('the files outlive skepd, and end with their task', async () => {
    await onEach(async (host) => {
      const [[task], container] = [tasksWithFiles(host), await containerOf('app', host)]
      await cluster.node(host.number).skepd.restart('SIGKILL')
      await host.docker.ok(`cp ${container}:/etc/passwd -`)
      await host.docker.ok(`kill ${container}`)
      await eventually('only the next task to have files', () => {
        const tasks = tasksWithFiles(host)
        return tasks.length === 1 && tasks[0] !== task
      })
      await reads(host)
      await host.docker.ok(`logs ${container}`)
    })
  })

  test('a reboot leaves no secret on the disk, and the next task gets it again', async () => {
    const host = hosts.host(2)
    await host.reboot()
    assert.throws(() => host.run(`grep -r ${secret} ${cluster.node(2).skepd.dataRoot}`))
    await cluster.node(2).skepd.restart()
    await host.startEngine()
    await reads(host)
  })

  test('leaving the swarm removes the tmpfs', async () => {
    assert.deepEqual(hosts.all.map(isMounted), [true, true, true])
    for (const number of [3, 2, 1]) await cluster.node(number).docker.ok('swarm leave --force')
    assert.deepEqual(hosts.all.map(isMounted), [false, false, false])
    for (const { skepd } of cluster.nodes) await skepd.terminate()
  })

  /** Starts a swarm of one node on the host, and returns the error of a task with a secret. */
  async function rejection(host: Host, wrap: NonNullable<SkepdOptions['wrap']>): Promise<string> {
    const skepd = await Skepd.start({ engine: `unix://${host.socketPath}`, wrap })
    const docker = new DockerCli(skepd.host)
    try {
      await docker.ok(`swarm init --advertise-addr ${host.address}`)
      await docker.ok('secret create key -', secret)
      await docker.ok(`${create} --name app --network host --secret key busybox sleep 1000`)
      const error = await eventually(
        'a rejected task',
        async () => (await docker.ok('service ps --no-trunc --format {{.Error}} app')).trim() || undefined,
      )
      assert.throws(() => host.run(`grep -r ${secret} ${skepd.dataRoot}`))
      return error
    } finally {
      docker.dispose()
      await skepd.stop()
    }
  }

  test('a task is rejected if the engine cannot see the mounts of skepd', async () => {
    await onEach(async (host) => {
      const error = await rejection(host, (...line) => host.wrap('unshare', '--mount', ...line))
      assert.match(error, /the engine cannot see the tmpfs .* "rshared"/)
    })
  })

  test('a task is rejected if skepd may not mount', async () => {
    const host = hosts.host(2)
    const error = await rejection(host, (...line) =>
      host.wrap('setpriv', '--bounding-set', '-sys_admin', ...line),
    )
    assert.match(error, /could not mount a tmpfs: run skepd as root, or run `mount -t tmpfs /)
  })
})
