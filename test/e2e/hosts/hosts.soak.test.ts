import assert from 'node:assert/strict'
import { after, before, suite, test, type TestContext } from 'node:test'
import { TestCluster } from '../../lib/cluster/cluster.js'
import { eventually } from '../../lib/eventually.js'
import type { Host } from '../../lib/hosts/host.js'
import { Hosts } from '../../lib/hosts/hosts.js'
import { needs } from '../../lib/needs.js'

const port = 8000

suite(
  'hosts with different engines on one switch',
  { skip: needs('cli', 'engine', 'podman', 'nftables') },
  () => {
    let hosts: Hosts
    before(async () => {
      hosts = await Hosts.create([{ engine: 'docker-20' }, { engine: 'docker' }, { engine: 'podman' }])
    })
    after(() => hosts.stop())

    const timed = async (t: TestContext, what: string, action: () => Promise<unknown>) => {
      const startedMs = performance.now()
      await action()
      t.diagnostic(`${what}: ${Math.round(performance.now() - startedMs)} ms`)
    }
    /**
     * Lists the working paths: `12` means that host 1 reaches host 2, and `o1` that the outside client reaches host 1.
     */
    const reached = async () => {
      const clients = [
        { name: 'o', ask: hosts.outside },
        ...hosts.all.map((host) => ({ name: String(host.number), ask: host })),
      ]
      const pairs = clients.flatMap(({ name, ask }) =>
        hosts.all
          .filter((to) => to !== ask)
          .map(async (to) => {
            const line = await ask.ask(to.address6, port, 'udp', 500)
            return line === undefined ? [] : [`${name}${to.number}`]
          }),
      )
      return (await Promise.all(pairs)).flat().join(' ')
    }
    const reaches = (pairs: string) =>
      eventually(`connections ${pairs}`, async () => (await reached()) === pairs)
    const responds = (host: Host) => eventually(`an answer of ${host.name}`, () => host.ask(host.address, 80))

    test('reach each other over IPv4 and IPv6', async () => {
      await Promise.all(hosts.all.map((host) => host.serve(port)))
      const [one, two] = [hosts.host(1), hosts.host(2)]
      for (const protocol of ['tcp', 'udp'] as const) {
        assert.equal(await one.ask(two.address, port, protocol), `host-2 ${one.address}`)
        assert.equal(await one.ask(two.address6, port, protocol), `host-2 ${one.address6}`)
        assert.equal(await hosts.outside.ask(two.address, port, protocol), 'host-2 10.201.0.254')
      }
      await reaches('o1 o2 o3 12 13 21 23 31 32')
    })

    test('lose packets in one direction, with one peer, or their link', async () => {
      const [one, two] = [hosts.host(1), hosts.host(2)]
      const load = hosts.outside.load(one.address, port)
      one.cut('both', two)
      await reaches('o1 o2 o3 13 23 31 32')
      one.cut('in')
      await reaches('o2 o3 23 32')
      one.heal()
      one.unplug()
      await reaches('o2 o3 23 32')
      one.plug()
      await reaches('o1 o2 o3 12 13 21 23 31 32')
      const { asked, failures } = await load()
      assert.ok(failures.length > 0 && failures.length < asked, `${failures.length} of ${asked} failed`)
    })

    test('run containers, whose engines restart', async (t) => {
      const runs = hosts.all.map(async (host) => {
        await timed(t, `first start of the engine of ${host.name}`, () => host.startEngine())
        await host.docker.ok(`run -d --name web -p 80:80 whoami`)
        await responds(host)
        const client = await host.clientIn('web')
        assert.match((await client.ask(hosts.host(1).address, port)) ?? '', /^host-1 /)
        await client.stop()
        await host.killEngine()
        await responds(host)
        await timed(t, `second start on ${host.name}`, () => host.startEngine())
      })
      await Promise.all(runs)
    })

    test('engines and the daemons beside them see the same named network namespaces', async () => {
      const host = hosts.host(2)
      // A current `ip netns add` would first cut `/run/netns` off from other mount namespaces.
      await host.exec('sh', '-euc', 'touch "$0"; unshare --net="$0" true', '/run/netns/made-here')
      const inode = (root: string) => host.exec('sh', '-c', `stat -c %i ${root}/run/netns/made-here`)
      assert.equal(await inode('/proc/$(cat /run/docker.pid)/root'), await inode(''))
    })

    test('form a swarm of daemons that find their engines', async (t) => {
      const cluster = await TestCluster.start(hosts.all, [], {
        engines: ['auto', 'auto', 'auto'],
        detectAddresses: true,
      })
      t.after(() => cluster.stop())
      await cluster.form()
      const { docker } = cluster.node(1)
      await docker.ok('service create -q --detach --name web --mode global whoami')
      await eventually('a task on each host', async () => {
        const tasks = await docker.ok('service ps --format {{.Node}}_{{.CurrentState}} web')
        return tasks.match(/_Running/g)?.length === 3
      })
    })

    test('lose their memory and stop their containers in a reboot', async (t) => {
      for (const host of hosts.all) {
        await host.exec('touch', '/run/in-memory')
        await timed(t, `reboot of ${host.name}`, () => host.reboot())
        await assert.rejects(host.exec('ls', '/run/in-memory'), /No such file/)
        assert.equal(await host.ask(host.address, port), undefined)
        await timed(t, 'start of its engine', () => host.startEngine())
        assert.equal(await host.ask(host.address, 80), undefined)
        await host.docker.ok('start web')
        await responds(host)
      }
    })
  },
)
