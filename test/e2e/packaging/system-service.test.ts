import assert from 'node:assert/strict'
import { test } from 'node:test'
import { TestCluster } from '../../lib/cluster/cluster.js'
import { DockerCli } from '../../lib/clients/docker-cli.js'
import { eventually } from '../../lib/eventually.js'
import { Hosts } from '../../lib/hosts/hosts.js'
import { needs } from '../../lib/needs.js'
import { skep } from '../../lib/clients/skep-cli.js'
import { Skepd } from '../../lib/cluster/skepd.js'

const skip = needs('cli', 'engine', 'nftables')

test('a system service waits for its engine, and its swarm refuses simulated nodes', { skip }, async (t) => {
  const hosts = await Hosts.create([{ engine: 'docker' }])
  const host = hosts.host(1)
  // For skepd, a system service is a child of process 1 on a host with this directory.
  host.run('mkdir -p /run/systemd/system')
  const asService = [
    'unshare',
    '--pid',
    '--kill-child',
    '--mount-proc',
    'sh',
    '-c',
    '"$@"; exit',
    'sh',
  ] as const
  const skepd = await Skepd.start({ engine: 'auto', wrap: (...line) => host.wrap(...asService, ...line) })
  const docker = new DockerCli(skepd.host)
  const others = await TestCluster.start([{ address: '10.201.0.254', wrap: hosts.outside.wrap }])
  t.after(async () => {
    docker.dispose()
    await others.stop()
    await hosts.stop()
    await skepd.stop()
  })

  const init = `swarm init --advertise-addr ${host.address}`
  assert.match(await docker.fails(init), /does not answer yet/)
  await host.startEngine()
  await eventually('skepd to reach the engine', async () => /busybox/.test(await docker.ok('images')))
  await docker.ok(init)

  const token = (await docker.ok('swarm join-token -q worker')).trim()
  const join = `swarm join --token ${token} ${host.address}`
  const simulated = others.node(1).docker
  assert.match(await simulated.fails(join), /this node is simulated, but the swarm has real nodes/)
  await skepd.allowSimulatedNodes()
  await simulated.ok(join)
  await skep({ skepd }, ['label', '--rm', 'skep.simulated-nodes'])
  const { code, stdout } = await skep({ skepd }, ['status'])
  assert.match(stdout, /node node-1 only simulates its tasks/)
  assert.equal(code, 1)
})
