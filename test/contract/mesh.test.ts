import assert from 'node:assert/strict'
import { after, before, describe, test } from 'node:test'
import type { DataPathService, ServiceNetworkOptions } from '../../src/model/data-path.js'
import { DataPathLab } from '../lib/dataplane-lab.js'
import { eventually } from '../lib/eventually.js'
import { needs } from '../lib/needs.js'
import { address4, address6, MeshBed } from './mesh-bed.js'
import type { TrafficClient } from '../lib/traffic.js'

const hostCount = 3
/** Enough requests to reach each container twice, wherever the round robin starts. */
const tries = hostCount * 2

function service(id: string, port: number, options: Partial<ServiceNetworkOptions> = {}): DataPathService {
  return {
    id,
    names: [id],
    virtualIps: [],
    ports: ['tcp', 'udp'].map((Protocol) => ({
      Protocol,
      TargetPort: 80,
      PublishedPort: port,
      PublishMode: 'ingress',
    })),
    options: { balancing: 'roundrobin', ingress: 'preserve', publishAddr: [], ...options },
  }
}

/** Extracts the task's name from a response: `task1 10.0.0.1` → `task1`. */
const nameIn = (response: string) => response.split(' ')[0] ?? ''
const clientIn = (response: string) => response.split(' ')[1] ?? ''

describe('published ports', { skip: needs('nftables') }, () => {
  let bed: MeshBed
  const clients = new Map<string, TrafficClient>()

  const client = (name: string): TrafficClient => {
    const found = clients.get(name)
    if (found === undefined) throw new Error(`there is no client ${name}`)
    return found
  }
  const ask = async (name: string, protocol: 'tcp' | 'udp', address: string, port: number, count = tries) => {
    const responses: string[] = []
    for (let at = 0; at < count; at++) {
      responses.push(await client(name).call(protocol === 'tcp' ? 'request' : 'requestUdp', address, port))
    }
    return responses
  }

  before(async () => {
    bed = await MeshBed.create(hostCount)
    bed.services.set('web', service('web', 8080))
    for (const host of bed.hosts) await bed.startTask(`task${host}`, host)
    clients.set('outside', bed.traffic(bed.outside, 'outside'))
    for (const host of bed.hosts) clients.set(`node${host}`, bed.traffic(host, `node${host}`))
    clients.set('bridge', bed.startBridgeContainer(1))
    for (const { id, traffic } of bed.tasks) clients.set(id, traffic)
    await bed.apply()
  })
  after(() => bed.stop())

  for (const protocol of ['tcp', 'udp'] as const) {
    test(`every node reaches every container over ${protocol}, for any client`, async () => {
      const wrong: string[] = []
      for (const name of clients.keys()) {
        const targets = bed.hosts.flatMap((host) => [address4(host), address6(host)])
        for (const target of name.startsWith('node') ? [...targets, '127.0.0.1', '::1'] : targets) {
          const responses = await ask(name, protocol, target, 8080)
          const names = [...new Set(responses.map(nameIn))].sort()
          if (names.join() !== 'task1,task2,task3')
            wrong.push(`${name} to ${target}: ${responses.join(', ')}`)
        }
      }
      assert.deepEqual(wrong, [])
    })
  }

  test('containers see the address of a client outside of the cluster', async () => {
    for (const host of bed.hosts) {
      const responses = await ask('outside', 'tcp', address4(host), 8080)
      const responses6 = await ask('outside', 'udp', address6(host), 8080)
      assert.deepEqual([...new Set(responses.map(clientIn))], [address4(bed.outside)])
      assert.deepEqual([...new Set(responses6.map(clientIn))], [address6(bed.outside)])
    }
  })

  test('one source port reaches a container through several nodes at once', async () => {
    bed.services.set('solo', service('solo', 8081))
    await bed.startTask('solo', 3, 'solo')
    await bed.apply()
    const addresses = bed.hosts.map(address4)
    // Uses a source port below the ephemeral range, whose ports earlier connections may still hold.
    const responses = await client('outside').call('requestsFromPort', 25000, addresses, 8081)
    assert.deepEqual(
      responses,
      addresses.map(() => `solo ${address4(bed.outside)}`),
    )
  })

  test('a container that leaves keeps its connections, and no request fails', async () => {
    const leaving = client('outside')
    const connected = await leaving.call('keep', address4(1), 8080)
    const endLoad = leaving.load(address4(2), 8080, 'tcp', { timeoutMs: 10_000 })
    bed.draining.add(nameIn(connected))
    await bed.apply()
    const responses = await ask('node1', 'tcp', address4(3), 8080)
    const { asked, failures } = await endLoad()

    assert.equal(await leaving.call('say'), connected)
    assert.ok(!responses.map(nameIn).includes(nameIn(connected)), responses.join())
    assert.deepEqual(failures, [])
    assert.ok(asked > 0)
    bed.draining.clear()
    await bed.apply()
  })

  test('a service without containers refuses connections at once', async () => {
    bed.services.set('none', service('none', 8082))
    await bed.apply()
    const targets = [address4(1), address6(1)]
    for (const name of ['outside', 'node1', 'node2', 'bridge', 'task1']) {
      for (const target of name === 'node1' ? [...targets, '127.0.0.1', '::1'] : targets) {
        for (const protocol of ['tcp', 'udp'] as const) {
          assert.deepEqual(
            await ask(name, protocol, target, 8082, 1),
            ['ECONNREFUSED'],
            `${name} to ${target}, ${protocol}`,
          )
        }
      }
    }
  })

  test('a program on the host keeps its port until it exits', async () => {
    const program = bed.traffic(2, 'sshd')
    await program.call('listen', 22)
    bed.services.set('ssh', service('ssh', 22))
    await bed.startTask('gitea', 1, 'ssh')
    await bed.apply()
    assert.deepEqual((await ask('outside', 'tcp', address4(2), 22, 2)).map(nameIn), ['sshd', 'sshd'])
    assert.deepEqual((await ask('outside', 'tcp', address4(3), 22, 2)).map(nameIn), ['gitea', 'gitea'])
    assert.deepEqual(await bed.holder(2).call('warnings'), [
      'Port 22/tcp is not published on this node: another program has it.',
      'Port 22/udp is not published on this node: another program has it.',
    ])

    const claim = { protocol: 'tcp', port: 22, at: [] } as const
    assert.equal(await bed.holder(2).call('problem', claim), 'another program has it')

    await program.kill()
    await bed.apply()
    assert.equal(await bed.holder(2).call('problem', claim), undefined)
    assert.deepEqual((await ask('outside', 'tcp', address4(2), 22, 2)).map(nameIn), ['gitea', 'gitea'])
    assert.deepEqual(await bed.holder(2).call('warnings'), [])
  })

  test('labels of a service set its source addresses, balancing and publish addresses', async () => {
    bed.services.set('hidden', service('hidden', 8083, { ingress: 'snat' }))
    bed.services.set('local', service('local', 8084, { ingress: 'local' }))
    bed.services.set('sticky', service('sticky', 8085, { balancing: 'sourcehash' }))
    bed.services.set('picky', service('picky', 8086, { publishAddr: ['fd77::/64', '127.0.0.1'] }))
    bed.services.set('brief', service('brief', 8087, { idleMs: 7000 }))
    for (const host of bed.hosts) {
      for (const id of ['hidden', 'sticky']) await bed.startTask(`${id}${host}`, host, id)
    }
    for (const id of ['local', 'picky', 'brief']) await bed.startTask(id, 2, id)
    await bed.apply()

    const hidden = await ask('outside', 'tcp', address4(1), 8083)
    assert.deepEqual([...new Set(hidden.map(nameIn))].sort(), ['hidden1', 'hidden2', 'hidden3'])
    assert.deepEqual([...new Set(hidden.map(clientIn))], ['240.0.0.1'])

    assert.deepEqual(await ask('outside', 'tcp', address4(1), 8084, 1), ['ECONNREFUSED'])
    assert.deepEqual(await ask('outside', 'tcp', address4(2), 8084, 1), [`local ${address4(bed.outside)}`])

    const sticky = await Promise.all(bed.hosts.map((host) => ask('outside', 'tcp', address4(host), 8085)))
    assert.equal(new Set(sticky.flat()).size, 1, sticky.flat().join())

    assert.deepEqual(await ask('outside', 'tcp', address4(1), 8086, 1), ['ECONNREFUSED'])
    assert.deepEqual((await ask('outside', 'tcp', address6(1), 8086, 1)).map(nameIn), ['picky'])
    assert.deepEqual((await ask('node1', 'tcp', '127.0.0.1', 8086, 1)).map(nameIn), ['picky'])

    await client('outside').call('keep', address4(1), 8087)
    for (const host of [1, 2]) {
      const seconds = bed
        .run(host, `conntrack -L -p tcp --state ESTABLISHED --src ${address4(bed.outside)}`)
        .split('\n')
        .filter((line) => line.includes('dport=8087') || line.includes(' dport=80 '))
        .map((line) => Number(line.split(/ +/)[2]))
      assert.ok(
        seconds.some((left) => left > 0 && left <= 7),
        `host ${host}: ${seconds.join()}`,
      )
    }
  })

  test('a host-mode port reaches its container on that node only', async () => {
    await bed.startTask('game', 2, 'none', {
      hostPorts: [{ protocol: 'udp', hostPort: 9000, containerPort: 80 }],
    })
    bed.services.delete('none')
    await bed.apply()
    assert.deepEqual(await ask('outside', 'udp', address4(2), 9000, 1), [`game ${address4(bed.outside)}`])
    assert.deepEqual(await ask('outside', 'udp', address4(1), 9000, 1), ['ECONNREFUSED'])
  })

  test('a UDP sender that started before the port was published reaches its container', async () => {
    const send = async () =>
      [
        await client('outside').call('requestUdp', address4(1), 8089, 25001),
        await client('outside').call('requestUdp', address6(2), 8089, 25001),
        await client('node2').call('requestUdp', '127.0.0.1', 8089, 25001),
      ].map(nameIn)
    assert.deepEqual(await send(), Array(3).fill('ECONNREFUSED'))
    await ask('task1', 'udp', address4(bed.outside), 8089, 1)
    bed.services.set('late', service('late', 8089))
    await bed.startTask('late', 1, 'late')
    await bed.apply()
    assert.deepEqual(await send(), Array(3).fill('late'))
    assert.match(bed.run(1, `conntrack -L -p udp --orig-dst ${address4(bed.outside)}`), /dport=8089/)
  })

  describe('a server that listens only for IPv4', () => {
    const port = 8090
    const names = async (name: string, protocol: 'tcp' | 'udp', address: string) =>
      [...new Set((await ask(name, protocol, address, port, 4)).map(nameIn))].sort().join()
    const proxies = (host: number) =>
      bed.run(host, 'ps -eo pid,user,comm').match(/\d+(?= nobody +skep-ipv6-proxy$)/gm) ?? []

    before(async () => {
      bed.services.set('old', service('old', port))
      for (const host of [1, 2]) await bed.startTask(`old${host}`, host, 'old', { listensAt: '0.0.0.0' })
      await bed.apply()
    })

    test('gets IPv6 clients through every node', async () => {
      for (const name of ['outside', 'node1', 'node3', 'bridge', 'task2']) {
        for (const address of bed.hosts.map(address6)) {
          for (const protocol of ['tcp', 'udp'] as const) {
            assert.equal(
              await names(name, protocol, address),
              'old1,old2',
              `${name} to ${address}, ${protocol}`,
            )
          }
        }
      }
      assert.deepEqual(
        bed.hosts.map((host) => proxies(host).length),
        [1, 1, 0],
      )
    })

    test('gets IPv6 clients on a host without a route to the client', async () => {
      bed.run(2, `ip route add unreachable ${address6(bed.outside)}`)
      assert.equal(await names('outside', 'tcp', address6(3)), 'old1,old2')
      bed.run(2, `ip route del unreachable ${address6(bed.outside)}`)
    })

    test('is protected by DOCKER-USER, and not blocked by INPUT', async () => {
      bed.run(1, 'ip6tables -A INPUT -p tcp -j DROP')
      assert.equal(await names('outside', 'tcp', address6(1)), 'old1,old2')
      bed.run(1, 'ip6tables -D INPUT -p tcp -j DROP')
      bed.run(1, 'ip6tables -N DOCKER-USER')
      bed.run(1, 'ip6tables -I FORWARD -j DOCKER-USER')
      bed.run(
        1,
        `ip6tables -A DOCKER-USER -p tcp -m conntrack --ctorigdstport ${port} -j REJECT --reject-with tcp-reset`,
      )
      await bed.repair(1)
      assert.equal(await names('outside', 'tcp', address6(1)), 'ECONNREFUSED')
      bed.run(1, 'ip6tables -F DOCKER-USER')
    })

    test('gets a new proxy if the proxy dies, and the proxy exits with the service', async () => {
      const send = () => client('outside').call('requestUdp', address6(3), port, 25002)
      const before = await send()
      const areGone = () => bed.hosts.flatMap(proxies).length === 0
      for (const host of [1, 2]) bed.run(host, `kill -9 ${proxies(host).join()}`)
      await eventually('the proxies to die', areGone)
      await bed.apply()
      assert.match(before, /^old/)
      assert.equal(await send(), before)
      bed.services.delete('old')
      await bed.apply()
      await eventually('the proxies to end', areGone)
    })
  })

  test('containers reach the host and its published ports at 172.18.0.1, as in Docker', async () => {
    await client('node2').call('listen', 9323)
    for (const protocol of ['tcp', 'udp'] as const) {
      assert.deepEqual((await ask('task2', protocol, '172.18.0.1', 9323, 1)).map(nameIn), ['node2'])
      assert.deepEqual((await ask('task2', protocol, '172.18.0.1', 8081, 1)).map(nameIn), ['solo'])
    }
  })

  test('a user’s iptables rules for Skep’s interfaces are kept', async () => {
    bed.run(3, 'iptables -A INPUT -i skg+ -p tcp --dport 9323 -j ACCEPT')
    assert.deepEqual(await bed.repair(3), [])
  })

  test('containers reach the outside, and each other only by published ports', async () => {
    const outside = client('outside')
    await outside.call('listen', 7000)
    assert.deepEqual(await ask('task2', 'tcp', address4(bed.outside), 7000, 1), [`outside ${address4(2)}`])
    assert.deepEqual(await ask('task2', 'tcp', address6(bed.outside), 7000, 1), [`outside ${address6(2)}`])
    const neighbour = bed.tasks.find(({ id }) => id === 'hidden2')?.endpoint.addresses ?? []
    assert.equal(neighbour.length, 2)
    // The mesh addresses of tasks cannot be used to bypass published ports either.
    const onTheWay = '241.0.0.100'
    bed.run(bed.outside, `ip route add 240.0.0.0/4 via ${address4(2)}`)
    const responses = await Promise.all([
      ...[...neighbour, onTheWay].map((address) => ask('task2', 'tcp', address, 80, 1)),
      ...[neighbour[0] ?? '', onTheWay].map((address) => ask('outside', 'tcp', address, 80, 1)),
    ])
    assert.deepEqual(responses.flat(), Array(5).fill('timeout'))
  })

  test('a container of an internal network reaches neither the host nor the outside', async () => {
    bed.services.set('inner', service('inner', 8088))
    const { traffic } = await bed.startTask('inner', 2, 'inner')
    clients.set('inner', traffic)
    bed.internal.add('inner')
    await bed.apply()
    await bed.traffic(2, 'dns').call('listen', 53)
    for (const protocol of ['tcp', 'udp'] as const) {
      const responses = await Promise.all([
        ask('inner', protocol, '242.0.0.1', 53, 1),
        ask('inner', protocol, address4(bed.outside), 7000, 1),
        ask('inner', protocol, address6(2), 8080, 1),
      ])
      assert.deepEqual(responses.flat().map(nameIn), ['timeout', 'timeout', 'timeout'])
    }
    assert.deepEqual(await ask('outside', 'tcp', '242.0.0.1', 53, 1), ['timeout'])
    assert.deepEqual((await ask('outside', 'tcp', address4(1), 8088, 1)).map(nameIn), ['inner'])
  })

  test("a container does not reach the host's own services at 127.0.0.1", async () => {
    const lines = [
      'sysctl -qw net.ipv4.conf.eth0.route_localnet=1',
      'ip route del local 127.0.0.0/8 dev lo table local',
      'ip route del local 127.0.0.1 dev lo table local',
      'ip route add 127.0.0.1 via 242.0.0.1 dev eth0',
    ]
    for (const line of lines) bed.run(2, `ip netns exec game ${line}`)
    clients.set('game', bed.tasks.find(({ id }) => id === 'game')?.traffic ?? client('game'))
    assert.deepEqual(await ask('game', 'tcp', '127.0.0.1', 53, 1), ['timeout'])
  })

  test('VXLAN packets from unknown hosts are dropped, but those of other programs are not', async () => {
    const received = (device: string) => {
      const [link] = JSON.parse(bed.run(1, `ip -j -s link show ${device}`)) as [
        { stats64: { rx: { packets: number } } },
      ]
      return link.stats64.rx.packets
    }
    const send = async (device: string, vxlanId: number) => {
      const lines = [
        `link add ${device} type vxlan id ${vxlanId} remote ${address4(1)} dstport 4789`,
        `link set ${device} up`,
        `route replace 240.0.0.1/32 dev ${device}`,
        `neigh add 240.0.0.1 lladdr 02:53:00:00:00:01 dev ${device}`,
      ]
      for (const line of lines) bed.run(bed.outside, `ip ${line}`)
      const before = received(device)
      await ask('outside', 'udp', '240.0.0.1', 9, 1)
      return received(device) - before
    }
    bed.run(1, `ip link add docker type vxlan id 4097 local ${address4(1)} dstport 4789`)
    bed.run(1, 'ip link set docker up')
    assert.equal(await send('skmesh', 0x800001), 0)
    assert.ok((await send('docker', 4097)) > 0)
  })

  test('published ports refuse clients while their nftables rules are missing', async () => {
    const holder = bed.holder(1)
    const before = await holder.call('openFiles')
    bed.run(1, 'nft delete table inet skep')
    for (const target of ['127.0.0.1', '::1', address4(1), address6(1)]) {
      assert.deepEqual(await ask('node1', 'tcp', target, 8080, 1), ['ECONNRESET'], target)
      assert.equal(await client('node1').ask(target, 8080, 'udp', 200), undefined, target)
    }
    // Each client at ::1 leaves one socket for responses. A forwarding loop would leave thousands.
    assert.ok((await holder.call('openFiles')) < before + 10)
    await bed.repair(1)
  })

  test('rules that other programs delete are restored', async () => {
    bed.run(1, 'nft flush ruleset')
    bed.run(1, 'iptables -P FORWARD DROP')
    bed.run(1, 'ip rule flush protocol 83')
    assert.notDeepEqual(await bed.repair(1), [])
    const responses = await ask('outside', 'tcp', address4(1), 8080)
    assert.deepEqual([...new Set(responses.map(nameIn))].sort(), ['task1', 'task2', 'task3'])
    const others = await ask('outside', 'tcp', address4(2), 8080)
    assert.deepEqual([...new Set(others.map(nameIn))].sort(), ['task1', 'task2', 'task3'])
    assert.deepEqual(await bed.repair(1), [])
  })
})

test(
  'two containers of a node cannot publish the same port in host mode',
  { skip: needs('nftables') },
  async () => {
    const lab = await DataPathLab.create(1)
    try {
      const [host] = lab.hosts
      const attach = (name: string, last: number, hostPort: number) => {
        lab.run(1, `ip link add skg${name} type veth peer name ${name}`)
        return host?.call('attach', {
          id: name,
          networkId: 'gateway',
          sandbox: name,
          device: `skg${name}`,
          mac: '02:42:f2:00:00:02',
          addresses: [`242.0.0.${last}`],
          hostPorts: [{ protocol: 'tcp', hostPort, containerPort: 80 }],
        })
      }
      await attach('one', 2, 8080)
      await attach('two', 3, 8081)
      await assert.rejects(
        async () => attach('three', 4, 8080),
        /port 8080\/tcp of the host: another container has it/,
      )
    } finally {
      await lab.stop()
    }
  },
)
