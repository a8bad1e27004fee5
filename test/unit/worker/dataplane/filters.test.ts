import assert from 'node:assert/strict'
import { test } from 'node:test'
import { planMesh, type MeshInput } from '../../../../src/worker/dataplane/plan/mesh.js'
import { allEntries } from '../../../../src/worker/dataplane/plan/desired.js'
import { collide } from '../../../../src/worker/dataplane/plan/published.js'
import { buildVxlanSenderRules } from '../../../../src/worker/dataplane/plan/vxlan-senders.js'
import { dualStackGateway, ipv4Gateway } from '../../../lib/network/gateway.js'
import { endpoint, networkTable, networkTables, service } from '../../../lib/fakes/network-tables.js'

const underlay = { address: '192.0.2.1', mtu: 1500 }
const nodes = new Map(
  [1, 2, 3].map((index) => [
    `node-${index}`,
    {
      id: `node-${index}`,
      index,
      addr: `192.0.2.${index}`,
      ...(index === 3 && { simulated: true as const }),
    },
  ]),
)

/** This node and another one each run a task that publishes a port for each protocol. */
function meshInput(protocols: readonly string[], ipv6 = true): MeshInput {
  const ports = protocols.map((Protocol) => ({ Protocol, TargetPort: 80, PublishedPort: 8080 }))
  const tasks = [1, 2].map((at) =>
    endpoint(`t${at}`, [`10.0.1.${at + 10}`], { serviceId: 'web', nodeId: `node-${at}` }),
  )
  const ingress = networkTable({ id: 'ingress', ingress: true }, tasks, [service('web', [], { ports })])
  const addresses = ['172.18.0.3', 'fd18::3']
  return {
    tables: { ...networkTables([ingress]), nodes },
    networks: new Map(),
    endpoints: [
      { id: 'e', networkId: 'gateway', sandbox: 's', taskId: 't1', device: 'skg1', mac: '', addresses },
    ],
    silent: new Set(),
    underlay,
    gateway: ipv6 ? dualStackGateway : ipv4Gateway,
    idleTimeouts: true,
  }
}

test("untrusted packets are dropped for Skep's range of VXLAN IDs, and for lower IDs that it uses", () => {
  const tables = networkTables(
    [4097, 2 ** 23, 2 ** 23 + 1].map((vxlanId) => networkTable({ id: `n${vxlanId}`, vxlanId })),
  )
  assert.match(buildVxlanSenderRules(tables, underlay).join(''), /@th,96,24 { 8388608-16777215, 4097 } drop/)
})

test('real peers are trusted at their address, and in the tunnel if a network is encrypted', () => {
  const rules = (encrypted: boolean, device?: string) => {
    const tables = networkTables([networkTable({ id: 'a' }), networkTable({ id: 'b', encrypted })])
    return buildVxlanSenderRules({ ...tables, nodes }, { ...underlay, ...(device && { device }) }).join('')
  }
  assert.match(rules(false), /elements = { 192.0.2.2 : 5b01:2 }/)
  assert.match(rules(true), /elements = { 192.0.2.2 : 5b01:2, 243.0.0.2 : 5b02:2 }/)
  assert.deepEqual(rules(false, 'eth0').match(/\S+(?= jump sk_tag)/g), ['"skwg*"', '"eth0"', 'exists'])
  assert.deepEqual(rules(false).match(/\S+(?= jump sk_tag)/g), ['"skwg*"', 'exists'])
})

test('a node that runs one of the published tasks routes replies back to the entry node', () => {
  const tables = (input: MeshInput) =>
    allEntries(planMesh(input)).routes.flatMap(({ table, via }) => (table ? via : []))
  assert.deepEqual(tables(meshInput(['tcp'])), ['240.0.0.2', 'fd73:6b65:7000::2'])
  assert.deepEqual(tables({ ...meshInput(['tcp']), endpoints: [] }), [])
})

test('two bindings of a port collide if their addresses overlap', () => {
  const at = (hostAddr?: string) => ({
    protocol: 'tcp' as const,
    hostPort: 80,
    ...(hostAddr && { hostAddr }),
  })
  const others = [
    at(),
    at('10.0.0.1'),
    at('0.0.0.0'),
    at('10.0.0.2'),
    at('::'),
    { ...at(), hostPort: 81 },
    { ...at(), protocol: 'udp' as const },
  ]
  const expected = [true, true, true, false, false, false, false]
  assert.deepEqual(
    others.map((other) => collide(at('10.0.0.1'), other)),
    expected,
  )
  assert.deepEqual(
    others.map((other) => collide(other, at('10.0.0.1'))),
    expected,
  )
})

test('the mesh device has the address of its node in each family that the host has', () => {
  const addresses = (ipv6: boolean) =>
    allEntries(planMesh(meshInput([], ipv6))).addresses.flatMap(({ device, address }) =>
      device === 'skmesh' ? address : [],
    )
  assert.deepEqual(
    [addresses(false), addresses(true)],
    [['240.0.0.1/32'], ['240.0.0.1/32', 'fd73:6b65:7000::1/128']],
  )
})

test('clients of published ports cannot have the addresses of the mesh', () => {
  const { nftables } = planMesh(meshInput([]))
  assert.ok(nftables.includes('iifname "uplink" ip saddr { 240.0.0.0/16, 241.0.0.0/8 } drop'))
  assert.ok(nftables.includes('iifname "uplink" ip6 saddr { fd73:6b65:7000::/48 } drop'))
})
