import assert from 'node:assert/strict'
import { after, before, describe, test } from 'node:test'
import type {
  DataPathEndpoint,
  DataPathService,
  ServiceNetworkOptions,
} from '../../src/model/networks/data-path.js'
import { parseGateway } from '../../src/worker/dataplane/gateway.js'
import { eventually } from '../lib/eventually.js'
import { dualStackGateway, gatewaySettings, ipv4Gateway } from '../lib/network/gateway.js'
import { needs } from '../lib/needs.js'
import { address4, address6, MeshBed } from './mesh-bed.js'
import type { TrafficClient } from '../lib/network/traffic.js'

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

describe('published ports', { skip: needs('nftables') }, () => {
  before(async () => {
    bed = await MeshBed.create(Array(hostCount).fill(dualStackGateway))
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

  /** Connects from outside through host 1, while only one task serves. */
  async function connectTo(task: string, address: string, fields: Partial<DataPathEndpoint> = {}) {
    for (const { id } of bed.tasks) bed.overrides.set(id, { ...fields, serving: id === task })
    await bed.apply()
    assert.equal(nameIn(await client('outside').call('keep', address, 8080)), task)
  }
  const change = (task: string, fields: Partial<DataPathEndpoint>) => {
    bed.overrides.set(task, { ...bed.overrides.get(task), ...fields })
    return bed.apply()
  }
  const restore = () => {
    bed.overrides.clear()
    return bed.apply()
  }

  test('a waiting client gets a reset only when its container is both given up and silent', async (t) => {
    t.after(restore)
    const silence = (...ids: string[]) => bed.dataPath(1).call('setSilentPeers', new Set(ids))
    for (const address of [address4(1), address6(1)]) {
      await connectTo('task2', address)
      await silence('node2')
      await silence()
      await change('task2', { serving: false, isGivenUp: true })
      assert.equal(nameIn(await client('outside').call('say')), 'task2')
      assert.equal(await client('outside').call('hear', 300), 'timeout')
      await silence('node2')
      const heard = await client('outside').call('hear')
      await silence()
      assert.equal(heard, 'ECONNRESET', address)
    }
  })

  test('the clients of a frozen proxy get a reset, unless it is the last one', async (t) => {
    t.after(restore)
    for (const task of ['task1', 'task2']) {
      await connectTo(task, address4(1), { isProxy: true })
      await change(task, { serving: false, phase: 'started' })
      assert.equal(nameIn(await client('outside').call('say')), task)
      await connectTo(task, address4(1), { isProxy: true })
      await change('task3', { serving: true })
      await change(task, { serving: false, phase: 'started' })
      assert.equal(await client('outside').call('hear'), 'ECONNRESET', task)
    }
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

  test('a program on the host keeps its port while it restarts, until the service is forced to take it', async () => {
    const program = bed.traffic(2, 'sshd')
    await program.call('listen', 22)
    bed.services.set('ssh', service('ssh', 22))
    await bed.startTask('gitea', 1, 'ssh')
    await bed.apply()
    assert.deepEqual((await ask('outside', 'tcp', address4(2), 22, 2)).map(nameIn), ['sshd', 'sshd'])
    assert.deepEqual((await ask('outside', 'tcp', address4(3), 22, 2)).map(nameIn), ['gitea', 'gitea'])
    const warnings = async () => (await bed.dataPath(2).call('description')).warnings
    assert.deepEqual(await warnings(), [
      'Port 22/tcp is not published on this node: another program has it.',
      'Port 22/udp is not published on this node: another program has it.',
    ])

    await program.kill()
    await bed.apply()
    const restarted = bed.traffic(2, 'again')
    await restarted.call('listen', 22)
    assert.deepEqual((await ask('outside', 'tcp', address4(2), 22, 2)).map(nameIn), ['again', 'again'])

    await restarted.kill()
    bed.services.set('ssh', { ...service('ssh', 22), forcedUpdates: 1 })
    await bed.apply()
    assert.deepEqual((await ask('outside', 'tcp', address4(2), 22, 2)).map(nameIn), ['gitea', 'gitea'])
    assert.equal(await warnings(), undefined)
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
    const inGateway = 'ip netns exec sk-gateway '
    for (const [host, place] of [
      [1, ''],
      [1, inGateway],
      [2, inGateway],
    ] as const) {
      const seconds = bed
        .run(host, `${place}conntrack -L -p tcp --state ESTABLISHED --src ${address4(bed.outside)}`)
        .split('\n')
        .filter((line) => line.includes('dport=8087') || line.includes(' dport=80 '))
        .map((line) => Number(line.split(/ +/)[2]))
      assert.ok(
        seconds.some((left) => left > 0 && left <= 7),
        `host ${host}: ${seconds.join()}`,
      )
    }
  })

  test("a published port leads to the port of each task's own release, in equal shares", async () => {
    const mixed = service('mixed', 8099)
    const ports = mixed.ports.map((port) => ({ ...port, TargetPort: 3000 }))
    bed.services.set('mixed', mixed)
    await bed.startTask('new2', 2, 'mixed')
    for (const host of [1, 2]) {
      await bed.startTask(`old${host}`, host, 'mixed', { port: 3000 })
      bed.overrides.set(`old${host}`, { ports })
    }
    await bed.apply()
    for (const address of [address4(1), address6(1)])
      for (const protocol of ['tcp', 'udp'] as const) {
        const names = (await ask('outside', protocol, address, 8099)).map(nameIn)
        assert.deepEqual(names.sort(), ['new2', 'new2', 'old1', 'old1', 'old2', 'old2'])
      }
    bed.services.set('mixed', service('mixed', 8099, { balancing: 'sourcehash' }))
    await bed.apply()
    assert.match((await ask('outside', 'tcp', address4(1), 8099, 3)).map(nameIn).join(), /^(\w{3}\d),\1,\1$/)
    assert.deepEqual(await bed.repair(1), [])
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

    bed.services.delete('late')
    await bed.apply()
    await client('node1').call('listen', 8089)
    assert.equal(nameIn(await client('outside').call('requestUdp', address4(1), 8089, 25001)), 'node1')
  })

  test('the host’s firewall sees the addresses and ports that it sees under Docker', async () => {
    const { endpoint } = await bed.startTask('direct', 1, 'none', {
      hostPorts: [{ protocol: 'tcp', hostPort: 9001, containerPort: 80 }],
    })
    await client('outside').call('listen', 7001)
    const allowed = [
      '-m conntrack --ctstate ESTABLISHED',
      '-i eth0 -o docker_gwbridge -d 172.18.0.2 -p tcp --dport 8081',
      `-i eth0 -o docker_gwbridge -d ${endpoint.addresses[0]} -p tcp --dport 80`,
      '-i docker_gwbridge -o eth0 -s 172.18.0.0/16',
    ]
    const rules = [
      '-N DOCKER-USER',
      // Skep's rules exist already. They must move behind this one, but stay ahead of the last.
      '-A FORWARD -j DOCKER-USER',
      '-A FORWARD -j REJECT',
      ...allowed.map((match) => `-A DOCKER-USER ${match} -j RETURN`),
      '-A DOCKER-USER -j REJECT',
    ]
    for (const rule of rules) bed.run(1, `iptables ${rule}`)
    await bed.repair(1)
    const answers = async (name: string, address: string, port: number) =>
      (await ask(name, 'tcp', address, port, 1)).map(nameIn).join()
    assert.deepEqual(
      [
        await answers('outside', address4(1), 8081),
        await answers('outside', address4(1), 9001),
        await answers('outside', address4(1), 8080),
        await answers('task1', address4(bed.outside), 7001),
      ],
      ['solo', 'direct', 'ECONNREFUSED', 'outside'],
    )
    // A connection that entered at another node does not pass this host's firewall.
    const throughOther = await ask('outside', 'tcp', address4(2), 8080)
    assert.ok(throughOther.map(nameIn).includes('task1'), throughOther.join())
    const state = ['ip addr', 'ip route show table all', 'ip -6 route', 'ip rule', 'conntrack -L']
    for (const command of state) assert.doesNotMatch(bed.run(1, command), /\b24[0-2]\.0\.|fd73:|fwmark/)
    for (const rule of ['-D FORWARD -j REJECT', '-F DOCKER-USER']) bed.run(1, `iptables ${rule}`)
    await bed.repair(1)
  })

  test('DOCKER-USER still closes a port after a reload has deleted Docker’s jump', async () => {
    bed.run(2, 'iptables -N DOCKER-USER')
    bed.run(2, 'iptables -A DOCKER-USER -i eth0 -p tcp --dport 8080 -j REJECT')
    bed.run(2, 'iptables -F FORWARD')
    await bed.repair(2)
    assert.deepEqual(await ask('outside', 'tcp', address4(2), 8080, 1), ['ECONNREFUSED'])
    bed.run(2, 'iptables -F DOCKER-USER')
    assert.match((await ask('outside', 'tcp', address4(2), 8080, 1)).join(), /^task/)
    assert.deepEqual(await bed.repair(2), [])
  })

  test('a rule for the container’s port closes the published one, in iptables and in nftables', async () => {
    // The only task of `solo` runs on another node.
    const probe = async (address: string) =>
      (
        await Promise.all(
          (['tcp', 'udp'] as const).map((protocol) => ask('outside', protocol, address, 8081, 1)),
        )
      )
        .map(([response = '']) => nameIn(response))
        .join()
    const expect = async (answers: string) => {
      assert.deepEqual(await bed.repair(2), [])
      assert.deepEqual([await probe(address4(2)), await probe(address6(2))], [answers, answers])
    }
    const [open, closed] = ['solo,solo', 'ECONNREFUSED,ECONNREFUSED']
    const kept = await client('outside').call('keep', address4(2), 8081)
    bed.run(2, 'iptables -A DOCKER-USER -m conntrack --ctstate ESTABLISHED -j RETURN')
    for (const port of [80, 8081]) {
      bed.run(2, `iptables -A DOCKER-USER -p tcp --dport ${port} -j REJECT --reject-with tcp-reset`)
      bed.run(2, `iptables -A DOCKER-USER -p udp --dport ${port} -j REJECT`)
      await expect(closed)
      assert.equal(await client('outside').call('say'), kept)
      for (const position of [3, 2]) bed.run(2, `iptables -D DOCKER-USER ${position}`)
      await expect(open)
    }
    bed.run(2, 'iptables -F DOCKER-USER')

    const chain =
      'chain wall { type filter hook forward priority -10; meta l4proto { tcp, udp } th dport @ports reject; }'
    bed.run(2, 'nft -f -', `table inet wall {\nset ports { type inet_service; }\n${chain}\n}\n`)
    for (const port of [80, 8081]) {
      bed.run(2, `nft add element inet wall ports { ${port} }`)
      await expect(closed)
      bed.run(2, 'nft flush set inet wall ports')
      await expect(open)
    }
    bed.run(2, 'nft delete table inet wall')
    await expect(open)
  })

  test('a datagram without a checksum reaches its container', () => {
    const script = `use Socket; alarm 10; socket(S, PF_INET, SOCK_DGRAM, 0); setsockopt(S, SOL_SOCKET, 11, 1) or die;
      send(S, "x", 0, sockaddr_in(8081, inet_aton("${address4(2)}"))); recv(S, $answer, 99, 0); print $answer`
    // 11 is SO_NO_CHECK.
    assert.equal(nameIn(bed.run(bed.outside, 'perl', script)), 'solo')
  })

  test('a source in the subnet of docker_gwbridge reaches the host only from where the host routes it', async () => {
    // The counter comes after Skep's filter, and before the bed's own check of the reverse path.
    const counting = 'chain seen { type filter hook prerouting priority 0; udp dport 7002 counter; }'
    bed.run(2, 'nft -f -', `table inet seen {\n${counting}\n}\n`)
    const seen = () => Number(/packets (\d+)/.exec(bed.run(2, 'nft list table inet seen'))?.[1])
    for (const [source, address] of [
      ['172.18.200.9', address4],
      ['fd18::c809', address6],
    ] as const) {
      const arrives = async () => {
        const before = seen()
        await ask('outside', 'udp', address(2), 7002, 1)
        return seen() > before
      }
      const [, device] = / dev (\S+)/.exec(bed.run(bed.outside, `ip route get ${address(2)}`)) ?? []
      // Resolves the neighbour while the client still has its usual address.
      assert.equal(await arrives(), true)
      bed.run(bed.outside, `ip addr add ${source} dev ${device}${source.includes(':') ? ' nodad' : ''}`)
      bed.run(bed.outside, `ip route add ${address(2)} dev ${device} src ${source}`)
      const forged = await arrives()
      bed.run(2, `ip route add ${source} via ${address(bed.outside)}`)
      const routed = await arrives()
      bed.run(2, `ip route del ${source}`)
      bed.run(bed.outside, `ip route del ${address(2)} dev ${device}`)
      bed.run(bed.outside, `ip addr del ${source}/${source.includes(':') ? 128 : 32} dev ${device}`)
      assert.deepEqual({ source, forged, routed }, { source, forged: false, routed: true })
    }
    bed.run(2, 'nft delete table inet seen')
  })

  test('containers reach the host and its published ports at 172.18.0.1, as in Docker', async () => {
    await client('node2').call('listen', 9323)
    for (const protocol of ['tcp', 'udp'] as const) {
      assert.deepEqual(await ask('task2', protocol, '172.18.0.1', 9323, 1), ['node2 172.18.0.4'])
      assert.deepEqual(await ask('task2', protocol, 'fd18::1', 9323, 1), ['node2 fd18::4'])
      assert.deepEqual((await ask('task2', protocol, '172.18.0.1', 8081, 1)).map(nameIn), ['solo'])
    }
  })

  test('a user’s iptables rules for Skep’s interfaces are kept', async () => {
    bed.run(3, 'iptables -A FORWARD -i docker_gwbridge -j ACCEPT')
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
    for (const subnet of ['240.0.0.0/4', '172.18.0.0/16'])
      bed.run(bed.outside, `ip route add ${subnet} via ${address4(2)}`)
    const responses = await Promise.all([
      ...[...neighbour, onTheWay].map((address) => ask('task2', 'tcp', address, 80, 1)),
      ...[neighbour[0] ?? '', onTheWay].map((address) => ask('outside', 'tcp', address, 80, 1)),
    ])
    assert.deepEqual(responses.flat(), Array(5).fill('timeout'))
  })

  test('a container of an internal network reaches neither the host nor the outside', async () => {
    bed.services.set('inner', service('inner', 8088))
    const task = await bed.startTask('inner', 2, 'inner')
    clients.set('inner', task.traffic)
    await bed.enclose(task)
    await bed.apply()
    await bed.traffic(2, 'dns').call('listen', 53)
    for (const protocol of ['tcp', 'udp'] as const) {
      const responses = await Promise.all([
        ask('inner', protocol, '172.18.0.1', 53, 1),
        ask('inner', protocol, address4(bed.outside), 7000, 1),
        ask('inner', protocol, address6(2), 8080, 1),
      ])
      assert.deepEqual(responses.flat().map(nameIn), ['timeout', 'timeout', 'timeout'])
    }
    assert.deepEqual((await ask('outside', 'tcp', address4(1), 8088, 1)).map(nameIn), ['inner'])
  })

  test("a container does not reach the host's own services at 127.0.0.1", async () => {
    const lines = [
      'sysctl -qw net.ipv4.conf.eth0.route_localnet=1',
      'ip route del local 127.0.0.0/8 dev lo table local',
      'ip route del local 127.0.0.1 dev lo table local',
      'ip route add 127.0.0.1 via 172.18.0.1 dev eth0',
    ]
    for (const line of lines) bed.run(2, `ip netns exec game ${line}`)
    clients.set('game', bed.tasks.find(({ id }) => id === 'game')?.traffic ?? client('game'))
    assert.deepEqual(await ask('game', 'tcp', '127.0.0.1', 53, 1), ['timeout'])
  })

  test('VXLAN packets from unknown hosts are dropped, but those of other programs are not', async () => {
    const received = (device: string) => {
      const place = device === 'skmesh' ? '-n sk-gateway ' : ''
      const [link] = JSON.parse(bed.run(1, `ip ${place}-j -s link show ${device}`)) as [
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

  test('published ports disconnect clients while their nftables rules are missing', async () => {
    bed.run(1, 'nft delete table inet skep')
    for (const target of ['127.0.0.1', address4(1)]) {
      assert.deepEqual(await ask('node1', 'tcp', target, 8080, 1), ['closed'], target)
      assert.equal(await client('node1').ask(target, 8080, 'udp', 200), undefined, target)
    }
    await bed.repair(1)
  })

  test('a client that came before the rules reaches a container from the same source port', async () => {
    const request = async () => {
      const [response = ''] = await client('outside').call('requestsFromPort', 25001, [address4(1)], 8080)
      return response
    }
    bed.run(1, 'nft delete table inet skep')
    assert.doesNotMatch(await request(), /^task/)
    await bed.repair(1)
    assert.match(await request(), /^task/)
  })

  test('rules that other programs delete are restored', async () => {
    bed.run(1, 'nft flush ruleset')
    bed.run(1, 'iptables -P FORWARD DROP')
    bed.run(1, 'ip -n sk-gateway rule flush protocol 83')
    bed.run(2, 'ip link del docker_gwbridge')
    assert.notDeepEqual(await bed.repair(2), [])
    assert.notDeepEqual(await bed.repair(1), [])
    const responses = await ask('outside', 'tcp', address4(1), 8080)
    assert.deepEqual([...new Set(responses.map(nameIn))].sort(), ['task1', 'task2', 'task3'])
    const others = await ask('outside', 'tcp', address4(2), 8080)
    assert.deepEqual([...new Set(others.map(nameIn))].sort(), ['task1', 'task2', 'task3'])
    assert.deepEqual(await bed.repair(1), [])
  })

  test('two containers of a node cannot publish the same port in host mode', async () => {
    const hostPorts = [{ protocol: 'udp', hostPort: 9000, containerPort: 80 }] as const
    await assert.rejects(
      bed.startTask('second', 2, 'none', { hostPorts }),
      /port 9000\/udp of the host: another container has it/,
    )
  })
})

describe('published ports of hosts whose gateway networks differ', { skip: needs('nftables') }, () => {
  const narrow = parseGateway(
    gatewaySettings(['192.168.77.0/24'], {
      'com.docker.network.bridge.name': 'gw-own',
      'com.docker.network.driver.mtu': '1300',
      'com.docker.network.host_ipv4': '10.201.0.22',
    }),
  )
  const port = 443
  const seen = async (name: string, protocol: 'tcp' | 'udp', address: string, at = port) =>
    [...new Set(await ask(name, protocol, address, at, 4))].sort().join()
  const proxies = (host: number) =>
    bed.run(host, 'ps -eo pid,uid,comm').match(/\d+(?= +[1-9]\d* +skep-ipv6-proxy$)/gm) ?? []

  before(async () => {
    bed = await MeshBed.create([ipv4Gateway, narrow, dualStackGateway])
    bed.services.set('old', service('old', port))
    for (const host of [1, 2]) {
      const { id, traffic } = await bed.startTask(`old${host}`, host, 'old', { listensAt: '0.0.0.0' })
      clients.set(id, traffic)
    }
    clients.set('outside', bed.traffic(bed.outside, 'outside'))
    await bed.apply()
  })
  after(() => bed.stop())

  test('containers leave through the user’s interface, with its subnet, MTU and source address', async () => {
    assert.match(bed.run(2, 'ip addr show gw-own'), /mtu 1300 .*inet 192\.168\.77\.1\/24 /s)
    bed.run(2, 'ip addr add 10.201.0.22/24 dev eth0')
    await client('outside').call('listen', 7000)
    assert.equal(await seen('old2', 'tcp', address4(bed.outside), 7000), 'outside 10.201.0.22')
  })

  test('a host without IPv6 in its gateway network does not become an IPv6 router', () => {
    const forwarding = (host: number) => bed.run(host, 'sysctl -n net.ipv6.conf.all.forwarding').trim()
    assert.deepEqual(bed.hosts.map(forwarding), ['0', '0', '1'])
  })

  test('IPv6 clients reach containers without IPv6 through the proxy of every node', async () => {
    for (const [at, source] of ['172.18.0.1', '192.168.77.1', '172.18.0.1'].entries())
      for (const protocol of ['tcp', 'udp'] as const)
        assert.equal(await seen('outside', protocol, address6(at + 1)), `old1 ${source},old2 ${source}`)
  })

  test('the proxy answers over UDP from the address that its client used', async () => {
    bed.run(1, 'ip addr add fd77::11/64 dev eth0 nodad')
    await bed.repair(1)
    for (const address of [address6(1), 'fd77::11'])
      assert.match(await seen('outside', 'udp', address), /^old1/)
  })

  test('the proxy’s clients pass INPUT with the published port, like those of docker-proxy', async () => {
    bed.run(1, `ip6tables -A INPUT -p tcp --dport ${port} -j REJECT --reject-with tcp-reset`)
    assert.equal(await seen('outside', 'tcp', address6(1)), 'ECONNREFUSED')
    bed.run(1, 'ip6tables -F INPUT')
  })

  test('the proxy has no privilege but to listen on low ports', () => {
    const status = bed.run(1, `cat /proc/${proxies(1).join()}/status`)
    assert.match(status, /^CapPrm:\t0+400\nCapEff:\t0+400$/m)
  })

  test('the proxy keeps to the interfaces of skep.publish-addr', async () => {
    for (const line of [
      'link add vpn0 up type bridge',
      'link add vpn1 up master vpn0 type veth peer name vpn2',
      'link set vpn2 up',
      'addr add fd99::1/64 dev vpn0 nodad',
    ])
      bed.run(1, `ip ${line}`)
    bed.run(bed.outside, `ip route add fd99::1 via ${address6(1)}`)
    bed.services.set('vpn', service('vpn', 8443, { publishAddr: ['vpn0'] }))
    await bed.startTask('vpn', 1, 'vpn')
    await bed.apply()
    assert.match((await bed.traffic(1, 'node1').ask('fd99::1', 8443, 'tcp', 5000)) ?? '', /^vpn /)
    assert.equal(await client('outside').ask('fd99::1', 8443, 'tcp', 300), undefined)
  })

  test('the proxy exits with the last published port', async () => {
    bed.services.clear()
    await bed.apply()
    await eventually('the proxies to end', () => bed.hosts.flatMap(proxies).length === 0)
  })
})
