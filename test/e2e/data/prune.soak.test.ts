// Docker's prunes and removals through skepd, on real engines. The last test runs the same commands on Docker's swarm.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { DockerCli } from '../../lib/clients/docker-cli.js'
import { TestCluster } from '../../lib/cluster/cluster.js'
import { eventually } from '../../lib/eventually.js'
import type { Host } from '../../lib/hosts/host.js'
import { Hosts } from '../../lib/hosts/hosts.js'
import { imageStores } from '../../lib/labs/image-lab.js'
import { needs } from '../../lib/needs.js'

const skip = needs('cli', 'engine', 'nftables')
const flags = '-d --no-resolve-image --stop-signal KILL'
const junkBytes = 100_000

const lines = (text: string) => text.split('\n').filter(Boolean).toSorted()
const listVolumes = async (host: Host) => lines(await host.docker.ok('volume ls -q'))
const findContainer = (host: Host, service: string) =>
  eventually(`a container of ${service}`, async () => (await host.containersOf(service))[0] ?? false)
const awaitNoContainer = (host: Host, service: string) =>
  eventually(
    `the end of ${service}`,
    async () => (await host.docker.ok(`ps -aq -f name=${service}[.]`)) === '',
  )

/** Builds an image that no registry has. */
async function buildImage(host: Host, name: string): Promise<void> {
  await host.docker.ok(
    `run --name builder --network none busybox dd if=/dev/urandom of=/${name} bs=${junkBytes} count=1`,
  )
  // Podman refuses the empty body that Docker's CLI sends.
  const reply = await host.request('POST', `/commit?container=builder&repo=${name}`, { body: {} })
  assert.equal(reply.status, 201, reply.text)
  await host.docker.ok('rm builder')
}

async function createJunk(host: Host): Promise<void> {
  await host.docker.ok(
    `run --rm --network none -v junk:/j busybox dd if=/dev/zero of=/j/f bs=${junkBytes} count=1`,
  )
}

async function createService(manager: DockerCli, host: Host, name: string, more: string, image = 'busybox') {
  await manager.ok(`service create ${flags} --name ${name} ${more} ${image} sleep 100000`)
  await host.shellIn(await findContainer(host, name), 'echo rows > /d/file')
}

for (const [kind, options] of Object.entries(imageStores)) {
  test(`prunes on a worker with ${kind} spare what services need`, { skip }, async (t) => {
    const cluster = await TestCluster.swarm([{ engine: 'docker' }, options])
    t.after(() => cluster.stop())
    const [manager, worker, host] = [cluster.node(1), cluster.node(2), cluster.hosts.host(2)]
    await manager.docker.ok('node update --availability pause node-1')
    const operate = async (service: string, action: string) => {
      const reply = await manager.skepd.request('POST', `/skep/v1/services/${service}/${action}?wait=true`)
      assert.equal(reply.status, 200, reply.text)
    }
    const read = async (service: string) => host.shellIn(await findContainer(host, service), 'cat /d/file')
    const prune = async (objects: string, filters: object) => {
      const query = `filters=${encodeURIComponent(JSON.stringify(filters))}`
      const reply = await worker.skepd.request('POST', `/${objects}/prune?${query}`)
      assert.equal(reply.status, 200, reply.text)
      t.diagnostic(reply.text.trim())
      return reply.json() as { VolumesDeleted: string[]; SpaceReclaimed: number }
    }

    for (const image of ['own', 'scaled']) await buildImage(host, image)
    await createService(manager.docker, host, 'stopped', '--mount src=stopped,dst=/d', 'own')
    await createService(manager.docker, host, 'zero', '--mount src=zero,dst=/d', 'scaled')
    await createService(manager.docker, host, 'unnamed', '--mount dst=/d')
    await createService(manager.docker, host, 'cache', '--mount src=cache,dst=/d -l skep.scratch=/d')
    await createService(manager.docker, host, 'removed', '--mount src=removed,dst=/d')
    await manager.docker.ok(
      `service create ${flags} --name cron --mode replicated-job -l skep.cron=@yearly --mount src=cron,dst=/d busybox touch /d/file`,
    )
    await manager.skepd.request('POST', '/skep/v1/services/cron/run')
    await eventually('the run', async () => /Complete/.test(await manager.docker.ok('service ps cron')))
    const unnamedContainer = await findContainer(host, 'unnamed')
    const anonymous = (await listVolumes(host)).find((name) => name.length === 64) ?? assert.fail()
    const needed = [anonymous, 'cron', 'stopped', 'zero'].toSorted()
    for (const service of ['stopped', 'unnamed', 'cache']) await operate(service, 'stop')
    await manager.docker.ok('service scale -d zero=0')
    await manager.docker.ok('service rm removed')
    for (const service of ['zero', 'removed']) await awaitNoContainer(host, service)

    await t.test('rm -v, and a prune of containers and volumes', async () => {
      await createJunk(host)
      await worker.docker.ok(`rm -v ${unnamedContainer}`)
      await prune('containers', {})
      assert.deepEqual(
        (await prune('volumes', { all: ['true'], label: ['nobody'] })).VolumesDeleted ?? [],
        [],
      )
      const { VolumesDeleted, SpaceReclaimed } = await prune('volumes', { all: ['true'] })
      assert.deepEqual(VolumesDeleted.toSorted(), ['cache', 'junk', 'removed'])
      assert.equal(SpaceReclaimed, junkBytes + 2 * 'rows\n'.length)
      await prune('v1.41/volumes', {})
      assert.deepEqual(await listVolumes(host), needed)
    })

    await t.test('volume rm', async () => {
      for (const name of needed)
        assert.match(await worker.docker.fails(`volume rm -f ${name}`), /has the data of service/)
      const own = await manager.skepd.request('DELETE', `/skep/v1/volumes/${anonymous}`)
      assert.match(own.text, /is in use by unnamed/)
      // Podman takes this for the volume `stopped`.
      await worker.docker.fails('volume rm stop')
      assert.deepEqual(await listVolumes(host), needed)
    })

    await t.test('a prune of images', async () => {
      await buildImage(host, 'junk')
      assert.ok((await prune('images', { dangling: ['false'] })).SpaceReclaimed >= junkBytes)
      if (kind !== 'podman') await worker.docker.ok('system prune -af --volumes')
      const images = await host.docker.ok('image ls --format {{.Repository}}')
      assert.deepEqual(lines(images.replaceAll(/^.*\//gm, '')), ['busybox', 'own', 'scaled'])
    })

    await t.test('while no manager responds', async () => {
      await createJunk(host)
      await manager.skepd.kill()
      await worker.skepd.restart('SIGKILL')
      assert.deepEqual((await prune('volumes', { all: ['true'] })).VolumesDeleted, ['junk'])
      await prune('images', { dangling: ['false'] })
      assert.match(await worker.docker.fails('volume rm zero'), /no manager responds/)
      await createJunk(host)
      await worker.docker.ok('volume rm junk')
      await manager.skepd.restart()
      await eventually('the worker', async () =>
        (await cluster.list()).some((line) => line.startsWith('node-2 ready')),
      )
    })

    await t.test('each service starts on its data', async () => {
      for (const service of ['stopped', 'unnamed']) await operate(service, 'start')
      await manager.docker.ok('service scale -d zero=1')
      for (const service of ['stopped', 'unnamed', 'zero']) assert.equal((await read(service)).trim(), 'rows')
    })

    await t.test('the remedy of the refusal starts a service afresh', async () => {
      await manager.docker.ok('service scale -d zero=0')
      await awaitNoContainer(host, 'zero')
      const refusal = await worker.docker.fails('volume rm zero')
      t.diagnostic(refusal.trim())
      assert.match(refusal, /'skep volume forget zero --node node-2'/)
      await manager.skepd.request('POST', '/skep/v1/volumes/forget?volume=zero&node=node-2')
      await worker.docker.ok('volume rm zero')
      await manager.docker.ok('service scale -d zero=1')
      assert.equal(await host.shellIn(await findContainer(host, 'zero'), 'ls /d'), '')
    })
  })
}

test("Docker's swarm reclaims the same unused space, and the data too", { skip }, async (t) => {
  const hosts = await Hosts.create([{ engine: 'docker' }])
  t.after(() => hosts.stop())
  await hosts.startEngines()
  const host = hosts.host(1)
  const { docker } = host
  await docker.ok(`swarm init --advertise-addr ${host.address}`)
  await createService(docker, host, 'zero', '--mount src=zero,dst=/d')
  await docker.ok('service scale -d zero=0')
  await awaitNoContainer(host, 'zero')
  await createJunk(host)
  const reply = await host.request('POST', '/v1.41/volumes/prune')
  t.diagnostic(reply.text.trim())
  assert.equal((reply.json() as { SpaceReclaimed: number }).SpaceReclaimed, junkBytes + 'rows\n'.length)
  assert.deepEqual(await listVolumes(host), [])
})
