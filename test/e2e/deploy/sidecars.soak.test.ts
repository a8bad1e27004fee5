// `network_mode: service:vpn` on real hosts, beside Compose. `sidecar-leaks` kills the VPN's container.
import assert from 'node:assert/strict'
import { after, before, describe, test } from 'node:test'
import { skep } from '../../lib/clients/skep-cli.js'
import { TestCluster } from '../../lib/cluster/cluster.js'
import { eventually } from '../../lib/eventually.js'
import { succeeded } from '../../lib/labs/site-bed.js'
import { countLeaks, prepareVpn, VpnProject, type Releases } from '../../lib/labs/vpn-project.js'
import { needs } from '../../lib/needs.js'

describe('a service behind a VPN', { skip: needs('cli', 'engine', 'wireguard', 'dnsmasq', 'conda') }, () => {
  let cluster: TestCluster
  let ours: VpnProject
  let theirs: VpnProject
  before(async () => {
    cluster = await TestCluster.swarm([{ engine: 'docker' }, { engine: 'docker' }, { engine: 'docker' }], {
      prepare: prepareVpn,
    })
    ours = new VpnProject(cluster, 'Skep')
    theirs = new VpnProject(cluster, 'Compose')
  })
  after(() => cluster.stop())

  async function deployBoth(releases: Releases): Promise<void> {
    for (const project of [theirs, ours]) {
      succeeded(await project.deploy(releases))
      await project.works(releases)
    }
  }
  const findApp = async (project = ours) => (await project.find('app')) ?? assert.fail('app does not run')
  const listStarts = (project = ours) => project.shell('app', 'xargs </data/starts')
  const converges = () =>
    eventually('the swarm to converge', async () => succeeded(await skep(cluster.node(1), ['status'])) !== '')

  test('has the network, the names and the published port of the VPN, as under Compose', async () => {
    await deployBoth({ vpn: '1', app: '1' })
    for (const project of [theirs, ours]) {
      // The kill switch lets the engine's DNS and Skep's answer.
      assert.match(await project.shell('app', 'nc db 80 </dev/null'), /^\w+ [\d.]+$/)
      assert.equal(
        await project.shell('app', 'cat /etc/hostname'),
        await project.shell('vpn', 'cat /etc/hostname'),
      )
      assert.equal(await project.shell('db', 'wget -qO- http://vpn/starts'), '1')
      await assert.rejects(project.shell('db', 'timeout 5 wget -qO- http://app/starts'))
    }
  })

  test('an update of the service keeps the VPN, and an update of the VPN replaces both', async () => {
    const owners = () => Promise.all([theirs, ours].map(async (project) => (await project.find('vpn'))?.id))
    const first = await owners()
    await deployBoth({ vpn: '1', app: '2' })
    assert.deepEqual(await owners(), first)
    await deployBoth({ vpn: '2', app: '2' })
    assert.deepEqual([await listStarts(theirs), await listStarts()], ['1 2 2', '1 2 2'])
  })

  test('a failed update of either is rolled back, where Compose stays down', async () => {
    assert.notEqual((await theirs.deploy({ vpn: 'broken', app: '2' })).code, 0)
    assert.equal(await theirs.find('app'), undefined)
    succeeded(await theirs.run('down'))
    // Compose does not wait for the kill switch at each start, so count only the packets from here on.
    const leaks = await countLeaks(cluster.hosts)
    for (const releases of [
      { vpn: 'broken', app: '2' },
      { vpn: '2', app: 'broken' },
    ]) {
      const { code, stderr } = await ours.deploy(releases)
      assert.equal(code, 2)
      assert.doesNotMatch(stderr, /Not running/)
      await ours.works({ vpn: '2', app: '2' })
    }
    assert.equal((await ours.deploy({ vpn: '3', app: 'broken' })).code, 2)
    succeeded(await ours.deploy({ vpn: '2', app: '2' }))
    succeeded(await ours.deploy({ vpn: '3', app: '3' }))
    succeeded(await ours.run('rollback'))
    await ours.works({ vpn: '2', app: '2' })
    assert.equal(await countLeaks(cluster.hosts), leaks)
  })

  /** Declares a test after which the same releases work on the same data, without a leak. */
  function survives(name: string, event: () => Promise<void>): void {
    test(name, async () => {
      const leaks = await countLeaks(cluster.hosts)
      const starts = await listStarts()
      const ownerStarts = await ours.shell('vpn', 'cat /config/starts')
      await event()
      await ours.works({ vpn: '2', app: '2' })
      await converges()
      assert.ok((await listStarts()).startsWith(starts))
      assert.ok((await ours.shell('vpn', 'cat /config/starts')).startsWith(ownerStarts))
      assert.equal(await countLeaks(cluster.hosts), leaks)
    })
  }

  survives('stops, starts and restarts', async () => {
    succeeded(await ours.run('stop'))
    succeeded(await ours.run('start'))
    succeeded(await ours.run('restart', 'vpn'))
    await findApp()
    succeeded(await ours.run('stop', 'vpn'))
    assert.equal(await ours.find('app'), undefined)
    succeeded(await ours.run('start', 'vpn'))
  })

  survives('runs a one-off task in the tunnel', async () => {
    assert.match(succeeded(await ours.run('run', 'app', 'ip', 'route', 'get', '198.51.100.1')), /dev wg0/)
  })

  survives('keeps its container when skepd restarts', async () => {
    const { host, id } = await findApp()
    await cluster.node(host.number).skepd.restart('SIGKILL')
    await converges()
    assert.equal((await findApp()).id, id)
  })

  survives('returns after a reboot', async () => {
    const { host } = await findApp()
    await host.reboot()
    await host.startEngine()
    await cluster.node(host.number).skepd.restart()
  })

  survives('waits for its data during a drain', async () => {
    const { docker } = cluster.node(1)
    const { name } = cluster.node((await findApp()).host.number)
    await docker.ok(`node update --availability drain ${name}`)
    await eventually('both to stop', async () => !(await ours.find('vpn')) && !(await ours.find('app')))
    await docker.ok(`node update --availability active ${name}`)
  })

  survives('moves with the VPN, and with the data of both', async () => {
    const { host } = await findApp()
    succeeded(await skep(cluster.node(1), ['drain', '--move-data', '--wait', cluster.node(host.number).name]))
    await eventually('app to run elsewhere', async () => (await findApp()).host !== host)
  })
})
