import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { vxlanIdsOption } from '../../../src/model/objects.js'
import type { TestCluster } from '../../lib/cluster/cluster.js'
import { eventually } from '../../lib/eventually.js'
import type { Hosts } from '../../lib/hosts/hosts.js'
import { RecoveryBed, skip } from './recovery-bed.js'

suite('the network between hosts recovers from rare faults', { skip }, () => {
  let bed: RecoveryBed
  let hosts: Hosts
  let cluster: TestCluster

  before(async () => {
    bed = await RecoveryBed.create()
    ;({ hosts, cluster } = bed)
  })
  after(() => bed?.stop())

  test('engines restart, with and without --live-restore', async () => {
    await Promise.all(hosts.all.map((host) => host.restartEngine()))
    await bed.allIsWell()
  })

  test('the manager reboots, and skepd starts before the engine', async () => {
    await bed.reboot(hosts.host(1))
    await bed.allIsWell()
  })

  test('workers keep their network for a minute without a manager', async () => {
    const { skepd } = cluster.node(1)
    await skepd.kill()
    await sleep(60_000)
    await bed.reach('node-1 node-2 node-3', hosts.all, hosts.all.slice(1))
    await skepd.restart()
    await bed.allIsWell()
  })

  test('an earlier swarm and another program have devices with the same VXLAN ids', async () => {
    const { docker } = cluster.node(1)
    const vxlan = (id: number) => `type vxlan id ${id} dstport 4789 nolearning`
    const earlier = `ip netns add sk-earlier; ip link add vx0 netns sk-earlier ${vxlan(7001)}`
    await Promise.all(hosts.all.map((host) => host.exec('sh', '-euc', earlier)))
    await hosts.host(2).exec('sh', '-euc', `ip link add foreign0 ${vxlan(7002)}`)
    for (const [name, id] of [
      ['again', 7001],
      ['taken', 7002],
    ] as const) {
      await docker.ok(`network create -d overlay -o ${vxlanIdsOption}=${id} ${name}`)
      await docker.ok(`service create -q -d --name ${name} --mode global --network ${name} whoami`)
    }
    const running = (name: string) =>
      eventually(`tasks of ${name}`, async () => {
        const tasks = await docker.ok(`service ps --format {{.CurrentState}} ${name}`)
        return tasks.match(/Running/g)?.length === hosts.all.length
      })
    await running('again')
    await eventually('the reason', async () =>
      /VXLAN id 7002 is in use by device foreign0 of the host: remove it/.test(
        await docker.ok('service ps --no-trunc taken'),
      ),
    )
    await hosts.host(2).exec('ip', 'link', 'del', 'foreign0')
    await running('taken')
    await docker.ok('service rm again taken')
    await docker.ok('network rm again taken')
    await bed.allIsWell()
  })

  test('a firewalld reload with the iptables backend deletes all other rules', async () => {
    // This only imitates a reload, because firewalld itself needs D-Bus.
    const reload = `
        for iptables in iptables ip6tables; do
          $iptables -F
          $iptables -P FORWARD DROP
          $iptables -A FORWARD -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT
        done`
    await bed.breakAll(reload, /missing iptables rule/)
  })

  test("the engine's networks are removed while no task uses them", async () => {
    const { docker } = cluster.node(1)
    const dockers = [hosts.host(1), hosts.host(2)]
    for (const { number } of dockers) await docker.ok(`node update --availability drain node-${number}`)
    await Promise.all(
      dockers.map(async (host) => {
        await eventually('no container', async () => (await host.docker.ok('ps -q')) === '')
        await host.docker.ok('network prune -f')
        await host.docker.run(['network', 'rm', 'docker_gwbridge'])
        assert.doesNotMatch(await host.docker.ok('network ls'), /docker_gwbridge|app/)
      }),
    )
    for (const { number } of dockers) await docker.ok(`node update --availability active node-${number}`)
    await bed.allIsWell()
  })

  test('a host that has left can start another swarm at once', async () => {
    for (const number of [3, 2, 1]) await cluster.node(number).docker.ok('swarm leave --force')
    await cluster.init()
    await bed.deploy()
    await bed.reach('node-1', [hosts.host(1)])
  })

  test("a host that has left can use Docker's own swarm mode", async () => {
    await cluster.node(1).docker.ok('swarm leave --force')
    await cluster.node(1).skepd.terminate()
    const { docker, address } = hosts.host(1)
    await docker.ok(`swarm init --advertise-addr ${address}`)
    await docker.ok('network create -d overlay app')
    await docker.ok('service create -q -d --name web --network app whoami')
    await eventually('a task to run', async () => (await docker.ok('service ps web')).includes('Running '))
    await docker.ok('swarm leave --force')
  })
})
