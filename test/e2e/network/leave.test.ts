import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import { TestCluster } from '../../lib/cluster/cluster.js'
import { eventually } from '../../lib/eventually.js'
import type { Host } from '../../lib/hosts/host.js'
import { Hosts } from '../../lib/hosts/hosts.js'
import { needs } from '../../lib/needs.js'
import { skepdPath } from '../../lib/cluster/programs.js'

/**
 * Prints everything that a swarm's networks could leave on a host. It omits interface numbers and link states, which
 * change by themselves, and the anycast routes that the kernel adds once IPv6 forwarding is on.
 */
const leftovers = `
ls /run/netns /run/docker/plugins
ip -o link | sed 's/^[0-9]*: //; s/[@:].*//' | sort
for family in -4 -6; do
  ip $family route show table all | grep -v ^anycast | sed 's/ linkdown//; s/ metric.*//' | sort
  ip $family rule
done
iptables -S
ip6tables -S
nft list tables | grep -v ' filter$' || true
ss -Hlntu | awk '{print $1, $5}' | sort
ls /proc/*/exe 2>/dev/null | while read -r exe; do readlink "$exe" || true; done | grep wireguard || true
`

suite(
  'a host that has left its swarm',
  { skip: needs('cli', 'engine', 'podman', 'nftables', 'wireguard') },
  () => {
    let hosts: Hosts
    let cluster: TestCluster
    let untouched: readonly string[]

    const look = async (host: Host) => {
      const found = await host.exec('sh', '-c', leftovers)
      // The engine names the bridge of a restored network after its new ID.
      const networks = await host.docker.ok('network ls --format {{.Name}}:{{.Driver}}')
      return `${found}\n${networks}`
        .replace(/br-\w+/g, 'br')
        .split('\n')
        .sort()
        .join('\n')
    }
    before(async () => {
      hosts = await Hosts.create([{ engine: 'docker-20' }, { engine: 'docker' }, { engine: 'podman' }])
      await hosts.startEngines()
      await hosts
        .host(2)
        .docker.ok(
          'network create --subnet 10.99.0.0/24 -o com.docker.network.driver.mtu=1400 docker_gwbridge',
        )
      untouched = await Promise.all(hosts.all.map(look))
      cluster = await TestCluster.start(hosts.all, [], { detectAddresses: true })
    })
    after(async () => {
      await cluster?.stop()
      await hosts?.stop()
    })

    const serves = async (nodes: readonly number[]) => {
      const { docker } = cluster.node(1)
      await docker.ok('network create -d overlay --opt encrypted app')
      await docker.ok('service create -q -d --name web --mode global --network app -p 8080:80 whoami')
      for (const number of nodes) {
        await eventually('all tasks to respond', async () => {
          const asked = nodes.map(() => hosts.outside.ask(hosts.host(number).address, 8080, 'tcp', 5000))
          const responses = await Promise.all(asked)
          return !responses.includes(undefined) && new Set(responses).size === nodes.length
        })
      }
    }

    test('keeps nothing but the data root, also after the removal of the package without a leave', async () => {
      await cluster.init()
      await cluster.join(2, 'worker')
      await cluster.join(3, 'worker')
      await serves([1, 2, 3])
      for (const host of hosts.all) assert.match(await look(host), /skwg0/)
      assert.match(hosts.host(2).run('ip addr show docker_gwbridge'), /mtu 1400 .*inet 10\.99\.0\.1\/24/s)
      for (const number of [3, 1]) await cluster.node(number).docker.ok('swarm leave --force')
      await Promise.all(cluster.nodes.map(({ skepd }) => skepd.terminate()))
      const removed = hosts.host(2)
      const flags = [
        '--data-root',
        cluster.node(2).skepd.dataRoot,
        '--engine',
        `unix://${removed.socketPath}`,
      ]
      await removed.exec(process.execPath, skepdPath, ...flags, '--clean-host')
      assert.match(await removed.docker.ok('network inspect docker_gwbridge'), /driver.mtu": "1400"/)
      assert.deepEqual(await Promise.all(hosts.all.map(look)), untouched)
    })
  },
)
