import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { importAppImage } from '../../lib/images/app-images.js'
import { DockerCli } from '../../lib/clients/docker-cli.js'
import { Dockerd, type DockerdOptions } from '../../lib/engines/dockerd.js'
import { eventually } from '../../lib/eventually.js'
import { FaultyNode } from '../../lib/cluster/faulty-node.js'
import { ImageLab } from '../../lib/labs/image-lab.js'
import { needs } from '../../lib/needs.js'

const skip = needs('engine', 'cli', 'apt', 'socket-activation')
const RestartPolicy = { Condition: 'on-failure', Delay: 0 }
const postgres = {
  Image: 'postgres:latest',
  Command: ['docker-entrypoint.sh', 'postgres'],
  StopSignal: 'SIGINT',
  Env: ['POSTGRES_PASSWORD=secret'],
  Mounts: [{ Type: 'volume', Source: 'data', Target: '/var/lib/postgresql/data' }],
}
const exitsWithZero = { Command: ['sh', '-c', 'trap "exit 0" TERM; while :; do sleep 0.1; done'] }

/** Starts a node whose dockerd gets its socket from systemd, as in Docker's packages. */
async function startNode(t: TestContext, options: DockerdOptions) {
  const dockerd = await Dockerd.start({ ...options, isActivated: true })
  await dockerd.importBusybox()
  const node = await FaultyNode.start(dockerd)
  t.after(() => node.stop().then(() => dockerd.stop()))
  return { dockerd, node }
}

for (const version of ['20.10', '28.5'] as const) {
  test(`PostgreSQL comes back after each restart of Docker ${version}`, { skip }, async (t) => {
    const { dockerd, node } = await startNode(t, { version })
    const docker = new DockerCli(dockerd.host)
    t.after(() => docker.dispose())
    await importAppImage(dockerd.socketPath, 'postgres')
    const name = await node.service(postgres, { RestartPolicy })
    const sql = (query: string) =>
      eventually('PostgreSQL to answer', async () => {
        const id = (await node.runsOnce(name)).Status.ContainerStatus?.ContainerID ?? ''
        const psql = ['psql', '-h', '127.0.0.1', '-U', 'postgres', '-Atc', query]
        const { code, stdout } = await docker.run(['exec', id, ...psql])
        return code === 0 && stdout
      })
    await sql('create table restarts (cause text)')
    const causes = ['restart', 'restart without skepd', 'crash']
    for (const cause of causes) {
      await sql(`insert into restarts values ('${cause}')`)
      const { ID } = await node.runsOnce(name)
      if (cause === 'restart without skepd') await node.skepd.kill()
      await dockerd.kill('dockerd', cause === 'crash' ? 'SIGKILL' : 'SIGTERM')
      await dockerd.startAgain()
      if (cause === 'restart without skepd') await node.skepd.restart()
      const { State, Err, ContainerStatus } = (await node.ended(ID)).Status
      t.diagnostic(`${cause}: ${State}, exit code ${ContainerStatus?.ExitCode}: ${Err}`)
      assert.equal(State, 'failed')
      if (cause !== 'crash') assert.equal(ContainerStatus?.ExitCode, 0)
    }
    assert.equal(await sql('select count(*) from restarts'), `${causes.length}\n`)
  })
}

test('a job that exits with 0 because its engine stops has not completed', { skip }, async (t) => {
  const { dockerd, node } = await startNode(t, {})
  const { ID } = await node.runsOnce(await node.job(exitsWithZero))
  await dockerd.kill('dockerd', 'SIGTERM')
  await dockerd.startAgain()
  const { State, Err } = (await node.ended(ID)).Status
  assert.deepEqual([State, Err], ['failed', 'the container was stopped together with its engine or its host'])
})

test('with live restore, a job that ends while its engine is down has completed', { skip }, async (t) => {
  // If a container ends while Docker 28.5 and its containerd are down, the engine itself reports the code 255.
  const { dockerd, node } = await startNode(t, { version: '20.10', args: ['--live-restore'] })
  const { ID, Status } = await node.runsOnce(await node.job(exitsWithZero))
  await dockerd.kill('dockerd', 'SIGTERM')
  dockerd.signalContainer(Status.ContainerStatus?.PID, 'TERM')
  await dockerd.startAgain()
  assert.equal((await node.ended(ID)).Status.State, 'complete')
})

const skipPodman = needs('podman', 'cli', 'nftables')

test(
  'on Podman, a server comes back after a reboot has stopped it with 0',
  { skip: skipPodman },
  async (t) => {
    const lab = await ImageLab.start([{ engine: 'podman' }])
    t.after(() => lab.stop())
    const [host, { docker, skepd }] = [lab.hosts.host(1), lab.cluster.node(1)]
    const create = 'service create -d --no-resolve-image --name web --restart-condition on-failure busybox'
    await docker.run([...create.split(' '), ...exitsWithZero.Command])
    const tasks = () => docker.ok('service ps --no-trunc --format {{.CurrentState}}:{{.Error}} web')
    await eventually('its task', async () => (await tasks()).startsWith('Running'))
    await skepd.kill()
    await host.docker.ok(`stop --time 60 ${(await host.docker.ok('ps -q')).trim()}`)
    await host.reboot()
    await host.startEngine()
    await skepd.restart()
    await eventually('a new task', async () => /^Running.*\nFailed.*engine or its host/.test(await tasks()))
  },
)
