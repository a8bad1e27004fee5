import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  changesBetween,
  listDifferences,
  withoutDevices,
} from '../../../../src/worker/dataplane/apply/compare.js'
import { desiredEntries } from '../../../../src/worker/dataplane/apply/entries.js'
import { KnownEntries } from '../../../../src/worker/dataplane/apply/known-entries.js'
import { formatOperation } from '../../../../src/worker/dataplane/netlink/entries.js'
import { buildRoute } from '../../../../src/worker/dataplane/plan/mesh-nodes.js'
import {
  emptyNamespace,
  type DesiredEntries,
  type DesiredLink,
  type DesiredNamespace,
} from '../../../../src/worker/dataplane/plan/desired.js'

type Group = Partial<DesiredEntries>

const vxlan = (vxlanId: number): DesiredLink => ({
  kind: 'vxlan',
  name: 'skmesh',
  vxlanId,
  port: 4789,
  local: '10.77.0.1',
  mac: '02:53:00:00:00:01',
  mtu: 1450,
})

const plan = (groups: readonly Group[], link = vxlan(1)): DesiredNamespace => ({
  ...emptyNamespace,
  links: [link],
  groups,
})

const group = (address: string, device: string): Group => ({
  sysctls: { [`net.ipv4.conf.${device}.rp_filter`]: '2' },
  addresses: [{ device, address: '242.0.0.1/32' }],
  routes: [buildRoute(address, device)],
  neighbours: [{ device, address, mac: '02:42:00:00:00:01' }],
})

const remote = group('241.0.0.2', 'skmesh')
const first = group('242.0.0.2', 'skg1')
const successor = group('242.0.0.2', 'skg10')
const none = new Set<string>()

function knowing(desired: DesiredNamespace): KnownEntries {
  const known = new KnownEntries(desiredEntries(plan([])))
  known.advance(desired, none)
  return known
}

test('between any two plans, the changes equal those of a full comparison', () => {
  const plans = [[], [remote], [remote, first], [remote, successor], [{ ...remote }, first]].flatMap(
    (groups) => [plan(groups), plan(groups, vxlan(2))],
  )
  for (const before of plans) {
    for (const after of plans) {
      const known = knowing(before)
      const expected = changesBetween(desiredEntries(before), desiredEntries(after))
      assert.deepEqual(known.advance(after, none), expected)
      assert.deepEqual(known.entries, desiredEntries(after))
    }
  }
})

test('a container keeps its route when an earlier one with the same address is removed', () => {
  const known = knowing(plan([first]))
  known.advance(plan([first, successor]), none)
  assert.doesNotMatch(
    known
      .advance(plan([successor]), none)
      .remove.map(formatOperation)
      .join(),
    /route/,
  )
  assert.deepEqual(known.entries, desiredEntries(plan([successor])))
})

test('an unchanged group is not read', () => {
  let reads = 0
  const counting = {
    get routes() {
      reads++
      return []
    },
  }
  const known = knowing(plan([counting]))
  reads = 0
  known.advance(plan([counting, first]), none)
  assert.equal(reads, 0)
})

test('deleting a device removes only its own entries', () => {
  const other = group('242.0.0.3', 'skg10')
  const known = knowing(plan([first, other]))
  known.dropDevice('skg1')
  assert.deepEqual(known.entries, desiredEntries(plan([other])))
})

test('an entry whose value changes is replaced in place', () => {
  const entries = (mtu: number, last: number) =>
    desiredEntries({
      ...plan([], { ...vxlan(1), mtu }),
      sysctls: { 'net.ipv6.neigh.default.a': `${last}`, 'net.ipv6.neigh.skmesh.a': `${last}` },
      routes: [{ destination: 'default', family: 4, device: 'skmesh', via: `10.0.0.${last}` }],
      neighbours: [{ device: 'skmesh', address: '10.0.0.9', mac: `0${last}` }],
      forwarding: [{ device: 'skmesh', mac: '09', destination: `10.0.0.${last}` }],
    })
  const { prepare, add, ...rest } = changesBetween(entries(1450, 1), entries(1400, 2))
  assert.deepEqual(prepare.map(formatOperation), ['set sysctl net.ipv6.neigh.default.a 2'])
  assert.deepEqual(add.map(formatOperation), [
    'set MTU skmesh 1400',
    'set sysctl net.ipv6.neigh.skmesh.a 2',
    'set neighbour 10.0.0.9 dev skmesh lladdr 02',
    'set fdb entry 09 dev skmesh dst 10.0.0.2',
    'set route 0.0.0.0/0 table main via 10.0.0.2 dev skmesh onlink',
  ])
  assert.deepEqual(rest, { deletedLinks: [], newLinks: [], remove: [] })
})

test('a device is brought up before it gets an address or a route, and so is a new link', () => {
  const raised = (desired: DesiredNamespace) =>
    changesBetween(desiredEntries(plan([])), desiredEntries(desired)).add.flatMap((one) =>
      one.verb === 'bring up' ? one.device : [],
    )
  assert.deepEqual(raised(plan([{ routes: [buildRoute('242.0.0.2', 'skg1')] }])), ['skg1'])
  assert.deepEqual(raised(plan([{ addresses: [{ device: 'skg2', address: '::1/128' }] }])), ['skg2'])
  assert.deepEqual(raised(plan([], vxlan(2))), ['skmesh'])
})

test('without a device, the entries are those of a plan that never had it', () => {
  const rest = {
    ...plan([first], { kind: 'bridge', name: 'skhost' }),
    sysctls: { 'net.ipv4.ip_forward': '1' },
  }
  const all = { ...rest, links: [...rest.links, vxlan(1)], groups: [first, remote] }
  assert.deepEqual(withoutDevices(desiredEntries(all), new Set(['skmesh'])), desiredEntries(rest))
})

test('each kind of entry has a name in the differences', () => {
  const rules = ([4, 6] as const).map(
    (family) => ({ family, priority: 1, mark: 0, mask: 0, action: 'nop' }) as const,
  )
  const desired = desiredEntries({ ...plan([first], { kind: 'bridge', name: 'skhost' }), rules })
  assert.deepEqual(listDifferences(desiredEntries(emptyNamespace), desired), [
    'missing link skhost type bridge',
    'missing MTU skhost 1500',
    'missing sysctl net.ipv4.conf.skg1.rp_filter 2',
    'missing address 242.0.0.1/32 dev skg1',
    'missing neighbour 242.0.0.2 dev skg1 lladdr 02:42:00:00:00:01',
    'missing route 242.0.0.2/32 table main dev skg1',
    'missing IPv4 rule fwmark 0x0/0x0 pref 1 nop',
    'missing IPv6 rule fwmark 0x0/0x0 pref 1 nop',
  ])
})
