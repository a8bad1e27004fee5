import assert from 'node:assert/strict'
import { test } from 'node:test'
import { encryptionPhases, type EncryptionPhase } from '../../../../../src/model/networks/encryption.js'
import { changesBetween } from '../../../../../src/worker/dataplane/apply/compare.js'
import { desiredEntries } from '../../../../../src/worker/dataplane/apply/entries.js'
import { planOverlay } from '../../../../../src/worker/dataplane/plan/overlay.js'
import { buildVxlanSenderRules } from '../../../../../src/worker/dataplane/plan/vxlan-senders.js'
import { endpoint, networkTable, networkTables } from '../../../../lib/fakes/network-tables.js'

const nodes = new Map(
  [1, 2].map((index) => [`node-${index}`, { id: `node-${index}`, index, addr: `192.0.2.${index}` }]),
)
const table = networkTable({ id: 'a' }, [endpoint('t', ['10.0.1.3'], { nodeId: 'node-2' })])
const underlayIn = (encryption: EncryptionPhase) => ({ address: '192.0.2.1', mtu: 1500, encryption })

const planIn = (phase: EncryptionPhase) =>
  planOverlay({
    ...table,
    nodes,
    nodeId: 'node-1',
    port: 4789,
    local: [],
    silent: new Set(),
    ipv6: false,
    idleTimeouts: false,
    underlay: underlayIn(phase),
  })

test('each phase accepts what its neighbours send, and only "on" refuses clear text', () => {
  const rows = encryptionPhases.map((phase) => {
    const { links, forwarding, nftables } = planIn(phase)
    const accepted = ['5b01:2', '5b02:2'].filter((tag) => nftables.includes(tag))
    return `${phase} ${links[1]?.mtu} ${forwarding[0]?.destination} ${accepted.join()}`
  })
  assert.deepEqual(rows, [
    'off 1450 192.0.2.2 5b01:2',
    'preparing-on 1370 192.0.2.2 5b01:2,5b02:2',
    'switching-on 1370 243.0.0.2 5b01:2,5b02:2',
    'on 1370 243.0.0.2 5b02:2',
    'preparing-off 1370 243.0.0.2 5b01:2,5b02:2',
    'switching-off 1370 192.0.2.2 5b01:2,5b02:2',
  ])
})

test('the host of an encrypted swarm trusts no VXLAN from outside the tunnel, and sends none', () => {
  const rules = buildVxlanSenderRules({ ...networkTables([table]), nodes }, underlayIn('on')).join('')
  assert.deepEqual(rules.match(/\S+(?= jump sk_tag)/g), ['"skwg*"'])
  assert.match(rules, /oifname != "skwg\*" udp dport 4789 .* drop/)
})

test('a VXLAN device keeps its routes when it enters or leaves the tunnel', () => {
  for (const [from, to] of [
    ['preparing-on', 'switching-on'],
    ['preparing-off', 'switching-off'],
  ] as const) {
    const { deletedLinks, newLinks, add, remove } = changesBetween(
      desiredEntries(planIn(from)),
      desiredEntries(planIn(to)),
    )
    assert.deepEqual([deletedLinks, newLinks, remove], [[], [], []])
    assert.deepEqual(
      add.map(({ verb, entry }) => `${verb} ${entry?.kind}`),
      ['set source link', 'set fdb entry'],
    )
  }
})
