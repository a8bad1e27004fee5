import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { DataPathLab, endpoint, network } from '../lib/network/dataplane-lab.js'
import { eventually, waitTimeoutMs } from '../lib/eventually.js'
import { dualStackGateway } from '../lib/network/gateway.js'
import type { TrafficClient } from '../lib/network/traffic.js'
import { needs } from '../lib/needs.js'

const skip = needs('nftables')
const port = 8080
const virtualIps = ['10.0.2.2', 'fd00:2::2']
const namespace = 'sk-abcdefghijkl'

let lab: DataPathLab
/** Containers 11 and 12 are on the first host, 13 on the second. */
let client: TrafficClient
let neighbour: TrafficClient
let remote: TrafficClient
const all = [endpoint(1, 11), endpoint(1, 12), endpoint(2, 13)]
/** The client's own endpoint, which is not serving and so gets none of the service's connections. */
const caller = endpoint(1, 11, false)

before(async () => {
  if (skip !== false) return
  lab = await DataPathLab.create(2)
  for (const host of lab.hosts) await host.call('openNetwork', network)
  await lab.hosts[0]?.call('openGateway', dualStackGateway.settings)
  client = await lab.container(1, 11)
  await client.call('listen', port)
  neighbour = await lab.container(1, 12)
  await neighbour.call('listen', port)
  remote = await lab.container(2, 13)
  await remote.call('listen', port)
})

after(async () => {
  if (skip === false) await lab.stop()
})

/** Makes several requests to an address, and returns the distinct responses, sorted. */
async function responses(address: string): Promise<readonly string[]> {
  return [...new Set(await client.call('requests', 12, address, port))].sort()
}

test('containers of different hosts reach each other over IPv4 and IPv6', { skip }, async () => {
  await lab.setTables(all)
  for (const last of [12, 13]) {
    assert.equal(await client.call('request', `10.0.2.${last}`, port), `c${last} 10.0.2.11`)
    assert.equal(await client.call('request', `fd00:2::${last}`, port), `c${last} fd00:2::11`)
  }
})

test(
  'broadcast and multicast reach the containers of the same host, also in fragments',
  { skip },
  async () => {
    await lab.setTables(all)
    await neighbour.call('joinGroup', '10.0.2.12', '239.1.1.1', 5000)
    for (const address of ['255.255.255.255', '239.1.1.1'])
      for (const bytes of [10, 4000])
        assert.equal(
          await client.call('discover', '10.0.2.11', address, 5000, bytes),
          `c12 ${bytes}`,
          address,
        )
  },
)

test('multicast keeps a TTL of 255, which keepalived requires', { skip }, async () => {
  await lab.setTables(all)
  await neighbour.call('joinGroup', '10.0.2.12', '224.0.0.18', 5001)
  await neighbour.call('requireFullTtl', 5001)
  assert.equal(await client.call('discover', '10.0.2.11', '224.0.0.18', 5001, 10), 'c12 10')
})

test('containers of one host reach an address that one of them has added', { skip }, async (t) => {
  await lab.setTables(all)
  t.after(async () => {
    lab.run(1, 'ip -n c12 -batch -', 'addr del 10.0.2.200/32 dev eth0\naddr del fd00:2::200/128 dev eth0\n')
    await lab.hosts[0]?.call('reconcile')
  })
  lab.run(
    1,
    'ip -n c12 -batch -',
    'addr add 10.0.2.200/32 dev eth0\naddr add fd00:2::200/128 dev eth0 nodad\n',
  )
  await lab.hosts[0]?.call('reconcile')
  assert.equal(await client.call('request', '10.0.2.200', port), 'c12 10.0.2.11')
  assert.equal(await client.call('request', 'fd00:2::200', port), 'c12 fd00:2::11')
})

test('a virtual IP balances across all containers, which see the client’s address', { skip }, async () => {
  await lab.setTables(all)
  // A container that reaches itself sees the gateway's address as the client.
  assert.deepEqual(await responses('10.0.2.2'), ['c11 10.0.2.1', 'c12 10.0.2.11', 'c13 10.0.2.11'])
  assert.deepEqual(await responses('fd00:2::2'), ['c11 fd00:2::1', 'c12 fd00:2::11', 'c13 fd00:2::11'])
  await lab.setTables([caller, endpoint(2, 13)])
  for (const address of virtualIps) assert.match(await client.call('requestUdp', address, port), /^c13 /)
})

test('a client reaches the same container each time when balancing by source', { skip }, async () => {
  await lab.setTables(all, { options: { balancing: 'sourcehash', ingress: 'preserve', publishAddr: [] } })
  for (const address of virtualIps) assert.equal((await responses(address)).length, 1)
})

test('a service without a serving container refuses connections at once', { skip }, async () => {
  await lab.setTables([caller, endpoint(1, 12, false), endpoint(2, 13, false)])
  for (const address of virtualIps) assert.equal(await client.call('request', address, port), 'ECONNREFUSED')
  // The tables list a container on this node that does not exist.
  await lab.setTables([caller, endpoint(1, 14)])
  for (const address of virtualIps) assert.equal(await client.call('request', address, port), 'ECONNREFUSED')
})

test('a UDP sender that started before the first container reaches it', { skip }, async () => {
  for (const address of virtualIps) {
    await lab.setTables([caller])
    assert.equal(await client.call('requestUdp', address, port, 25000), 'ECONNREFUSED')
    await lab.setTables([caller, endpoint(2, 13)])
    assert.match(await client.call('requestUdp', address, port, 25000), /^c13 /)
  }
})

test(
  'a container that does not listen on all ports gets connections only if no other serves',
  { skip },
  async () => {
    const started = { ...endpoint(1, 12, false), phase: 'started' } as const
    await lab.setTables([caller, started, endpoint(2, 13)])
    assert.deepEqual(await responses('10.0.2.2'), ['c13 10.0.2.11'])
    await lab.setTables([caller, started, { ...endpoint(2, 13, false), phase: 'starting' }])
    assert.deepEqual(await responses('10.0.2.2'), ['c12 10.0.2.11'])
  },
)

test('a connection survives its container’s drain, but not its removal', { skip }, async () => {
  for (const address of virtualIps) {
    await lab.setTables([caller, endpoint(2, 13)])
    assert.match(await client.call('keep', address, port), /^c13 /)
    await lab.setTables([caller, endpoint(2, 13, false), endpoint(1, 12)])
    assert.match(await client.call('say'), /^c13 /)
    assert.deepEqual(
      (await responses(address)).map((response) => response.slice(0, 3)),
      ['c12'],
    )
    await lab.setTables([caller, endpoint(1, 12)])
    assert.equal(await client.call('say'), 'ECONNRESET')
  }
})

for (const [what, rest] of [
  ['given up', [{ ...endpoint(2, 13, false), isGivenUp: true }]],
  ['replaced', [endpoint(1, 12)]],
] as const) {
  test(`a client that only waits gets a reset when its server is ${what}`, { skip }, async () => {
    for (const address of [...virtualIps, ...endpoint(2, 13).addresses]) {
      await lab.setTables([caller, endpoint(2, 13)])
      assert.match(await client.call('keep', address, port), /^c13 /)
      assert.equal(await client.call('hear', 100), 'timeout')
      await lab.setTables([caller, ...rest])
      assert.equal(await client.call('hear'), 'ECONNRESET', address)
    }
  })
}

test(
  'a server loses the connections of a client that is given up, and so frees its locks',
  { skip },
  async () => {
    const open = () => lab.run(1, 'ip netns exec c12 ss -Htn state established dst 10.0.2.13')
    await lab.setTables([endpoint(1, 12), endpoint(2, 13, false)])
    await remote.call('keep', '10.0.2.2', port)
    assert.notEqual(open(), '')
    await lab.setTables([endpoint(1, 12), { ...endpoint(2, 13, false), isGivenUp: true }])
    await eventually('the reset', () => open() === '')
  },
)

test('a connection survives the repair of its route', { skip }, async () => {
  await lab.setTables(all)
  await client.call('keep', '10.0.2.13', port)
  lab.run(1, `ip -n ${namespace} route del 10.0.2.13/32`)
  assert.equal(await client.call('say'), 'timeout')
  await Promise.all([
    client.call('hear', waitTimeoutMs).then((line) => assert.match(line, /^c13 /)),
    lab.hosts[0]?.call('reconcile'),
  ])
})

test('a reply that belongs to no connection does not reach the client untranslated', { skip }, async () => {
  await lab.setTables(all)
  const chain = 'chain seen { type filter hook prerouting priority 0; tcp sport 9999 counter; }'
  lab.run(1, 'ip netns exec c11 nft -f -', `table ip test {\n${chain}\n}\n`)
  const straySynAck = `use Socket; socket(S, AF_INET, SOCK_RAW, 6) or die;
    send(S, pack('nnNNCCnnn', 9999, 40000, 1, 1, 0x50, 0x12, 1000, 0, 0), 0, pack_sockaddr_in(0, inet_aton('10.0.2.11'))) or die`
  lab.run(1, 'ip netns exec c12 perl', straySynAck)
  assert.match(await neighbour.call('request', '10.0.2.11', port), /^c11 /)
  assert.match(lab.run(1, 'ip netns exec c11 nft list table ip test'), /counter packets 0 /)
})

test('silent peers get new connections only when all are silent', { skip }, async () => {
  await lab.setTables([caller, endpoint(1, 12), endpoint(2, 13)])
  await lab.hosts[0]?.call('setSilentPeers', new Set(['node2']))
  assert.deepEqual(await responses('10.0.2.2'), ['c12 10.0.2.11'])
  await lab.setTables([caller, endpoint(2, 13)])
  assert.deepEqual(await responses('10.0.2.2'), ['c13 10.0.2.11'])
  await lab.hosts[0]?.call('setSilentPeers', new Set())
})

const damage: Readonly<Record<string, (string | RegExp)[]>> = {
  [`nsenter --net=/run/netns/${namespace} nft flush ruleset`]: ['missing nftables table inet skep'],
  [`nsenter --net=/run/netns/${namespace} nft flush chain inet skep sk_svc-web`]: [
    /^missing nftables chain sk_svc-web: dnat ip /,
  ],
  [`ip -n ${namespace} route del 10.0.2.13/32`]: [/^missing route 10\.0\.2\.13\/32 /],
  [`ip -n ${namespace} link del vx0`]: [/^missing link vx0 /],
  [`ip -n ${namespace} neigh flush nud permanent dev vx0`]: [/^missing neighbour 240\.0\.0\.2 dev vx0/],
  [`ip -n ${namespace} addr del 10.0.2.2/32 dev gw0`]: ['missing address 10.0.2.2/32 dev gw0'],
  [`ip -n ${namespace} route add 10.9.9.9/32 dev gw0`]: [/^foreign route 10\.9\.9\.9\/32 /],
  'nft flush ruleset': [
    'missing nftables table inet skep',
    'missing iptables rule FORWARD -i docker_gwbridge -m comment --comment skep -j ACCEPT',
    'missing ip6tables rule FORWARD -i docker_gwbridge -m comment --comment skep -j ACCEPT',
  ],
  'ip link del docker_gwbridge': [/^missing link uplink /],
  [`ip netns del ${namespace}`]: [`missing namespace ${namespace}`],
}

for (const [command, expected] of Object.entries(damage)) {
  test(`\`${command}\` is repaired`, { skip }, async () => {
    await lab.setTables([caller, endpoint(2, 13)])
    const [host] = lab.hosts
    assert.deepEqual(await host?.call('reconcile'), [])
    lab.run(1, command)
    const found = (await host?.call('diff')) ?? []
    const repaired = (await host?.call('reconcile')) ?? []
    for (const drifts of [found, repaired]) {
      for (const text of expected) {
        const isExpected = ({ what }: { what: string }) =>
          typeof text === 'string' ? what === text : text.test(what)
        assert.ok(drifts.some(isExpected), `${text} in ${JSON.stringify(drifts)}`)
      }
    }
    assert.deepEqual(await host?.call('diff'), [])
    for (const address of virtualIps) assert.match(await client.call('request', address, port), /^c13 /)
  })
}

test('no connection fails while containers join and drain', { skip }, async () => {
  await lab.setTables(all)
  // Keeps the load light, so that requests do not fail merely because the machine is busy.
  const endLoad = client.load('10.0.2.2', port, 'tcp', { everyMs: 20, timeoutMs: 10_000 })
  for (let round = 0; round < 30; round++) {
    const drained = round % 3
    await lab.setTables(all.map((one, index) => ({ ...one, serving: index !== drained })))
  }
  const { asked, failures } = await endLoad()
  assert.deepEqual(failures, [])
  assert.ok(asked > 10, `${asked} connections`)
})
