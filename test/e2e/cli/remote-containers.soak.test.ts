import assert from 'node:assert/strict'
import { test } from 'node:test'
import { TestCluster, type ClusterNode } from '../../lib/cluster/cluster.js'
import { DaemonProcess } from '../../lib/cluster/daemon-process.js'
import { DockerCli } from '../../lib/clients/docker-cli.js'
import { eventually } from '../../lib/eventually.js'
import { needs } from '../../lib/needs.js'
import { Podman } from '../../lib/engines/podman.js'

test('execs in a container of Podman', { skip: needs('cli', 'podman') }, async (t) => {
  const podman = await Podman.start()
  t.after(() => podman.stop())
  await podman.importBusybox()
  const cluster = await TestCluster.start(2, [], { engines: [undefined, podman.host] })
  t.after(() => cluster.stop())
  const [manager, worker] = [cluster.node(1), cluster.node(2)]
  await cluster.init()
  await cluster.join(2, 'worker')
  const flags = '-d --no-resolve-image --constraint node.role==worker --stop-signal KILL'
  await manager.docker.ok(`service create ${flags} --name web busybox sleep 9999`)
  const id = await eventually('the container', async () => {
    const found = (await worker.docker.ok('ps -q')).trim()
    return (await manager.docker.run(['exec', found, 'true'])).code === 0 && found
  })
  const exec = ({ skepd }: ClusterNode, script: string) =>
    `docker --host ${skepd.host} exec -i ${id} sh -c '${script}'`

  await t.test(
    'an exec on another node that leaves its input unread fails, or has all its output',
    async () => {
      const bytes = 1_000_000
      // Podman cuts the output off in about every second attempt.
      for (let attempt = 0; attempt < 15; attempt++) {
        const line = `{ yes | ${exec(manager, `head -c ${bytes} /dev/zero`)}; echo "code $?" >&2; } | wc -c`
        const client = new DaemonProcess('sh', 'sh', ['-c', line])
        await client.exit()
        if (client.log().includes('code 0')) assert.match(client.log(), new RegExp(`^${bytes}$`, 'm'))
      }
    },
  )

  await t.test('an exec that ends while skepd is down fails', async () => {
    const script = 'echo begun; until [ -e /end ]; do sleep 0.1; done; echo lost'
    const client = new DaemonProcess('sh', 'sh', ['-c', `exec ${exec(worker, script).replace(' -i', '')}`])
    t.after(() => client.signal('SIGKILL'))
    await eventually('its output', () => client.log().includes('begun'))
    await client.suspend()
    await worker.skepd.kill()
    const engine = new DockerCli(podman.host)
    t.after(() => engine.dispose())
    await engine.ok(`exec ${id} touch /end`)
    await eventually('the exec to end', async () => !(await engine.ok(`exec ${id} ps`)).includes('begun'))
    await worker.skepd.restart()
    client.signal('SIGCONT')
    assert.notEqual(await client.exit(), 0)
    assert.match(client.log(), /its output may be incomplete/)
  })
})
