// A service downloads through a WireGuard client, which ends at random moments. No packet may leave outside the tunnel.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as wait } from 'node:timers/promises'
import { TestCluster } from '../../lib/cluster/cluster.js'
import { eventually } from '../../lib/eventually.js'
import { seededRandom } from '../../lib/fakes/simulated-env.js'
import type { Host } from '../../lib/hosts/host.js'
import { succeeded } from '../../lib/labs/site-bed.js'
import { countLeaks, prepareVpn, VpnProject } from '../../lib/labs/vpn-project.js'
import { needs } from '../../lib/needs.js'
import { firstSeed } from '../../sim/seeds.js'

type Fault = (host: Host, id: string) => Promise<unknown>

const kill: Fault = (host, id) => host.request('POST', `/containers/${id}/kill`)
const faults: readonly Fault[] = [
  kill,
  async (host, id) => {
    const { status } = await host.request('DELETE', `/containers/${id}?force=1`)
    // Podman refuses to remove a container whose network another one uses.
    if (status !== 204) await kill(host, id)
  },
  // The container keeps its task, and gets a new network namespace.
  (host, id) => host.request('POST', `/containers/${id}/restart?t=0&signal=KILL`),
  // The container becomes unhealthy, and the agent stops it.
  (host, id) => host.shellIn(id, '/bin/ip link del wg0'),
]
const releases = { vpn: '1', app: '1' }
/** Longer than a replacement of both containers, so that the second kill can hit each step of it. */
const maxDelayMs = 7000

for (const engine of ['docker', 'docker-20', 'podman'] as const) {
  const skip = needs('cli', engine === 'podman' ? engine : 'engine', 'wireguard', 'dnsmasq')
  test(`no packet leaves outside the tunnel on ${engine} (seed ${firstSeed})`, { skip }, async (t) => {
    const cluster = await TestCluster.swarm([{ engine }], { prepare: prepareVpn })
    t.after(() => cluster.stop())
    const project = new VpnProject(cluster, 'Skep')
    const findOwner = () => eventually('the VPN to run', () => project.find('vpn'))
    const random = seededRandom(firstSeed)
    succeeded(await project.deploy(releases))

    for (const fault of faults) {
      await project.works(releases)
      const sidecar = await project.find('app')
      const { host, id } = await findOwner()
      await fault(host, id)
      await eventually('the sidecar to end', async () => (await project.find('app'))?.id !== sidecar?.id)
      await project.works(releases)
      assert.equal(await countLeaks(cluster.hosts), 0, String(fault))
      await kill(host, (await findOwner()).id)
      await wait(random() * maxDelayMs)
      await kill(host, (await findOwner()).id)
    }
    await project.works(releases)
    succeeded(await project.run('restart', 'vpn'))
    await project.works(releases)
    succeeded(await project.run('down'))
    await eventually('no container', async () => (await cluster.hosts.host(1).docker.ok('ps -aq')) === '')
    assert.equal(await countLeaks(cluster.hosts), 0)

    // The counter does see a container that has a network of its own.
    await cluster.hosts.host(1).docker.ok('run --rm busybox wget -qO /dev/null http://198.51.100.1/file')
    assert.notEqual(await countLeaks(cluster.hosts), 0)
  })
}
