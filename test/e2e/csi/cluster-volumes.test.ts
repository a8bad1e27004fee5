import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { DockerCli } from '../../lib/clients/docker-cli.js'
import { eventually } from '../../lib/eventually.js'
import type { Host } from '../../lib/hosts/host.js'
import { Hosts } from '../../lib/hosts/hosts.js'
import { ImageRoot } from '../../lib/images/image.js'
import { findProgram, needs } from '../../lib/needs.js'
import { Skepd } from '../../lib/cluster/skepd.js'

/** No distribution packages Kubernetes' host-path driver, so you must put its program into your PATH. */
const driver = findProgram('hostpathplugin') ?? ''
const skip = driver === '' ? 'skipped: needs hostpathplugin' : needs('cli', 'engine', 'nftables')

const stack = `services:
  db:
    image: busybox
    command: sleep 1d
    stop_signal: SIGKILL
    volumes: [{ type: cluster, source: late, target: /data }]
    deploy: { labels: [skep.api=discover], update_config: { order: start-first } }
volumes:
  late: { external: true }
`

/** Makes a managed plugin of the driver. It keeps its volumes in `storage`, and reads their list only at its start. */
async function installPlugin(host: Host, storage: string): Promise<void> {
  const root = new ImageRoot()
  root.add(driver, '/driver')
  const directory = join(host.dir, 'plugin')
  mkdirSync(join(directory, 'rootfs'), { recursive: true })
  writeFileSync(join(directory, 'rootfs.tar'), root.pack())
  await host.exec('tar', '-C', join(directory, 'rootfs'), '-xf', join(directory, 'rootfs.tar'))
  rmSync(join(directory, 'rootfs.tar'))
  // All hosts share one node ID, because the driver attaches volumes only to its own.
  const flags = '--endpoint=unix:///run/docker/plugins/csi.sock --nodeid=any --statedir=/storage'
  const config = {
    description: 'host-path driver',
    entrypoint: ['/driver', ...flags.split(' '), '--enable-attach', '--enable-topology=false', '-v=3'],
    env: [{ name: 'PATH', value: '/bin' }],
    interface: { socket: 'csi.sock', types: ['docker.csicontroller/1.0', 'docker.csinode/1.0'] },
    linux: { capabilities: ['CAP_SYS_ADMIN'] },
    mounts: [{ source: storage, destination: '/storage', type: 'bind', options: ['rbind'] }],
    network: { type: 'host' },
    propagatedMount: '/data/published',
  }
  writeFileSync(join(directory, 'config.json'), JSON.stringify(config))
  await host.docker.ok(`plugin create hostpath ${directory}`)
  await host.docker.ok('plugin enable hostpath')
}

/** Counts the volumes that the plugin has published on a host. */
function mounts({ dir }: Host): number {
  const plugins = join(dir, 'data/plugins')
  const id = readdirSync(plugins).find((name) => name.length === 64) ?? ''
  return readdirSync(join(plugins, id, 'propagated-mount')).length
}

/** Goes through the life cycle of a volume on two hosts. @returns what a user sees on the way. */
async function lifeCycle(t: TestContext, swarm: 'docker' | 'skep'): Promise<Record<string, unknown>> {
  const storage = mkdtempSync(join(tmpdir(), 'skep-storage-'))
  const hosts = await Hosts.create([{ engine: 'docker' }, { engine: 'docker' }])
  t.after(() => hosts.stop().then(() => rmSync(storage, { recursive: true })))
  const [one, two] = [hosts.host(1), hosts.host(2)]
  await hosts.startEngines()
  await installPlugin(one, storage)
  const daemons = await Promise.all(
    // The data root contains that of the engine, as it does if skepd runs the engine.
    (swarm === 'skep' ? hosts.all : []).map(({ wrap, dir }) =>
      Skepd.start({ engine: 'auto', wrap, dataRoot: dir }),
    ),
  )
  const clients = daemons.map(({ host }) => new DockerCli(host))
  t.after(() => Promise.all(daemons.map((daemon) => daemon.stop())))
  t.after(() => clients.forEach((client) => client.dispose()))
  const [docker = one.docker, worker = two.docker] = clients

  const seen: Record<string, unknown> = {}
  const shows = (line: string, pattern: RegExp) =>
    eventually(`docker ${line} to show ${pattern}`, async () => {
      assert.match(await docker.ok(line), pattern)
      return true
    })
  const status = (pattern: RegExp) => shows('volume ls --cluster', pattern)
  const tasks = 'service ps --no-trunc --format {{.Node}}:{{.CurrentState}}:{{.Error}}'
  const container = async ({ docker: engine }: Host) => (await engine.ok('ps -qf name=^app')).trim()
  const note = async (name: string) => {
    const text = (await docker.run(['volume', 'inspect', '-f', '{{json .ClusterVolume}}', 'data'])).stdout
    const {
      Spec,
      Info,
      PublishStatus = [],
    } = JSON.parse(text) as { Spec: object; Info: object; PublishStatus?: object[] }
    const states = PublishStatus.map((entry) => ({ ...entry, NodeID: '' }))
    seen[name] = { Spec, Info: { ...Info, VolumeID: '' }, states }
  }

  await docker.ok(`swarm init --advertise-addr ${one.address}`)
  // Without the tag, Docker creates the volume but never attaches it.
  await docker.ok('volume create -d hostpath:latest --type mount --required-bytes 1M -o tier=fast data')
  await status(/data .* created/)
  await note('created')

  const create = 'service create -d --no-resolve-image --restart-delay 1s --stop-signal KILL'
  await docker.ok(`${create} --name app --mount type=cluster,src=data,dst=/data busybox sleep 1d`)
  await shows(`${tasks} app`, /host-1:Running/)
  await note('in use')
  const first = await container(one)
  await one.docker.ok(`exec -i ${first} tee /data/file`, 'kept')
  seen['mount'] = await one.docker.ok(
    `inspect -f {{range.Mounts}}{{.Type}},{{.Destination}},{{.RW}}{{end}} ${first}`,
  )
  seen['removal in use'] = await docker.fails('volume rm data')

  await installPlugin(two, storage)
  await worker.ok(
    `swarm join --token ${(await docker.ok('swarm join-token -q worker')).trim()} ${one.address}`,
  )
  await shows('node inspect host-2', /"NodeID": "any"/)
  seen['node'] = await docker.ok(
    'node inspect -f {{range.Description.CSIInfo}}{{.PluginName}},{{.NodeID}}{{end}} host-2',
  )

  if (swarm === 'skep') {
    await daemons[0]?.restart('SIGKILL')
    await shows('node ls', /(Ready[^]*){2}/)
    assert.equal(await container(one), first, 'the task survives a restart of skepd')
  }

  await docker.ok('node update --availability drain host-1')
  await shows(`${tasks} app`, /host-2:Running/)
  assert.equal(await two.docker.ok(`exec ${await container(two)} cat /data/file`), 'kept')
  await note('moved')
  seen['mounts after the move'] = hosts.all.map(mounts)

  await docker.ok('service rm app')
  await status(/data .* created/)
  await note('released')
  seen['mounts after the release'] = hosts.all.map(mounts)
  await docker.ok('volume rm data')
  await status(/^(?![^]*data )/)
  seen['storage'] = readdirSync(storage)
  seen['state'] = readFileSync(join(storage, 'state.json'), 'utf8').includes('"data"')

  if (swarm === 'skep') {
    await docker.ok('volume create -d hostpath --type mount --required-bytes 2T huge')
    await docker.ok(`${create} --name big --mount type=cluster,src=huge,dst=/data busybox sleep 1d`)
    await shows(
      `${tasks} big`,
      /CreateVolume of plugin hostpath:latest failed: OUT_OF_RANGE: Requested capacity/,
    )

    // The driver on host-2 does not know this volume.
    await docker.ok('volume create -d hostpath --type mount --required-bytes 1M late')
    await docker.ok('stack deploy --detach --resolve-image never -c - shop', stack)
    await shows(`${tasks} shop_db`, /host-2:Preparing.*cannot mount cluster volume late: .*NOT_FOUND/)
    await docker.ok('node update --availability active host-1')
    await docker.ok('node update --availability drain host-2')
    await shows(`${tasks} shop_db`, /host-1:Running/)
    // This step is not compared, because Docker does not always release a drained volume.
    await docker.ok('volume update --availability drain late')
    await status(/late .* created/)
    assert.equal(mounts(one), 0)
    await docker.ok('volume update --availability active late')
    await shows(`${tasks} shop_db`, /host-1:Running/)
    assert.equal(mounts(one), 1)
    await daemons[0]?.restart()
    await shows('node ls', /(Ready[^]*){2}/)
    await docker.ok('swarm leave --force')
    assert.equal(mounts(one), 0)
  }
  return seen
}

test("a cluster volume of Kubernetes' host-path driver behaves as in Docker's swarm", { skip }, async (t) => {
  const seen = new Map<string, unknown>()
  for (const swarm of ['skep', 'docker'] as const)
    await t.test(swarm, async (own) => {
      seen.set(swarm, await lifeCycle(own, swarm))
    })
  assert.deepEqual(seen.get('skep'), seen.get('docker'))
})
