import assert from 'node:assert/strict'
import { test } from 'node:test'
import { changesBetween } from '../../../../src/worker/dataplane/apply/compare.js'
import { desiredEntries } from '../../../../src/worker/dataplane/apply/entries.js'
import { KnownEntries } from '../../../../src/worker/dataplane/apply/known-entries.js'
import { routeTo } from '../../../../src/worker/dataplane/plan/mesh-nodes.js'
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
  routes: [routeTo(address, device)],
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
  assert.doesNotMatch(known.advance(plan([successor]), none).remove.ip.join(), /route/)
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
