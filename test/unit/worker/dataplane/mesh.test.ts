import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { LocalEndpoint } from '../../../../src/worker/dataplane/local-endpoint.js'
import { planHost } from '../../../../src/worker/dataplane/plan/host.js'
import { planMesh, listPortsToReserve, type MeshInput } from '../../../../src/worker/dataplane/plan/mesh.js'
import { claimKey, type ReservedPorts } from '../../../../src/worker/dataplane/plan/published.js'
import { allEntries, type DesiredRule } from '../../../../src/worker/dataplane/plan/desired.js'
import { localAddresses } from '../../../../src/worker/dataplane/ports/local-addresses.js'
import type {
  DataPathEndpoint,
  DataPathNetwork,
  DataPathNode,
  DataPathService,
} from '../../../../src/model/networks/data-path.js'
import { dualStackGateway, ipv4Gateway } from '../../../lib/network/gateway.js'

const ingress: DataPathNetwork = {
  id: 'ingress',
  name: 'ingress',
  vxlanId: 0x800001,
  subnets: [{ subnet: '10.0.0.0/16', gateway: '10.0.0.1' }],
  ingress: true,
  internal: false,
  encrypted: false,
}

const web: DataPathService = {
  id: 'web',
  names: ['web'],
  virtualIps: [],
  ports: [{ Protocol: 'tcp', TargetPort: 80, PublishedPort: 8080, PublishMode: 'ingress' }],
  options: { balancing: 'roundrobin', ingress: 'preserve', publishAddr: [] },
}

const node = (index: number, more: Partial<DataPathNode> = {}): DataPathNode => ({
  id: `node${index}`,
  index,
  addr: `192.0.${Math.floor(index / 256)}.${index % 256}`,
  ...more,
})

/** Returns the endpoint of a task with the address 10.0.1.`last`. */
const task = (last: number, host: number, more: Partial<DataPathEndpoint> = {}): DataPathEndpoint => ({
  id: `task${last}`,
  nodeId: `node${host}`,
  serviceId: 'web',
  addresses: [`10.0.1.${last}`],
  names: [],
  serving: true,
  ...more,
})

const gatewayEndpoint = (taskId: string): LocalEndpoint => ({
  id: `${taskId}.gateway`,
  networkId: 'gateway',
  sandbox: taskId,
  taskId,
  device: `skg${taskId}`,
  mac: '02:42:f2:00:00:02',
  addresses: ['172.18.0.3'],
})

interface Cluster {
  readonly nodes: readonly DataPathNode[]
  readonly tasks: readonly DataPathEndpoint[]
  readonly gatewayEndpoints?: readonly LocalEndpoint[]
  readonly service?: DataPathService
  readonly silent?: readonly string[]
  readonly idleTimeouts?: boolean
}

/** Returns the input of `planMesh` for `node1`. */
function inputOf({
  nodes,
  tasks,
  gatewayEndpoints = [],
  service = web,
  silent = [],
  idleTimeouts = true,
}: Cluster): MeshInput {
  return {
    tables: {
      nodeId: 'node1',
      port: 4789,
      nodes: new Map(nodes.map((one) => [one.id, one])),
      networks: new Map([
        [
          ingress.id,
          {
            network: ingress,
            endpoints: new Map(tasks.map((one) => [one.id, one])),
            services: new Map([[service.id, service]]),
          },
        ],
      ]),
    },
    networks: new Map(),
    endpoints: gatewayEndpoints,
    silent: new Set(silent),
    underlay: { address: '192.0.0.1', mtu: 1500 },
    gateway: ipv4Gateway,
    idleTimeouts,
  }
}

const allHeld = (input: MeshInput): ReservedPorts =>
  new Map(listPortsToReserve(input).map((port) => [claimKey(port), ['0.0.0.0']]))

/** Returns the nftables rules of the host, followed by those of the gateway namespace. */
const rulesOf = (input: MeshInput, reserved: ReservedPorts) =>
  planHost({ ...input, ports: listPortsToReserve(input), reserved }).nftables + planMesh(input).nftables

/** Evaluates routing rules for a mark as the kernel would. Returns the chosen table and the number of rules compared. */
function follow(
  rules: readonly DesiredRule[],
  mark: number,
): { table: number | undefined; compared: number } {
  const sorted = rules.toSorted((a, b) => a.priority - b.priority)
  let compared = 0
  let from = 0
  for (const { priority, mark: value, mask, not, action } of sorted) {
    if (priority < from) continue
    compared++
    const masked = Number(BigInt(mark) & BigInt(mask))
    if ((masked === value) === (not === true) || action === 'nop') continue
    if ('table' in action) return { table: action.table, compared }
    from = action.goto
  }
  return { table: undefined, compared }
}

test('a reply finds its entry node among 10,000 in a few comparisons, and other packets need only one', () => {
  const nodes = Array.from({ length: 10_000 }, (_, index) => node(index + 1))
  const { rules, routes } = allEntries(
    planMesh(inputOf({ nodes, tasks: [task(5, 1)], gatewayEndpoints: [gatewayEndpoint('task5')] })),
  )
  const tables = new Map(routes.map(({ table, via }) => [table, via]))
  let most = 0
  for (const index of [2, 15, 16, 17, 255, 256, 257, 4095, 4096, 9_999, 10_000]) {
    const { table, compared } = follow(rules, 0x5b000000 + index)
    assert.equal(tables.get(table), `240.0.${Math.floor(index / 256)}.${index % 256}`)
    most = Math.max(most, compared)
  }
  assert.ok(most <= 4 * 16 + 2, String(most))
  // Only one rule comes before the rule for the table `main`, whose priority is 32766.
  assert.equal(rules.filter(({ priority }) => priority < 32_766).length, 1)
  assert.equal(follow(rules, 0).table, undefined)
})

test('a node without published containers has no reply routes, and only the peers that it needs', () => {
  const nodes = [1, 2, 3, 4].map((index) => node(index))
  const { rules, forwarding, routes } = allEntries(planMesh(inputOf({ nodes, tasks: [task(5, 3)] })))
  assert.deepEqual(rules, [])
  assert.deepEqual(forwarding, [{ device: 'skmesh', mac: '02:53:00:00:00:03', destination: '192.0.0.3' }])
  assert.deepEqual(
    routes.find(({ destination }) => destination === '241.0.1.5/32'),
    { destination: '241.0.1.5/32', family: 4, device: 'skmesh', via: '240.0.0.3' },
  )
})

test('a node answers all nodes while its published task waits for a restart or an image', () => {
  const input = inputOf({ nodes: [node(1), node(2)], tasks: [task(5, 1, { serving: false })] })
  assert.deepEqual(
    allEntries(planMesh(input)).forwarding.map(({ destination }) => destination),
    ['192.0.0.2'],
  )
})

test('one more container changes only its own groups of a plan', () => {
  const nodes = Array.from({ length: 1000 }, (_, index) => node(index + 1))
  const input = inputOf({
    nodes,
    tasks: [task(5, 1), task(6, 2)],
    gatewayEndpoints: [gatewayEndpoint('task5')],
  })
  const before = new Set(planMesh(input).groups)
  const { groups = [] } = planMesh({ ...input, endpoints: [...input.endpoints, gatewayEndpoint('task7')] })
  const devices = groups
    .filter((group) => !before.has(group))
    .map(({ routes = [] }) => routes.map(({ device }) => device))
  // The second new group holds this node's own mesh address and subnet.
  assert.deepEqual(devices, [['skgtask7'], ['skmesh']])
})

test('new connections go to serving containers on non-simulated nodes that respond', () => {
  const nodes = [node(1), node(2), node(3, { simulated: true }), node(4)]
  const tasks = [
    task(1, 1),
    task(2, 2),
    task(3, 3),
    task(4, 4),
    task(5, 2, { serving: false }),
    // This local task has no gateway endpoint yet.
    task(6, 1),
  ]
  const [port] = listPortsToReserve(
    inputOf({ nodes, tasks, gatewayEndpoints: [gatewayEndpoint('task1')], silent: ['node4'] }),
  )
  assert.deepEqual(port?.targets, ['172.18.0.3', '241.0.1.2'])
})

test('a port that another program uses is not published', () => {
  const input = inputOf({ nodes: [node(1), node(2)], tasks: [task(2, 2)] })
  assert.match(rulesOf(input, allHeld(input)), /tcp \. 8080 : goto/)
  assert.doesNotMatch(
    planHost({ ...input, ports: listPortsToReserve(input), reserved: new Map() }).nftables,
    /8080/,
  )
  const [port] = listPortsToReserve(input)
  assert.ok(port)
  const partly = rulesOf(input, new Map([[claimKey(port), ['192.0.0.1']]]))
  assert.match(partly, /ip daddr \{ 192\.0\.0\.1 \} meta l4proto tcp dnat ip to 172\.18\.0\.2:8080/)
})

test('each port of a service can have its own addresses', () => {
  const port = (PublishedPort: number, TargetPort: number, Protocol = 'tcp') => ({
    Protocol,
    TargetPort,
    PublishedPort,
  })
  const publishAddr = ['eth0', '53/udp=127.0.0.2', '53/udp=::1', ':80=127.0.0.1', '8080=10.0.0.0/8']
  const ports = [port(53, 53), port(53, 53, 'udp'), port(30_000, 80), port(8080, 80)]
  const service = { ...web, ports, options: { ...web.options, publishAddr } }
  const places = listPortsToReserve(inputOf({ nodes: [node(1), node(2)], tasks: [task(2, 2)], service })).map(
    ({ at }) => at,
  )
  assert.deepEqual(places, [['eth0'], ['127.0.0.2', '::1'], ['127.0.0.1'], ['10.0.0.0/8']])
  assert.deepEqual(localAddresses({ lo: [] }, ['127.0.0.2', '192.0.2.7']), ['127.0.0.2'])
})

test('a service cannot inject rules', () => {
  const service = {
    ...web,
    ports: [
      { Protocol: 'tcp accept', TargetPort: 80, PublishedPort: 8080 },
      { Protocol: 'tcp', TargetPort: 65_536, PublishedPort: 8081 },
      { Protocol: 'sctp', TargetPort: 80, PublishedPort: 70_000 },
    ],
    options: { ...web.options, publishAddr: ['eth0" accept', '10.0.0.0/8 } accept'] },
  }
  const input = inputOf({ nodes: [node(1), node(2)], tasks: [task(2, 2)], service })
  const [port, ...others] = listPortsToReserve(input)
  assert.ok(port)
  assert.deepEqual([port.protocol, port.port, others], ['tcp', 8080, []])
  // As in skepd, only real addresses of the host can be reserved.
  const reserved = new Map([[claimKey(port), localAddresses({ lo: [] }, port.at)]])
  assert.doesNotMatch(rulesOf(input, reserved), /8081|70000|65536|eth0|10\.0\.0\.0/)
})

test('a kernel without per-connection timeouts gets no timeout rules', () => {
  const service = { ...web, options: { ...web.options, idleMs: 5_000 } }
  const cluster = { nodes: [node(1), node(2)], tasks: [task(2, 2)], service }
  const input = inputOf(cluster)
  assert.match(rulesOf(input, allHeld(input)), /ct timeout sk_idle-5-tcp-ip /)
  const poor = inputOf({ ...cluster, idleTimeouts: false })
  assert.doesNotMatch(rulesOf(poor, allHeld(poor)), /ct timeout/)
})

test('containers reach the outside before managers have sent tables', () => {
  const input: MeshInput = {
    ...inputOf({ nodes: [], tasks: [], gatewayEndpoints: [gatewayEndpoint('task1')] }),
    tables: undefined,
  }
  const plan = planMesh(input)
  const { links, routes } = { ...plan, ...allEntries(plan) }
  assert.deepEqual(
    links.map(({ name }) => name),
    ['uplink'],
  )
  assert.deepEqual(
    routes.map(({ destination }) => destination),
    ['default', '172.18.0.3/32'],
  )
  assert.match(rulesOf(input, new Map()), /masquerade/)
})

test('a host without a gateway network gets only the rules between nodes', () => {
  const input = inputOf({ nodes: [node(1)], tasks: [] })
  const plan = planHost({ ...input, gateway: undefined, ports: [], reserved: new Map() })
  assert.deepEqual([plan.sysctls, plan.addresses, plan.routes], [{}, [], []])
  assert.match(plan.nftables, /chain sk_filter-/)
  assert.match(JSON.stringify(plan.iptables), /skwg/)
})

test("with IPv6, the host forwards it, and a container's link gets only the IPv6 router address", () => {
  const endpoint = gatewayEndpoint('task2')
  const cluster = inputOf({ nodes: [node(1)], tasks: [], gatewayEndpoints: [endpoint] })
  const input = { ...cluster, gateway: dualStackGateway }
  assert.equal(
    planHost({ ...input, ports: [], reserved: new Map() }).sysctls['net.ipv6.conf.all.forwarding'],
    '1',
  )
  const { addresses, neighbours } = allEntries(planMesh(input))
  const { device, mac } = endpoint
  assert.deepEqual(
    addresses.filter((one) => one.device !== 'uplink' && one.device !== 'skmesh'),
    [{ device, address: 'fd18::2/128' }],
  )
  assert.deepEqual(
    neighbours.filter((one) => one.device !== 'uplink'),
    [{ device, address: '172.18.0.3', mac }],
  )
})

test('a task gets an IPv6 route in the mesh only if its node has IPv6', () => {
  const input = inputOf({
    nodes: [node(1), node(2), node(3, { ipv6: true })],
    tasks: [task(2, 2), task(3, 3)],
  })
  const { addressUse } = planMesh({ ...input, gateway: dualStackGateway })
  const targets = [...(addressUse?.owners ?? [])].flatMap(([address, owner]) =>
    owner === 'uplink' ? [] : address,
  )
  assert.deepEqual(
    targets.map((address) => address.includes(':')),
    [false, false, true],
  )
})
