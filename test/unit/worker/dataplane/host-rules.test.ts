import assert from 'node:assert/strict'
import { test } from 'node:test'
import type {
  DataPathEndpoint,
  DataPathNode,
  DataPathService,
} from '../../../../src/model/networks/data-path.js'
import { nodeMac } from '../../../../src/worker/dataplane/addresses.js'
import type { LocalEndpoint } from '../../../../src/worker/dataplane/local-endpoint.js'
import { allEntries, type DesiredNamespace } from '../../../../src/worker/dataplane/plan/desired.js'
import { parseGateway } from '../../../../src/worker/dataplane/gateway.js'
import { planHost } from '../../../../src/worker/dataplane/plan/host.js'
import { idleTimeout } from '../../../../src/worker/dataplane/plan/idle-timeout.js'
import { planMesh, listPortsToReserve, type MeshInput } from '../../../../src/worker/dataplane/plan/mesh.js'
import {
  claimKey,
  isPort,
  listMeshAddresses,
  type ReservedAddresses,
} from '../../../../src/worker/dataplane/plan/published.js'
import { buildSampleRules } from '../../../../src/worker/dataplane/plan/sample-rules.js'
import { dualStackGateway, gatewaySettings, ipv4Gateway } from '../../../lib/network/gateway.js'
import { endpoint, networkTable, networkTables, service } from '../../../lib/fakes/network-tables.js'

const prefix6 = 'fd73:6b65:7000'
const node = (index: number, rest: Partial<DataPathNode> = {}): readonly [string, DataPathNode] =>
  [
    `node-${index}`,
    { id: `node-${index}`, index, addr: `192.0.2.${index}`, ipv6: true as const, ...rest },
  ] as const

/** The task `tN` runs on `node-N`. Its mesh address is 241.0.0.1N. */
const task = (at: number, rest: Partial<DataPathEndpoint> = {}) =>
  endpoint(`t${at}`, [`10.0.1.${at + 10}`], { serviceId: 'web', nodeId: `node-${at}`, ...rest })

const gateway: LocalEndpoint = {
  id: 'e',
  networkId: 'gateway',
  sandbox: 's',
  taskId: 't1',
  device: 'skg1',
  mac: 'mac',
  addresses: ['172.18.0.3', 'fd18::3'],
}

interface Swarm extends Partial<MeshInput> {
  readonly tasks?: readonly DataPathEndpoint[]
  readonly nodes?: readonly ReturnType<typeof node>[]
  readonly ports?: DataPathService['ports']
  readonly options?: Partial<DataPathService['options']>
  readonly encrypted?: boolean
}

/** Returns the input for `node-1`. By default, it and `node-2` each run a task that publishes 8080:80. */
function inputOf(swarm: Swarm = {}): MeshInput {
  const { tasks = [task(1), task(2)], nodes = [node(1), node(2)], encrypted = false } = swarm
  const web = service('web', [], { ports: swarm.ports ?? [{ TargetPort: 80, PublishedPort: 8080 }] })
  const ingress = networkTable({ id: 'ingress', ingress: true, encrypted }, tasks, [
    { ...web, options: { ...web.options, ...swarm.options } },
  ])
  return {
    tables: { ...networkTables([networkTable({ id: 'other' }), ingress]), nodes: new Map(nodes) },
    networks: new Map(),
    endpoints: [gateway],
    silent: new Set(),
    underlay: { address: '192.0.2.1', mtu: 1500 },
    gateway: dualStackGateway,
    idleTimeouts: true,
    ...swarm,
  }
}

/** Returns the lines of each nftables object, by its name. */
function objectsIn(nftables: string): ReadonlyMap<string, readonly string[]> {
  const object = /^(?:chain|map|set|ct timeout) (\S+) \{\n((?: {2}.*\n)*)\}\n/gm
  assert.equal(nftables.replaceAll(object, ''), '')
  return new Map(
    [...nftables.matchAll(object)].map(([, name = '', body = '']) => [name, body.match(/\S.*/g) ?? []]),
  )
}

const everywhere = ['0.0.0.0', '::']

/** Returns the plan of the gateway namespace. */
const planOf = (swarm: Swarm = {}) => viewOf(planMesh(inputOf(swarm)))

function hostOf(swarm: Swarm = {}, reserved: ReservedAddresses = everywhere) {
  const input = inputOf(swarm)
  const ports = listPortsToReserve(input)
  return viewOf(
    planHost({ ...input, ports, reserved: new Map(ports.map((port) => [claimKey(port), reserved])) }),
  )
}

function viewOf(plan: DesiredNamespace) {
  const objects = objectsIn(plan.nftables)
  return {
    ...plan,
    ...allEntries(plan),
    /** Returns the rules of a chain. */
    rules: (name: string) => objects.get(name)?.filter((line) => !line.startsWith('type ')),
    /** Returns the elements of a set or map. */
    elements: (name: string) => /\{ (.*) \}/.exec(objects.get(name)?.[1] ?? '')?.[1]?.split(', ') ?? [],
    objects,
  }
}

const udp = [{ Protocol: 'udp', TargetPort: 53, PublishedPort: 53 }]

/** Returns the addresses that containers hold in a plan. */
const heldIn = ({ addressUse }: Pick<ReturnType<typeof planMesh>, 'addressUse'>) =>
  [...(addressUse?.owners ?? [])].flatMap(([address, owner]) =>
    ['uplink', 'docker_gwbridge'].includes(owner) ? [] : address,
  )

test('every nftables object is well-formed, defined if it is used, and used if it is defined', () => {
  const rulesets = [
    planOf().nftables,
    hostOf().nftables,
    hostOf({ tables: undefined }).nftables,
    planOf({ tables: undefined }).nftables,
    ...buildSampleRules({ ipv6: true, idleTimeouts: true }),
  ]
  for (const nftables of rulesets) {
    const objects = objectsIn(nftables)
    const used = new Set([...objects.values()].join().match(/sk_[\w-]+/g))
    for (const name of used) assert.ok(objects.has(name), `${name} is missing`)
    for (const [name, lines] of objects) {
      const isHooked = /^type \w+ hook/.test(lines[0] ?? '')
      assert.ok(isHooked ? lines.length > 1 : used.has(name) || name === 'sk_entries', `${name} is useless`)
      for (const line of lines) {
        assert.match(line, /^[a-z@]/)
        assert.doesNotMatch(line, /undefined|NaN|\{ +\}/)
      }
    }
  }
})

test('the sample rules use each feature that a host has, and no other', () => {
  const [host = '', inGateway = '', overlay = ''] = buildSampleRules({ ipv6: true, idleTimeouts: true })
  const mesh = host + inGateway
  const meshFeatures = [
    'tcp dnat ip to numgen inc mod 2 map { 0 : 172.18.0.3, 1 : 241.0.0.12 } : 80',
    'udp dnat ip to 241.0.0.13:80',
    'jhash ip6 saddr mod 2',
    'ct timeout set',
    'ct mark set 0x5c000000',
    'iifname != { "docker_gwbridge", "eth0" } drop',
    'iifname "eth0" jump sk_tag',
    'tcp . 5 : goto sk_no-tcp-5',
    'masquerade',
    '243.0.0.2 : 5b02:2',
    '192.0.2.2 : 5b01:2',
  ]
  const overlayFeatures = [
    '10.0.0.11 . 10.0.0.11',
    'snat ip to 10.0.0.1',
    'snat ip6 to fd00::1',
    'ct timeout set',
  ]
  for (const feature of meshFeatures) assert.ok(mesh.includes(feature), feature)
  for (const feature of overlayFeatures) assert.ok(overlay.includes(feature), feature)
  assert.doesNotMatch(buildSampleRules({ ipv6: false, idleTimeouts: false }).join(), /ct timeout|fd00|fd18/)
})

test('the peers of the mesh are the real nodes that the VXLAN device can reach', () => {
  const nodes = [node(1), node(2), node(3, { simulated: true }), node(4, { addr: 'fd00::4' })]
  const tasks = [1, 2, 3, 9].map((at) => task(at))
  const reached = (swarm: Swarm) => {
    const { links, forwarding } = planOf({ nodes, tasks, ...swarm })
    return [
      ...links.flatMap((link) => (link.kind === 'vxlan' ? [link.local, link.mtu] : [])),
      ...forwarding.map(({ destination }) => destination),
    ]
  }
  assert.deepEqual(reached({}), ['192.0.2.1', 1450, '192.0.2.2'])
  assert.deepEqual(reached({ underlay: { address: 'fd00::1', mtu: 1500 } }), ['fd00::1', 1430, 'fd00::4'])
  assert.deepEqual(reached({ encrypted: true }), ['243.0.0.1', 1370, '243.0.0.2', '243.0.0.4'])
  assert.deepEqual(reached({ nodes: [node(2)] }), [])
  assert.deepEqual(heldIn(planOf({ nodes, tasks, endpoints: [], gateway: ipv4Gateway })), ['241.0.0.12'])
})

test('a connection from another entry node reaches the local container, and its replies return there', () => {
  const { elements, rules } = planOf()
  assert.deepEqual(elements('sk_here'), ['241.0.0.11 : 172.18.0.3'])
  assert.deepEqual(elements('sk_here6'), [`${prefix6}:1::0:b : fd18::3`])
  assert.deepEqual(elements('sk_entries'), ['02:53:00:00:00:02 : 0x5b000002'])
  assert.deepEqual(elements('sk_targets'), ['172.18.0.3 . tcp . 80'])
  assert.deepEqual(elements('sk_targets6'), [`fd18::3 . tcp . 80`])
  assert.ok(
    rules('sk_filter-forward')?.includes(
      'iifname "skmesh" ct status dnat ip daddr . meta l4proto . th dport @sk_targets accept',
    ),
  )
  assert.deepEqual(
    rules('sk_forw')?.map((rule) => rule.split(' set ')[1]),
    ['rt mtu', '1390'],
  )
  assert.deepEqual(planOf({ endpoints: [] }).elements('sk_entries'), [])
  const only4 = planOf({ endpoints: [{ ...gateway, addresses: ['172.18.0.3'] }] })
  assert.deepEqual([only4.elements('sk_here6'), only4.elements('sk_entries').length], [[], 1])
})

test('loopback addresses from outside are not translated, and forwarded VXLAN packets get a low TTL', () => {
  const { rules } = hostOf()
  assert.deepEqual(rules('sk_filter-loopback'), [
    'ip daddr 127.0.0.0/8 accept',
    'ip saddr 127.0.0.0/8 accept',
  ])
  assert.deepEqual(rules('sk_filter-vxlan-forward'), [
    'udp dport 4789 ip ttl > 32 ip ttl set 32',
    'udp dport 4789 ip6 hoplimit > 32 ip6 hoplimit set 32',
  ])
})

test('only a container whose networks are all internal or unknown is isolated', () => {
  const networks = new Map(
    [true, false].map((internal) => [`${internal}`, networkTable({ id: `${internal}`, internal }).network]),
  )
  const isolated = (ids: readonly string[]) => {
    const overlays = ids.map((networkId) => ({ ...gateway, id: networkId, networkId, device: 'sko1' }))
    return planOf({ networks, endpoints: [...overlays, gateway] })
      .elements('sk_internal')
      .join()
  }
  assert.deepEqual([[], ['true'], ['unknown'], ['false'], ['true', 'false']].map(isolated), [
    '',
    '"skg1"',
    '"skg1"',
    '',
    '',
  ])
})

test("a gateway endpoint takes its task from the container's other endpoints", () => {
  const { taskId: _, ...anonymous } = gateway
  const endpoints = [anonymous, { ...gateway, id: 'overlay', networkId: 'other' }]
  assert.deepEqual(planOf({ endpoints }).elements('sk_here'), ['241.0.0.11 : 172.18.0.3'])
  assert.deepEqual(planOf({ endpoints: [anonymous] }).elements('sk_targets'), [])
})

test("a published port's rules follow the service's options", () => {
  const rules = (options: Swarm['options'] = {}) =>
    planOf({ options, gateway: ipv4Gateway })
      .rules('sk_to-tcp-8080')
      ?.map((rule) => rule.replace('meta nfproto ipv4 meta l4proto tcp ', ''))
  const targets = 'map { 0 : 172.18.0.3, 1 : 241.0.0.12 } : 80'
  const first = 'dnat ip to 172.18.0.3:80'
  const dnat = [`dnat ip to numgen inc mod 2 ${targets}`, first]
  for (const [options, expected] of [
    [{}, dnat],
    [{ ingress: 'local' }, [first]],
    [{ ingress: 'snat' }, ['ct mark set 0x5c000000', ...dnat]],
    [{ balancing: 'sourcehash' }, [`dnat ip to jhash ip saddr mod 2 seed 0x5b ${targets}`, first]],
    [{ idleMs: 1500 }, ['ct timeout set "sk_idle-2-tcp-ip"', ...dnat]],
  ] as const) {
    assert.deepEqual(rules(options), expected, JSON.stringify(options))
  }
})

test("a node sends clients to its own HTTPS proxy, and to another node's only while its own does not serve", () => {
  const rules = (serving: boolean) => {
    const tasks = [task(1, { isProxy: true, serving }), task(2, { isProxy: true })]
    return planOf({ tasks, gateway: ipv4Gateway })
      .rules('sk_to-tcp-8080')
      ?.map((rule) => rule.split(' to ')[1])
  }
  assert.deepEqual([rules(true), rules(false)], [['172.18.0.3:80'], ['241.0.0.12:80']])
})

test('an idle timeout also applies to connections that enter at other nodes', () => {
  const { rules, objects } = planOf({ options: { idleMs: 5000 }, gateway: ipv4Gateway })
  assert.deepEqual(
    rules('sk_pre')?.filter((rule) => rule.includes('timeout')),
    ['tcp', 'udp'].map(
      (protocol) =>
        `iifname "skmesh" ip daddr 241.0.0.11 meta l4proto ${protocol} ct timeout set "sk_idle-5-${protocol}-ip"`,
    ),
  )
  assert.deepEqual(objects.get('sk_idle-5-udp-ip'), [
    'protocol udp',
    'l3proto ip',
    'policy = { unreplied : 5, replied : 5 }',
  ])
  assert.equal(idleTimeout(5000, 'sctp', 'ip'), undefined)
})

test('a port without containers refuses the clients of each reserved address', () => {
  const refusals = (swarm: Swarm, reserved: ReservedAddresses) => {
    const { rules } = hostOf(swarm, reserved)
    return rules('sk_no-tcp-8080') ?? rules('sk_no-udp-53')
  }
  assert.equal(refusals({}, everywhere), undefined)
  assert.equal(refusals({ gateway: ipv4Gateway }, everywhere), undefined, 'the proxy serves IPv6')
  assert.deepEqual(refusals({ tasks: [], ports: udp }, ['10.0.0.1', '::', 'fd00::1']), [
    'ip daddr { 10.0.0.1 } meta l4proto udp reject',
    'meta nfproto ipv6 meta l4proto udp reject',
  ])
  assert.deepEqual(refusals({ tasks: [], ports: udp }, ['::1']), [
    'ip6 daddr { ::1 } meta l4proto udp reject',
  ])
})

test('the plan lists the UDP destinations that it translates', () => {
  const destinations = (swarm: Swarm, reserved: ReservedAddresses) =>
    hostOf({ ports: udp, ...swarm }, reserved).udpDestinations
  assert.deepEqual(destinations({ gateway: ipv4Gateway }, everywhere), [{ family: 'ipv4', port: 53 }])
  assert.deepEqual(destinations({}, ['10.0.0.1', '::', 'fd00::1']), [
    { family: 'ipv4', address: '10.0.0.1', port: 53 },
    { family: 'ipv6', port: 53 },
  ])
  assert.deepEqual(planOf().udpDestinations, [])
  assert.deepEqual(destinations({}, []), [])
  assert.deepEqual(planOf({ ports: udp }).udpDestinations, [
    { family: 'ipv4', address: '172.18.0.2', port: 53 },
    { family: 'ipv6', address: 'fd18::2', port: 53 },
  ])
})

test('a host-mode port leads only to its own container, and containers can share its number', () => {
  const hostPort = { protocol: 'tcp', hostPort: 81, containerPort: 80 } as const
  const endpoints = [1, 2].map((at) => ({
    ...gateway,
    sandbox: `s${at}`,
    addresses: [`172.18.1.${at}`],
    hostPorts: [{ ...hostPort, ...(at === 1 && { hostAddr: '127.0.0.1' }) }],
  }))
  const swarm = {
    endpoints,
    ports: [
      { PublishMode: 'host', PublishedPort: 82, TargetPort: 0 },
      { PublishMode: 'host', PublishedPort: 81, TargetPort: 80 },
    ],
  }
  const common = {
    protocol: 'tcp',
    port: 81,
    targetPort: 80,
    balancing: 'roundrobin',
    hidesClient: false,
    isHostMode: true,
  }
  assert.deepEqual(listPortsToReserve(inputOf(swarm)), [
    { ...common, at: ['127.0.0.1'], to: { host: '172.18.1.1', port: 80 }, targets: ['172.18.1.1'] },
    { ...common, at: [], to: { host: '172.18.1.2', port: 80 }, targets: ['172.18.1.2'] },
  ])
  assert.deepEqual(listPortsToReserve(inputOf(swarm)).map(claimKey), ['tcp/81 127.0.0.1', 'tcp/81'])
  assert.deepEqual(
    hostOf(swarm)
      .rules('sk_to-tcp-81')
      ?.join('\n')
      .match(/172\S+:80/g),
    ['172.18.1.1:80', '172.18.1.2:80'],
  )
  assert.deepEqual(heldIn(hostOf(swarm)), ['172.18.1.1', '172.18.1.2'])
  for (const plan of [planOf(swarm), planOf({ ...swarm, tables: undefined })])
    assert.deepEqual(plan.elements('sk_targets'), ['172.18.1.1 . tcp . 80', '172.18.1.2 . tcp . 80'])
})

test('a task has a mesh address only if its IPv4 address is inside the first 2^24 of the subnet', () => {
  const subnets = ['fd00::/64', '10.0.0.0/7'].map((subnet) => ({ subnet, gateway: '' }))
  const { network } = networkTable({ id: 'ingress', subnets })
  const addressesOf = (...addresses: string[]) => listMeshAddresses(network, endpoint('t', addresses), true)
  assert.deepEqual(addressesOf('fd00::1', '10.2.0.3'), ['241.2.0.3', `${prefix6}:1::2:3`])
  for (const address of ['10.0.0.0', '11.0.0.0', '9.0.0.1', 'fd00::1'])
    assert.deepEqual(addressesOf(address), [])
  assert.deepEqual(listMeshAddresses({ ...network, subnets: [] }, task(1), true), [])
  assert.deepEqual([0, 1, 65_535, 65_536].map(isPort), [false, true, true, false])
})

test('started containers get connections while none is serving, in the same order on all nodes', () => {
  const started = { serving: false, phase: 'started' } as const
  const targets = (...tasks: DataPathEndpoint[]) =>
    listPortsToReserve(inputOf({ tasks, nodes: [1, 2, 3, 4].map((at) => node(at)), gateway: ipv4Gateway }))[0]
      ?.targets
  assert.deepEqual(targets(task(3, started), task(2, started), task(4, { serving: false })), [
    '241.0.0.12',
    '241.0.0.13',
  ])
  assert.deepEqual(targets(task(3, started), task(4), task(2)), ['241.0.0.12', '241.0.0.14'])
  assert.deepEqual(targets(task(1), task(2, started), task(9)), ['172.18.0.3'])
})

test('a network accepts untagged packets only if it is unencrypted, and a peer without an address has no tag', () => {
  assert.deepEqual(planOf().elements('sk_peers'), ['none', '5b01:2'])
  assert.deepEqual(planOf({ encrypted: true }).elements('sk_peers'), ['5b02:2'])
  const { elements } = hostOf({ nodes: [node(1), node(2, { addr: '' }), node(3, { addr: 'fd00::3' })] })
  assert.deepEqual([elements('sk_tags'), elements('sk_tags6')], [[], ['fd00::3 : 5b01:3']])
})

test('routing rules lead a marked reply through the tree to its entry node, and other packets past it', () => {
  const { rules } = allEntries(
    planMesh(inputOf({ nodes: [node(1), node(0x1234, { addr: '192.0.2.9' })], gateway: ipv4Gateway })),
  )
  const marked = { family: 4, mark: 0x5b000000, mask: 0xff000000 }
  assert.deepEqual(
    rules.toSorted((a, b) => a.priority - b.priority),
    [
      { ...marked, priority: 500, action: { goto: 40_000 } },
      { ...marked, priority: 39_999, not: true, action: { goto: 50_000 } },
      { family: 4, priority: 40_000, mark: 0x5b001000, mask: 0xfffff000, action: { goto: 40_100 + 0x1 } },
      {
        family: 4,
        priority: 40_100 + 0x1,
        mark: 0x5b001200,
        mask: 0xffffff00,
        action: { goto: 41_000 + 0x12 },
      },
      {
        family: 4,
        priority: 41_000 + 0x12,
        mark: 0x5b001230,
        mask: 0xfffffff0,
        action: { goto: 42_000 + 0x123 },
      },
      {
        family: 4,
        priority: 42_000 + 0x123,
        mark: 0x5b001234,
        mask: 0xffffffff,
        action: { table: 0x5b001234 },
      },
      { family: 4, priority: 50_000, mark: 0, mask: 0, action: 'nop' },
    ],
  )
  assert.equal(nodeMac(0x1234), '02:53:00:00:12:34')
})

test('the gateway namespace routes to the host, to local containers, to its peers and to their containers', () => {
  const plan = planOf()
  assert.deepEqual(
    plan.links.map((link) => (link.kind === 'veth' ? link.peer.name : link.name)),
    ['docker_gwbridge', 'skmesh'],
  )
  assert.deepEqual(plan.routes, [
    { destination: 'default', family: 4, device: 'uplink', via: '172.18.0.1' },
    { destination: 'default', family: 6, device: 'uplink', via: 'fd18::1' },
    { destination: '172.18.0.3/32', family: 4, device: 'skg1' },
    { destination: 'fd18::3/128', family: 6, device: 'skg1' },
    { destination: '240.0.0.0/16', family: 4, device: 'skmesh' },
    { destination: `${prefix6}::/112`, family: 6, device: 'skmesh' },
    { destination: '241.0.0.12/32', family: 4, device: 'skmesh', via: '240.0.0.2' },
    { destination: `${prefix6}:1::0:c/128`, family: 6, device: 'skmesh', via: `${prefix6}::2` },
    { destination: 'default', family: 4, device: 'skmesh', via: '240.0.0.2', table: 0x5b000002 },
    { destination: 'default', family: 6, device: 'skmesh', via: `${prefix6}::2`, table: 0x5b000002 },
  ])
  assert.deepEqual(plan.forwarding, [{ device: 'skmesh', mac: nodeMac(2), destination: '192.0.2.2' }])
  assert.deepEqual(heldIn(plan), [...gateway.addresses, '241.0.0.12', `${prefix6}:1::0:c`])
})

test('the host sends a port of the mesh to the same port of the gateway namespace, whatever its containers', () => {
  const rules = (swarm: Swarm) =>
    hostOf(swarm)
      .rules('sk_to-tcp-8080')
      ?.map((rule) => rule.replace(/meta nfproto \S+ meta l4proto tcp /, ''))
  const ipv4 = [
    'ip saddr 127.0.0.0/8 ip saddr set 172.18.0.1',
    'ct timeout set "sk_half-closed-ip"',
    'dnat ip to 172.18.0.2:8080',
  ]
  assert.deepEqual(rules({}), [...ipv4, 'ct timeout set "sk_half-closed-ip6"', 'dnat ip6 to [fd18::2]:8080'])
  assert.equal(hostOf({ tasks: [task(2)] }).nftables, hostOf().nftables)
  const only = 'meta iif != 0 iifname != { "docker_gwbridge", "wg0" } drop'
  assert.deepEqual(rules({ gateway: ipv4Gateway, options: { publishAddr: ['wg0'] } }), [only, ...ipv4, only])
  assert.deepEqual(rules({ gateway: ipv4Gateway, options: { publishAddr: ['wg0', '10.0.0.0/8'] } }), ipv4)
  assert.doesNotMatch(JSON.stringify(hostOf()), /24[0-2]\.0\.|fd73/)
})

test('nothing has IPv6 unless the gateway network has', () => {
  for (const { nftables: _, objects: __, ...plan } of [planOf, hostOf].map((of) =>
    of({ gateway: ipv4Gateway }),
  ))
    assert.doesNotMatch(JSON.stringify(plan), /fd\w\w:|ipv6|"family":6/)
})

test('the mesh carries IPv6 only between nodes that have it, and only with an MTU of 1280', () => {
  const targets = (swarm: Swarm) =>
    listPortsToReserve(inputOf(swarm))[0]?.targets.filter((target) => target.includes(':'))
  const { ipv6: _, ...withoutIpv6 } = node(2)[1]
  const narrow = { underlay: { address: '192.0.2.1', mtu: 1329 } }
  assert.deepEqual(targets({ underlay: { ...narrow.underlay, mtu: 1330 } }), ['fd18::3', `${prefix6}:1::0:c`])
  assert.deepEqual(targets({ nodes: [node(1), ['node-2', withoutIpv6]] }), ['fd18::3'])
  assert.deepEqual(targets(narrow), ['fd18::3'])
  const { addresses, routes, neighbours } = planOf(narrow)
  assert.doesNotMatch(JSON.stringify([addresses, routes, neighbours]), /fd73/)
})

test('iptables accepts the traffic of the gateway network where Docker’s own rules would', () => {
  const isolate =
    '-i docker_gwbridge -m conntrack ! --ctstate RELATED,ESTABLISHED,DNAT DOCKER-ISOLATION-STAGE-2'
  const forward = [
    `first FORWARD ${isolate}`,
    `first DOCKER-ISOLATION-STAGE-1 ${isolate}`,
    ...['-i', '-o'].map((side) => `after FORWARD ${side} docker_gwbridge ACCEPT`),
  ]
  assert.deepEqual(
    hostOf().iptables?.map(({ family, followsEngine, chain, match, target }) =>
      [family, followsEngine ? 'after' : 'first', chain, match, target].join(' '),
    ),
    [
      '4 first INPUT -i skwg+ ACCEPT',
      '4 first OUTPUT -o skwg+ ACCEPT',
      ...[4, 6].flatMap((family) => forward.map((rule) => `${family} ${rule}`)),
    ],
  )
})

test('the host drops a source in the gateway subnet only if no route leads back to its interface', () => {
  const filters = hostOf()
    .rules('sk_filter-addresses')
    ?.filter((rule) => / saddr .*docker_gwbridge/.test(rule))
  assert.deepEqual(
    filters?.map((rule) => rule.endsWith('} fib saddr . iif oif missing drop')),
    [true, true],
  )
})

test('the MTU of docker_gwbridge also applies in Podman’s spelling', () => {
  assert.equal(parseGateway(gatewaySettings(['10.9.0.0/24'], { mtu: '1400' })).mtu, 1400)
})

test('the options of docker_gwbridge apply as in Docker', () => {
  const bridge = 'com.docker.network.bridge.'
  const withOptions = (Options: Record<string, string>, subnets = ['10.9.0.0/24']) => ({
    gateway: parseGateway(gatewaySettings(subnets, Options)),
  })
  const leaving = (Options: Record<string, string>) =>
    hostOf(withOptions(Options))
      .rules('sk_post')
      ?.filter((rule) => rule.includes('oifname !='))
  assert.deepEqual(leaving({ [`${bridge}name`]: 'gw0' }), [
    'ip saddr 10.9.0.0/24 oifname != "gw0" masquerade',
  ])
  assert.match(leaving({ [`${bridge}name`]: 'a" accept' })?.join() ?? '', /"docker_gwbridge" masquerade/)
  assert.match(
    leaving({ 'com.docker.network.host_ipv4': '192.0.2.9' })?.join() ?? '',
    /snat ip to 192.0.2.9$/,
  )
  assert.deepEqual(leaving({ [`${bridge}enable_ip_masquerade`]: 'false' }), [])
  assert.deepEqual(leaving({ [`${bridge}gateway_mode_ipv4`]: 'routed' }), [])

  const connects = (Options: Record<string, string>) =>
    planOf(withOptions(Options)).nftables.includes('oifname "skg*"')
  assert.deepEqual([connects({}), connects({ [`${bridge}enable_icc`]: 'true' })], [false, true])
  const internal = parseGateway({ ...gatewaySettings(), Internal: true })
  assert.deepEqual(planOf({ gateway: internal }).elements('sk_internal'), ['"skg1"'])

  const narrow = withOptions({ 'com.docker.network.driver.mtu': '1200' }, [
    'fd09::/64',
    '10.9.0.0/24',
  ]).gateway
  assert.deepEqual([narrow.mtu, narrow.subnets.map(({ subnet }) => subnet)], [1200, ['10.9.0.0/24']])
  const range = { Subnet: '10.9.0.0/24', Gateway: '10.9.0.2', AuxiliaryAddresses: { printer: '10.9.0.1' } }
  assert.equal(parseGateway({ ...gatewaySettings(), Config: [range] }).subnets[0].router, '10.9.0.3')
})
