// A project's network behaves like Compose's bridge: for the host, and for containers that set up their own network.
import assert from 'node:assert/strict'
import { after, before, describe, test, type TestContext } from 'node:test'
import { eventually } from '../lib/eventually.js'
import { needs } from '../lib/needs.js'
import { DataPathLab, endpoint, network } from '../lib/network/dataplane-lab.js'
import { ipv4Gateway } from '../lib/network/gateway.js'
import type { TrafficClient } from '../lib/network/traffic.js'

const [gateway, lan, internet] = ['10.0.2.1', '10.201.0.1', '10.201.0.254']
const all = [endpoint(1, 11), endpoint(1, 12, false), endpoint(1, 13, false), endpoint(2, 14, false)]

void describe("a project's network", { skip: needs('nftables') }, () => {
  let lab: DataPathLab
  let host: TrafficClient
  let outside: TrafficClient
  /** Containers 11 and 12 belong to a project, and 13 to a service of the Docker CLI. */
  let app: TrafficClient
  let peer: TrafficClient
  let stock: TrafficClient

  const dataPath = () => lab.hosts[0] ?? assert.fail()
  const expect = (client: TrafficClient, address: string, port: number, answer: string | RegExp) =>
    eventually(`${address}:${port} to answer ${answer}`, async () => {
      const line = await client.call('request', address, port)
      if (typeof answer === 'string') assert.equal(line, answer)
      else assert.match(line, answer)
      return true
    })
  /** Runs `ip`, and undoes that after the test. `+` stands for `add` and `del`. */
  function ip(t: TestContext, line: string): void {
    lab.run(1, `ip ${line.replace('+', 'add')}`)
    t.after(() => lab.run(1, `ip ${line.replace('+', 'del')}`))
  }

  before(async () => {
    lab = await DataPathLab.create(2, true)
    await lab.setTables(all)
    await dataPath().call('openGateway', ipv4Gateway.settings)
    await dataPath().call('openNetwork', network)
    const ofProject = { fromCompose: true, isHostReachable: true } as const
    const published = { protocol: 'tcp', containerPort: 80 } as const
    app = await lab.container(1, 11, {
      ...ofProject,
      hostPorts: [
        { ...published, hostPort: 8080 },
        { ...published, hostPort: 8080, protocol: 'udp' },
        { ...published, hostPort: 8081, hostAddr: gateway },
      ],
    })
    peer = await lab.container(1, 12, ofProject)
    stock = await lab.container(1, 13, {})
    host = lab.traffic(1)
    outside = lab.traffic('outside')
    await Promise.all([app, peer, stock, outside].map((server) => server.call('listen', 80)))
    await host.call('listen', 7000, '0.0.0.0')
  })
  after(() => lab.stop())

  void test('a port at the gateway address is open as soon as its container is attached', async () => {
    for (const client of [host, peer])
      assert.equal(await client.call('request', gateway, 8081), `c11 ${gateway}`)
    assert.equal(await host.call('request', lan, 8081), 'ECONNREFUSED')
  })

  void test('the host arrives from the default gateway, or from the address that it has called', async () => {
    for (const call of ['request', 'requestUdp'] as const) {
      assert.equal(await host.call(call, '127.0.0.1', 8080), `c11 ${gateway}`)
      assert.equal(await host.call(call, '10.0.2.12', 80), `c12 ${gateway}`)
      assert.equal(await host.call(call, lan, 8080), `c11 ${lan}`)
      assert.equal(await outside.call(call, lan, 8080), `c11 ${internet}`)
    }
    assert.equal(await peer.call('request', lan, 8080), `c11 ${gateway}`)
    assert.equal(await host.call('request', '10.0.2.13', 80), 'ECONNREFUSED')
  })

  void test('a container calls its host from its own address', async () => {
    await host.call('listen', 7001, gateway)
    for (const [address, port] of [
      [gateway, 7000],
      [gateway, 7001],
    ] as const)
      for (const call of ['request', 'requestUdp'] as const)
        assert.equal(await app.call(call, address, port), 'host 10.0.2.11')
    assert.equal(await app.call('request', lan, 7000), 'host 10.0.2.11')
    assert.equal(await app.call('request', internet, 80), `outside ${lan}`)
    assert.match(await app.call('request', '172.18.0.1', 7000), /^host 172\.18\.0\./)
    assert.match(await stock.call('request', gateway, 7000), /^host 172\.18\.0\./)
  })

  void test('a firewall rule admits the subnet, and one for docker_gwbridge still works', async (t) => {
    t.after(() => lab.run(1, 'iptables -F INPUT'))
    lab.run(1, 'iptables -A INPUT -p tcp --dport 7000 -j REJECT')
    lab.run(1, 'iptables -I INPUT -s 172.18.0.0/16 -j ACCEPT')
    for (const address of [gateway, lan]) await expect(app, address, 7000, /^host 172\.18\.0\./)
    lab.run(1, 'iptables -I INPUT -s 10.0.2.0/24 -j ACCEPT')
    for (const address of [gateway, lan]) await expect(app, address, 7000, 'host 10.0.2.11')
  })

  void test('a pg_hba.conf that admits docker_gwbridge keeps working', async (t) => {
    const directory = '/etc/postgresql/17/main'
    const write = (line: string) => lab.run(1, `tee ${directory}/pg_hba.conf`, line)
    // The hosts of other tests have the same `/etc`.
    lab.run(1, `mount --mkdir -t tmpfs tmpfs ${directory}`)
    t.after(() => lab.run(1, `umount ${directory}`))
    write('host all all 172.16.0.0/12 trust')
    await expect(app, gateway, 7000, /^host 172\.18\.0\./)
    write('host all all 10.0.2.0/24 trust')
    await expect(app, gateway, 7000, 'host 10.0.2.11')
  })

  void test('a subnet that the host uses stays its own, and the closed port is reported', async (t) => {
    t.after(() => lab.run(1, 'ip route flush 10.0.0.0/16'))
    lab.run(1, `ip route add 10.0.0.0/16 via ${internet}`)
    await dataPath().call('reconcile')
    const conditions = await dataPath().call('conditions')
    assert.match(
      conditions.map(({ text }) => text).join(),
      /overlaps with the host's route to 10\.0\.0\.0\/16/,
    )
    assert.ok(conditions.some(({ text, isFault }) => isFault && text.startsWith('Port 8081/tcp is not')))
    assert.match(lab.run(1, `ip route get ${gateway}`), /dev eth0/)
    assert.match(await app.call('request', gateway, 7000), /^host 172\.18\.0\./)
    lab.run(1, 'ip route del 10.0.0.0/16')
    await dataPath().call('reconcile')
    assert.deepEqual(await dataPath().call('conditions'), [])
    await expect(host, gateway, 8081, `c11 ${gateway}`)
  })

  void test('an added address follows the container that has added it last', async (t) => {
    ip(t, '-n c11 addr + 10.0.2.200/32 dev eth0')
    await expect(stock, '10.0.2.200', 80, 'c11 10.0.2.13')
    lab.run(1, 'ip -n c12 addr add 10.0.2.200/32 dev eth0')
    await expect(stock, '10.0.2.200', 80, 'c12 10.0.2.13')
    await expect(host, '10.0.2.200', 80, `c12 ${gateway}`)
    lab.run(1, 'ip -n c12 addr del 10.0.2.200/32 dev eth0')
    await expect(stock, '10.0.2.200', 80, 'c11 10.0.2.13')
  })

  void test('no container takes the address of a task, a service or the gateway', async (t) => {
    const taken = ['10.0.2.11', '10.0.2.14', '10.0.2.2', gateway]
    for (const address of [...taken, '10.0.2.201']) ip(t, `-n c12 addr + ${address}/32 dev eth0`)
    await dataPath().call('reconcile')
    const routes = lab.run(1, 'ip -n sk-abcdefghijkl -4 route show dev sko12').match(/^\S+/gm)
    assert.deepEqual([...(routes ?? [])], ['10.0.2.12', '10.0.2.201'])
  })

  void describe('with a container as the gateway of another', () => {
    const inRouter = (line: string) => lab.run(1, `ip netns exec c12 ${line}`)
    /** Counts the packets that a container has got on port 9. */
    const count = (name: string) =>
      Number(/packets (\d+)/.exec(lab.run(1, `ip netns exec ${name} nft list table ip seen`))?.[1])
    before(() => {
      const counter =
        'table ip seen { chain in { type filter hook input priority 0; udp dport 9 counter; }; }'
      for (const name of ['c11', 'c13']) lab.run(1, `ip netns exec ${name} nft -f -`, counter)
      inRouter(
        'sysctl net.ipv4.ip_forward=1 net.ipv4.conf.all.send_redirects=0 net.ipv4.conf.eth0.send_redirects=0',
      )
      inRouter('ip addr add 10.8.0.1/32 dev lo')
      inRouter('iptables -t nat -A POSTROUTING -s 10.0.2.11 -j MASQUERADE')
    })

    void test('no packet passes it by while skepd has yet to see the route', async (t) => {
      const restarted = await lab.restart(1)
      ip(t, `-n c11 route + ${lan} via 10.0.2.12`)
      assert.equal(await app.ask(lan, 7000, 'tcp', 300), undefined)
      await restarted.call('open', true)
      await lab.setTables(all)
      await expect(app, lan, 7000, 'host 10.0.2.12')
    })

    void test('it forwards and masquerades, and the published port still answers', async (t) => {
      lab.run(1, 'ip -n c11 route replace default via 10.0.2.12')
      t.after(() => lab.run(1, `ip -n c11 route replace default via ${gateway}`))
      await expect(app, '10.8.0.1', 80, 'c12 10.0.2.11')
      assert.equal(await app.call('request', internet, 80), `outside ${lan}`)
      assert.equal(await app.call('request', lan, 7000), 'host 10.0.2.12')
      assert.equal(await outside.call('request', lan, 8080), `c11 ${internet}`)
      assert.deepEqual(await dataPath().call('diff'), [])

      const restarted = await lab.restart(1)
      await restarted.call('open', true)
      await lab.setTables(all)
      assert.equal(await app.call('request', lan, 7000), 'host 10.0.2.12')
    })

    void test('it sends from other addresses only to a container that routes them to it', async (t) => {
      ip(t, '-n c11 route + 0.0.0.0/1 via 10.0.2.12')
      await expect(app, '10.8.0.1', 80, 'c12 10.0.2.11')
      async function sendFrom(source: string, to: string): Promise<void> {
        inRouter(`iptables -t nat -I POSTROUTING -p udp --dport 9 -j SNAT --to ${source}`)
        await peer.ask(to, 9, 'udp', 50)
        inRouter('iptables -t nat -D POSTROUTING 1')
      }
      for (const source of ['10.0.2.13', '10.0.2.14', '10.0.2.2', gateway, '192.0.2.1'])
        await sendFrom(source, '10.0.2.11')
      await sendFrom('10.8.0.2', '10.0.2.13')
      assert.deepEqual([count('c11'), count('c13')], [0, 0])
      await sendFrom('10.8.0.2', '10.0.2.11')
      await eventually('the packet from behind the router', () => count('c11') > 0)
    })

    void test('a client behind it reaches a service by its virtual IP, without translation', async (t) => {
      ip(t, '-n c11 route + 10.8.0.0/24 via 10.0.2.12')
      ip(t, `-n c12 route + 10.0.2.2 via ${gateway} src 10.8.0.1`)
      await expect(peer, '10.0.2.2', 80, 'c11 10.8.0.1')
    })

    void test('a virtual IP stands for its task, and nothing leaves without a router', async (t) => {
      await lab.setTables([endpoint(1, 11, false), endpoint(1, 12)])
      t.after(() => lab.setTables(all))
      ip(t, `-n c11 route + ${lan} via 10.0.2.2`)
      ip(t, `-n c11 route + ${internet} via 10.0.2.99`)
      await dataPath().call('reconcile')
      assert.equal(await app.call('request', lan, 7000), 'host 10.0.2.12')
      assert.equal(await app.call('request', internet, 80), 'EHOSTUNREACH')
    })

    void test('it may run on another node, where no other container sends in its name', async (t) => {
      const second = lab.hosts[1] ?? assert.fail()
      const tasks = [...all, endpoint(2, 15, false)]
      await lab.setTables(tasks)
      await second.call('openGateway', ipv4Gateway.settings)
      await second.call('openNetwork', network)
      const [router, neighbour] = [await lab.container(2, 14, {}), await lab.container(2, 15, {})]
      await router.call('listen', 80)
      lab.run(2, 'ip netns exec c14 sysctl net.ipv4.ip_forward=1 net.ipv4.conf.all.send_redirects=0')
      lab.run(2, 'ip netns exec c14 sysctl net.ipv4.conf.eth0.send_redirects=0')
      lab.run(2, 'ip netns exec c14 iptables -t nat -A POSTROUTING -s 10.0.2.11 -j MASQUERADE')
      for (const name of ['c14', 'c15'])
        lab.run(
          2,
          `ip -n ${name} -batch -`,
          'addr add 10.9.0.1/32 dev lo\nroute add 10.0.2.8/29 via 10.0.2.1 src 10.9.0.1\n',
        )
      ip(t, '-n c11 route + 0.0.0.0/1 via 10.0.2.14')
      ip(t, `-n c11 route + ${lan} via ${gateway}`)
      await dataPath().call('reconcile')
      assert.equal(await app.ask(internet, 80, 'tcp', 300), undefined, 'its node knows no route yet')

      await lab.shareRouters(tasks)
      for (const call of ['request', 'requestUdp'] as const) {
        assert.equal(await app.call(call, internet, 80), 'outside 10.201.0.2')
        assert.equal(await router.call(call, '10.0.2.11', 80), 'c11 10.9.0.1')
      }
      assert.equal(await app.call('request', '10.9.0.1', 80), 'c14 10.0.2.11')
      assert.equal(await app.call('request', lan, 7000), 'host 10.0.2.11')
      assert.equal(await outside.call('request', lan, 8080), `c11 ${internet}`)
      for (const one of lab.hosts) assert.deepEqual(await one.call('diff'), [])

      const before = [count('c11'), count('c13')]
      await neighbour.ask('10.0.2.11', 9, 'udp', 50)
      await router.ask('10.0.2.13', 9, 'udp', 50)
      assert.deepEqual([count('c11'), count('c13')], before)
    })
  })

  void test('containers meet in a subnet of their own', async (t) => {
    ip(t, '-n c11 addr + 192.168.50.1/24 dev eth0')
    ip(t, '-n c13 addr + 192.168.50.3/24 dev eth0')
    await expect(app, '192.168.50.3', 80, 'c13 192.168.50.1')
  })
})
