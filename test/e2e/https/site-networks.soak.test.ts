// Each task of a site has an engine network of its own, which outlives the task for a while.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { TestCluster } from '../../lib/cluster/cluster.js'
import { eventually } from '../../lib/eventually.js'
import { Hosts } from '../../lib/hosts/hosts.js'
import { needs } from '../../lib/needs.js'

const skip = needs('cli', 'engine', 'nftables')
const replicas = 4

for (const engine of ['docker-20', 'docker'] as const) {
  test(`a site on ${engine} outlasts restarts of the engine, and reuses addresses`, { skip }, async (t) => {
    const hosts = await Hosts.create([{ engine }])
    const host = hosts.host(1)
    await host.startEngine()
    const cluster = await TestCluster.start(hosts.all)
    t.after(() => cluster.stop().then(() => hosts.stop()))
    const { docker } = cluster.node(1)
    await docker.ok(`swarm init --advertise-addr ${host.address}`)
    // The fourth set of tasks needs the addresses of the first, which is still in the history.
    await docker.ok('network create -d overlay --subnet 10.71.0.0/28 skep-http')
    const flags = `--replicas ${replicas} --restart-delay 100ms --stop-signal KILL -l skep.http=a.test:80`
    await docker.ok(`service create -d --name site ${flags} busybox httpd -f`)

    let running: readonly string[] = []
    const replaced = async () => {
      running = await eventually('new containers', async () => {
        const ids = (await host.docker.ok('ps -q')).trim().split('\n')
        return ids.length === replicas && !ids.some((id) => running.includes(id)) && ids
      })
      assert.match(await host.docker.ok(`exec ${running[0]} cat /etc/hosts`), /^10\.71\.0\.\d+\s/m)
    }
    await replaced()
    await host.restartEngine()
    await replaced()
    await host.killEngine()
    await host.startEngine()
    await replaced()
    for (const command of ['kill', 'rm -f', 'kill']) {
      await host.docker.ok(`${command} ${running.join(' ')}`)
      await replaced()
    }
    await docker.ok('service rm site')
    await eventually(
      'the end of its networks',
      async () => !/skep-http/.test(await host.docker.ok('network ls')),
    )
  })
}
