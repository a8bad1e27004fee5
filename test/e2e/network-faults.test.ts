import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import Database from 'better-sqlite3'
import { vxlanIdsOption } from '../../src/model/objects.js'
import { TestCluster } from '../lib/cluster.js'
import { eventually } from '../lib/eventually.js'
import type { Host } from '../lib/host.js'
import { Hosts } from '../lib/hosts.js'
import { needs } from '../lib/needs.js'
import { assertShows, commandsOf } from '../lib/page-commands.js'
import { skep } from '../lib/skep-cli.js'
import { isSoak } from '../sim/seeds.js'

const port = 8080

/** Whether an agent's database says that a task serves in two networks: the ingress network, and its own. */
function isServingOnDisk(file: string, taskId: string): boolean {
  const db = new Database(file, { readonly: true })
  try {
    const query = `SELECT count(*) FROM networks, json_each(data, '$.endpoints')
      WHERE value ->> 'id' = ? AND value ->> 'serving'`
    return db.prepare(query).pluck().get(taskId) === 2
  } finally {
    db.close()
  }
}

suite(
  'the network between hosts recovers',
  { skip: needs('cli', 'engine', 'current-docker', 'podman', 'nftables') },
  () => {
    let hosts: Hosts
    let cluster: TestCluster

    before(async () => {
      hosts = await Hosts.create([
        { engine: 'docker' },
        { engine: 'docker-current', args: ['--live-restore'] },
        { engine: 'podman' },
      ])
      await hosts.startEngines()
      cluster = await TestCluster.start(3, [], {
        sites: hosts.all,
        engines: ['auto', `unix://${hosts.host(2).socketPath}`, 'auto'],
        port: 2377,
        detectAddresses: true,
      })
      await cluster.init()
      await cluster.join(2, 'worker')
      await cluster.join(3, 'worker')
      const { docker } = cluster.node(1)
      await docker.ok('network create -d overlay app')
      await docker.ok(
        `service create -q -d --name web --mode global --network app --hostname {{.Node.Hostname}} -p ${port}:80 whoami`,
      )
      await allIsWell()
    })
    after(async () => {
      await cluster?.stop()
      await hosts?.stop()
    })

    /** Returns the nodes whose tasks respond through the routing mesh of `entry`, which balances round-robin. */
    const throughMesh = async (entry: Host) => {
      const asked = Array.from({ length: 6 }, () => hosts.outside.ask(entry.address, port, 'tcp', 5000))
      return nodesOf(await Promise.all(asked))
    }
    /** Returns the nodes whose tasks respond when a task on `host` connects to its own service by name. */
    const throughName = async (host: Host) => {
      const script = `address=$(nslookup web | awk '/^Address: /{print $2; exit}')
        for i in 1 2 3 4 5 6; do nc -w 5 "$address" 80 </dev/null || echo none; done`
      const ids = await host.docker.ok('ps -q --filter label=com.docker.swarm.service.name=web')
      const pid = await host.docker.ok(`inspect --format {{.State.Pid}} ${ids.trim()}`)
      // After a restart, the current Docker of the lab cannot run `docker exec` in older containers.
      const enter = ['--target', pid.trim(), '--net', '--mount', 'sh', '-c', script]
      return nodesOf((await host.exec('nsenter', ...enter)).trim().split('\n'))
    }
    const reach = async (nodes: string, ways: readonly (() => Promise<string>)[]) => {
      await eventually(`tasks of ${nodes} to be reached`, async () => {
        const reached = await Promise.all(ways.map((way) => way()))
        assert.deepEqual(
          reached,
          ways.map(() => nodes),
        )
        return true
      })
    }
    const diff = (host: Host) => skep(cluster.node(host.number), ['net', 'diff'])
    const allIsWell = async () => {
      await reach(
        'node-1 node-2 node-3',
        hosts.all.flatMap((host) => [() => throughMesh(host), () => throughName(host)]),
      )
      await eventually('no differences', async () => {
        for (const { code, stdout } of await Promise.all(hosts.all.map(diff))) assert.equal(code, 0, stdout)
        return true
      })
    }
    /** Runs a script that breaks the host's network setup, and waits until skepd logs the repair. */
    const breakOn = async (host: Host, script: string, expected: RegExp) => {
      const { skepd } = cluster.node(host.number)
      const from = skepd.log().length
      await host.exec('sh', '-euc', script)
      await eventually(`a repair on ${host.name}`, () => expected.test(skepd.log().slice(from)))
    }
    const breakAll = async (script: string, expected: RegExp) => {
      await Promise.all(hosts.all.map((host) => breakOn(host, script, expected)))
      await allIsWell()
    }

    test('traffic continues while skepd is killed and started again', async () => {
      const [, host] = hosts.all
      assert.ok(host !== undefined)
      const load = hosts.outside.load(host.address, port)
      const { skepd } = cluster.node(host.number)
      await skepd.kill()
      await reach(
        'node-1 node-2 node-3',
        hosts.all.map((entry) => () => throughMesh(entry)),
      )
      await skepd.restart()
      await allIsWell()
      const { failures } = await load()
      const logs = `${skepd.log()}\n${cluster.node(1).skepd.log()}`
      assert.deepEqual(failures, [], `${JSON.stringify(failures)}\n${logs}`)
    })

    test('`skep net diff` prints what docs/networks.md shows', async () => {
      const [example] = commandsOf('docs/networks.md', 'skep net diff')
      // skepd repairs damage at once. It only backs off if the damage keeps recurring, so repeat it.
      const host = hosts.host(1)
      const fight = 'while [ -e /run/fight ]; do nft delete table inet skep; sleep 0.02; done; true'
      await host.exec('touch', '/run/fight')
      const fought = host.exec('sh', '-c', fight)
      await eventually('the difference to show', async () => {
        const { stdout } = await skep(cluster.node(1), example.text.split(' ').slice(1))
        assertShows(example, stdout, (text) => text.replace(/started: \d+/, 'started: N'))
        return true
      })
      await Promise.all([host.exec('rm', '/run/fight'), fought])
      await eventually('the repair', () => host.exec('nft', 'list', 'table', 'inet', 'skep'))
    })

    test('packet filters and routes that are deleted externally are restored', async () => {
      await breakAll('nft flush ruleset', /changed nftables rules/)
      await breakAll('iptables -F; ip6tables -F', /missing iptables rule/)
      await breakAll(
        'for name in $(ip netns list | grep -o "^sk-[^ ]*" | grep -v ^sk-t-); do ip -n $name route flush proto 83; done; ip route flush proto 83 table all',
        /missing route/,
      )
    })

    if (isSoak)
      test('engines restart, with and without --live-restore', async () => {
        await Promise.all(hosts.all.map((host) => host.restartEngine()))
        await allIsWell()
      })

    test('hosts reboot, and skepd starts before the engine', async () => {
      for (const host of isSoak ? hosts.all : hosts.all.slice(1)) {
        await host.reboot()
        const started = cluster.node(host.number).skepd.restart()
        await eventually('the plugin', () => existsSync(host.path('/run/docker/plugins/skep.sock')))
        await Promise.all([started, host.startEngine()])
      }
      await allIsWell()
    })

    test('a worker restarts while all managers are down', async () => {
      const [manager, worker] = [cluster.node(1), cluster.node(2)]
      const running = await manager.docker.ok('service ps -q --no-trunc --filter desired-state=running web')
      const file = join(worker.skepd.dataRoot, 'swarm/worker/tasks.db')
      // A node applies new tables before its disk has them.
      await eventually('the worker to save its tables', () =>
        running
          .trim()
          .split('\n')
          .every((id) => isServingOnDisk(file, id)),
      )
      await manager.skepd.kill()
      await worker.skepd.restart('SIGKILL')
      const endMs = performance.now() + (isSoak ? 60_000 : 0)
      do {
        await reach('node-1 node-2 node-3', [
          ...hosts.all.map((host) => () => throughMesh(host)),
          () => throughName(hosts.host(2)),
          () => throughName(hosts.host(3)),
        ])
      } while (performance.now() < endMs)
      await manager.skepd.restart()
      await allIsWell()
    })

    test('two nodes that cannot reach each other use the other containers', async () => {
      const [one, two, three] = [hosts.host(1), hosts.host(2), hosts.host(3)]
      two.cut('both', three)
      await reach('node-1 node-2', [() => throughMesh(two), () => throughName(two)])
      await reach('node-1 node-3', [() => throughMesh(three), () => throughName(three)])
      await reach('node-1 node-2 node-3', [() => throughMesh(one), () => throughName(one)])
      two.heal()
      await allIsWell()
    })

    if (isSoak)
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
        await allIsWell()
      })

    if (isSoak)
      test('a firewalld reload with the iptables backend deletes all other rules', async () => {
        // This only imitates a reload, because firewalld itself needs D-Bus.
        const reload = `
        for iptables in iptables ip6tables; do
          $iptables -F
          $iptables -P FORWARD DROP
          $iptables -A FORWARD -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT
        done`
        await breakAll(reload, /missing iptables rule/)
      })

    if (isSoak)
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
        await allIsWell()
      })
  },
)

/** Returns the node names that start the responses, such as `node-1 node-2`. A missing response adds `none`. */
function nodesOf(responses: readonly (string | undefined)[]): string {
  return [...new Set(responses.map((response) => response?.split(' ')[0] ?? 'none'))].sort().join(' ')
}
