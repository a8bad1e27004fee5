import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { DockerCli } from '../../lib/clients/docker-cli.js'
import { Dockerd } from '../../lib/engines/dockerd.js'
import { eventually } from '../../lib/eventually.js'
import { needs } from '../../lib/needs.js'
import { Skepd } from '../../lib/cluster/skepd.js'

interface RunningTask {
  readonly ID: string
  readonly DesiredState: string
  readonly Status: { readonly State: string; readonly ContainerStatus?: { readonly ContainerID: string } }
}

/** Returns a sorted list of `TASK CONTAINER` for all running tasks. */
async function running(skepd: Skepd): Promise<string[]> {
  const reply = await skepd.request('GET', '/tasks')
  if (reply.status !== 200) return []
  return (reply.json() as RunningTask[])
    .filter(({ Status, DesiredState }) => Status.State === 'running' && DesiredState === 'running')
    .map(({ ID, Status }) => `${ID} ${Status.ContainerStatus?.ContainerID ?? ''}`)
    .sort()
}

async function start(skepd: Skepd, docker: DockerCli): Promise<readonly string[]> {
  await docker.ok('swarm init --advertise-addr 127.0.0.1 --listen-addr 127.0.0.1:0')
  await docker.ok('service create -d --name web --replicas 3 busybox:latest sleep 100000')
  return eventually('three running tasks', async () => {
    const tasks = await running(skepd)
    return tasks.length === 3 && tasks
  })
}

describe('a restart of the daemon', () => {
  test(
    'containers keep running after SIGTERM and SIGKILL, and the next skepd takes them over',
    { skip: needs('cli', 'engine') },
    async (t) => {
      const dockerd = await Dockerd.start()
      t.after(() => dockerd.stop())
      await dockerd.importBusybox()
      const skepd = await Skepd.start({
        engine: dockerd.host,
        wrap: (...command) => dockerd.inside(...command),
      })
      const docker = new DockerCli(skepd.host)
      t.after(async () => {
        docker.dispose()
        await skepd.stop()
      })
      const before = await start(skepd, docker)
      const containers = async () => {
        const reply = await dockerd.request('GET', '/containers/json')
        return (reply.json() as { Id: string }[]).map(({ Id }) => Id).sort()
      }
      const containersBefore = await containers()
      assert.equal(containersBefore.length, 3)

      for (const signal of ['SIGTERM', 'SIGKILL'] as const) {
        await skepd.restart(signal)
        assert.deepEqual(await containers(), containersBefore)
        await eventually('the node to be back', async () =>
          / Ready +Active +Leader/.test(await docker.ok('node ls')),
        )
        assert.deepEqual(await running(skepd), before)
      }

      // The daemon also watches the containers that it adopted, so it replaces one that ends.
      await dockerd.request('POST', `/containers/${containersBefore[0]}/kill`)
      await eventually('a replacement', async () => {
        const now = await running(skepd)
        return now.length === 3 && now.filter((task) => !before.includes(task)).length === 1
      })
    },
  )

  test('skepd refuses a data root that is in use, and exits with 0 when it is stopped', async (t) => {
    const skepd = await Skepd.start()
    t.after(() => skepd.stop())
    await assert.rejects(
      Skepd.start({ dataRoot: skepd.dataRoot }),
      (error) =>
        error instanceof Error &&
        /another skepd \(pid \d+\) already uses the data root/.test(error.message + String(error.cause)),
    )
    assert.equal(await skepd.stop(), 0)
  })
})
