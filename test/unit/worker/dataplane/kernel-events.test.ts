import assert from 'node:assert/strict'
import { test } from 'node:test'
import { desiredEntries } from '../../../../src/worker/dataplane/apply/entries.js'
import { describeEntry } from '../../../../src/worker/dataplane/netlink/entries.js'
import { addLink } from '../../../../src/worker/dataplane/netlink/requests.js'
import {
  decodeMessages,
  encodeAttribute,
  encodeMessage,
} from '../../../../src/worker/dataplane/netlink/messages.js'
import { emptyNamespace } from '../../../../src/worker/dataplane/plan/desired.js'
import { hostMac, uplinkMac } from '../../../../src/worker/dataplane/plan/uplink.js'
import { EntryChanges } from '../../../../src/worker/dataplane/watch/entry-changes.js'
import {
  changesFirewall,
  changesFilters,
  changesUnderlay,
  HostRouting,
} from '../../../../src/worker/dataplane/watch/host-changes.js'
import { decodeNftEvent, TransactionCounter } from '../../../../src/worker/dataplane/watch/nft-events.js'
import {
  decodeRouteEvent,
  type EntryEvent,
  type LinkEvent,
} from '../../../../src/worker/dataplane/netlink/route-events.js'
import { messageOf } from './fake-netlink.js'
import { aBridge, aDevice } from './scripted-kernel.js'

/** The kernel reports a change in the format of the request that made it. */
function eventOf(command: string, device = /dev (\S+)/.exec(command)?.[1] ?? '') {
  const [message = assert.fail()] = decodeMessages(encodeMessage(messageOf(command), 1))
  return decodeRouteEvent(message, (index) => (index === 5 ? device : ''))
}

function entryOf(command: string): EntryEvent {
  const event = eventOf(command)
  assert.ok(event?.kind === 'entry', command)
  return event
}

const link = (fields: Partial<LinkEvent> = {}): LinkEvent => ({ ...aDevice('skg1'), ...fields })

/** Describes an event in the words of `skep doctor --network`. */
function words(event: ReturnType<typeof decodeRouteEvent>): string | undefined {
  if (event?.kind === 'link') return event.entries.map(describeEntry).join(', ')
  if (event?.kind !== 'entry') return undefined
  return [event.isDeleted ? 'no' : [], event.origin ?? [], describeEntry(event.entry)].flat().join(' ')
}

const mac = '02:53:00:00:00:01'

test('an event has the entry of the request that caused it', () => {
  for (const [object, text, expected] of [
    ['addr', '10.0.0.1/24 dev a', 'address'],
    ['addr', 'fd00::1/128 dev a', 'address'],
    ['route', '10.0.0.0/24 table main dev a', 'own route'],
    ['route', 'fd00::2/128 table 7 via fd00::1 dev a onlink', 'own route'],
    ['neigh', `10.0.0.2 dev a lladdr ${mac}`, 'neighbour'],
    ['fdb', `${mac} dev a dst 10.0.0.2`, 'fdb entry'],
  ]) {
    assert.equal(words(eventOf(`${object} replace ${text} proto 83`)), `${expected} ${text}`)
    assert.equal(words(eventOf(`${object} del ${text} proto 83`)), `no ${expected} ${text}`)
  }
  const added = (one: Parameters<typeof addLink>[1]) =>
    words(decodeRouteEvent({ ...addLink(undefined, one, () => undefined), sequence: 0 }, () => ''))
  assert.equal(added({ kind: 'bridge', name: 'a' }), 'link a type bridge, MTU a 0')
  assert.equal(added({ kind: 'veth', name: 'a', mac }), '')
  assert.equal(
    added({ kind: 'veth', name: 'a', mac: uplinkMac, mtu: 9 }),
    `link a address ${uplinkMac} type veth, MTU a 9`,
  )
  for (const local of ['10.0.0.1', 'fd00::1'])
    assert.equal(
      added({ kind: 'vxlan', name: 'a', mac, vxlanId: 7, port: 4789, local }),
      `link a address ${mac} type vxlan id 7 dstport 4789 local ${local} nolearning, MTU a 0`,
    )
})

test("the kernel's own routes are told from those of other programs", () => {
  const origin = (words: string) => entryOf(`route replace 10.0.0.0/24 ${words}`).origin
  assert.deepEqual(['table main dev a proto 2', 'table main dev a proto 9', 'table 255 dev a'].map(origin), [
    'automatic',
    'automatic',
    'foreign',
  ])
  for (const words of ['10.0.0.1/32 table 255', 'fe80::/64 table main'])
    assert.equal(eventOf(`route replace ${words} dev a proto 2`), undefined)
})

test('a link event reports the carrier, and a deleted link is down', () => {
  const payload = Buffer.alloc(16)
  // The flags are IFF_UP and IFF_RUNNING.
  payload.writeUInt32LE(0x41, 8)
  const [added, deleted] = [16, 17].map((type) =>
    decodeRouteEvent({ type, flags: 0, sequence: 0, payload }, () => ''),
  )
  const running = link({ index: 0, name: '', mtu: 0 })
  assert.deepEqual([added, deleted], [running, { ...running, isDeleted: true, isUp: false }])
})

test('events that no plan can contain are ignored', () => {
  /** Decodes the message of a command after one of its bytes has changed. */
  const changed = (command: string, at: number, value: number) => {
    const message = messageOf(command)
    message.payload.writeUInt8(value, at)
    return decodeRouteEvent({ ...message, sequence: 0 }, () => 'a')
  }
  const [bridgeFamily, otherFamily, linkScope] = [7, 128, 253]
  assert.equal(
    decodeRouteEvent({ type: 16, flags: 0, sequence: 0, payload: Buffer.of(bridgeFamily) }, () => 'a'),
    undefined,
  )
  assert.equal(changed('addr replace 10.0.0.1/24 dev a', 0, otherFamily), undefined)
  assert.equal(changed('addr replace fe80::1/64 dev a', 3, linkScope), undefined)
  assert.equal(changed('route replace 10.0.0.0/24 table main dev a', 0, otherFamily), undefined)
  // The route is a cached one (RTM_F_CLONED).
  assert.equal(changed('route replace 10.0.0.0/24 table main dev a', 9, 2), undefined)
  // A neighbour that the kernel has learned (NUD_REACHABLE) is not Skep's.
  assert.match(words(changed(`neigh replace 10.0.0.2 dev a lladdr ${mac}`, 8, 2)) ?? '', /^no neighbour/)
})

test('an event may lack attributes: a route without a destination is the default route', () => {
  const decode = (type: number, ...parts: Buffer[]) =>
    words(decodeRouteEvent({ type, flags: 0, sequence: 0, payload: Buffer.concat(parts) }, () => 'a'))
  const header = Buffer.alloc(12).fill(2, 0, 1)
  assert.equal(decode(25, header, encodeAttribute(15, 254)), 'no foreign route 0.0.0.0/0 table main dev a')
  assert.equal(decode(32, header), 'foreign IPv4 rule fwmark 0x0/0x0 pref 0 nop')
  assert.equal(decode(28, header), undefined)
  // The kernel reports an IPv6 address without IFA_LOCAL.
  const address = [Buffer.of(10, 128, 0, 0, 0, 0, 0, 0), encodeAttribute(1, Buffer.alloc(16).fill(1, 15))]
  assert.deepEqual(decode(20, ...address), 'address ::1/128 dev a')
  const vxlan = decode(16, Buffer.alloc(16), encodeAttribute(18, [encodeAttribute(1, 'vxlan')]))
  assert.match(vxlan ?? '', /id 0 dstport 0 .* learning,/)
})

test('routing rules and device settings are decoded', () => {
  const decode = (type: number, header: number[], attributes: [number, number][]) => {
    const parts = [Buffer.from(header), ...attributes.map(([key, value]) => encodeAttribute(key, value))]
    return decodeRouteEvent({ type, flags: 0, sequence: 0, payload: Buffer.concat(parts) }, () => 'a')
  }
  const rule = (type: number, family: number, action: number, flags: number) =>
    decode(
      type,
      [family, 0, 0, 0, 0, 0, 0, action, flags, 0, 0, 0],
      [
        [4, 8],
        [6, 500],
        [10, 1],
        [15, 7],
        [16, 3],
        [21, 83],
      ],
    )
  assert.equal(words(rule(32, 2, 1, 0)), 'own IPv4 rule fwmark 0x1/0x3 pref 500 table 7')
  assert.equal(words(rule(33, 10, 2, 2)), 'no own IPv6 rule not fwmark 0x1/0x3 pref 500 goto 8')
  assert.equal(rule(32, 128, 1, 0), undefined)
  assert.deepEqual(
    [5, -1, -2].map((index) => decode(80, [2, 0, 0, 0], [[1, index]])),
    ['a', 'all', 'default'].map((device) => ({ kind: 'setting', device })),
  )
  assert.deepEqual(
    [decode(81, [2, 0, 0, 0], [[1, 5]]), decode(80, [2, 0, 0, 0], []), decode(4, [], [])],
    [undefined, undefined, undefined],
  )
})

test('events count as drift only if the kernel ends up different from what Skep applied', () => {
  const applied = desiredEntries({
    ...emptyNamespace,
    links: [{ kind: 'bridge', name: 'skhost' }],
    routes: [{ destination: '242.0.0.2/32', family: 4, device: 'skg1' }],
  })
  const drift = (isHost: boolean, ...events: readonly (string | LinkEvent)[]) => {
    const changes = new EntryChanges(isHost ? new Set(['skhost', 'skg1', 'skg2']) : undefined)
    assert.ok(changes.isEmpty)
    for (const event of events) {
      if (typeof event === 'string') changes.add(entryOf(event))
      else changes.addLink(event, event.entries.length > 0 ? aBridge('skhost') : link())
    }
    const difference = changes.firstDifference(applied)
    assert.ok(difference === undefined || !changes.isEmpty)
    return difference?.split(' ')[0]
  }
  const route = '242.0.0.2/32 table main dev skg1 proto 83'
  const foreign = 'route replace 10.9.0.0/16 table main dev eth0'
  const bridge = aBridge('skhost')
  const cases: readonly (readonly [expected: string | undefined, ...Parameters<typeof drift>])[] = [
    ['route', true, `route del ${route}`],
    [undefined, true, `route del ${route}`, `route replace ${route}`],
    ['route', true, 'route replace 242.0.0.2/32 table main dev skg1'],
    [undefined, true, foreign],
    ['route', false, foreign],
    [undefined, false, `${foreign} proto 2`],
    [undefined, true, 'addr replace 10.0.0.1/32 dev eth0'],
    ['address', false, 'addr replace 10.0.0.1/32 dev eth0'],
    [undefined, false, 'addr replace 10.0.0.1/32 dev lo'],
    // The kernel deletes a device's IPv4 routes without an event.
    ['route', true, 'addr del 10.0.0.1/32 dev skg1'],
    [undefined, true, 'addr del fd00::1/128 dev skg1'],
    [undefined, true, 'neigh del 10.0.0.1 dev skg1'],
    ['route', true, `route replace ${route}`, link({ isUp: false })],
    [undefined, true, link({ isUp: false }), `route replace ${route}`],
    [undefined, true, link(), bridge],
    ['MTU', true, { ...bridge, entries: [{ kind: 'MTU', device: 'skhost', mtu: 1400 }] }],
    ['link', true, { ...bridge, isDeleted: true }],
    ['link', true, { ...bridge, name: 'renamed' }],
    ['route', true, link({ name: 'renamed' })],
    [undefined, true, link({ name: 'skg1', mtu: 1400 })],
    [undefined, true, 'addr del 10.0.0.1/32 dev skg2'],
    [undefined, true, 'route replace 242.0.0.2/32 table main dev skg1 proto 2'],
    ['route', true, 'route replace 242.0.0.3/32 table main dev skg2 proto 83', link({ isUp: false })],
    ['neighbour', true, `neigh replace 10.0.0.1 dev skg1 lladdr ${mac} nud permanent`, link({ isUp: false })],
  ]
  for (const [expected, ...args] of cases) assert.equal(drift(...args), expected, JSON.stringify(args))
})

test("only changes of the host's own links, addresses and routes concern its routing", () => {
  const eth0 = link({ name: 'eth0' })
  const changed = [{}, { isRunning: false }, { name: 'eth1' }, { mtu: 9000 }, { isUp: false }]
  assert.deepEqual(
    changed.map((fields) => changesUnderlay({ ...eth0, ...fields }, eth0)),
    [false, false, true, true, true],
  )
  assert.ok(changesUnderlay(eth0, { ...eth0, isRunning: false }))
  assert.ok(!changesUnderlay(eth0, undefined))
  assert.ok(changesUnderlay(link({ name: 'myveth' }), eth0))
  for (const name of ['veth1', 'skc1', 'skwg1']) assert.ok(!changesUnderlay(link({ name }), eth0))
  const gateway = link({ mac: hostMac })
  assert.deepEqual([changesUnderlay(gateway, undefined), changesUnderlay(gateway, eth0)], [true, false])

  const routing = new HostRouting()
  const steps = [
    ['addr replace 10.0.0.1/24 dev eth0', true],
    ['addr replace 10.0.0.1/24 dev eth0', false],
    ['addr del 10.0.0.1/24 dev eth0', true],
    ['addr replace 10.0.0.1/24 dev eth0', true],
    ['neigh del 10.0.0.2 dev eth0', false],
    ['route del 10.0.0.0/24 table main dev eth0', true],
    ['route del 10.0.0.0/24 table main dev eth0 proto 83', false],
  ] as const
  for (const [command, expected] of steps)
    assert.equal(routing.isChangedBy(entryOf(command)), expected, command)
})

function nftEvent(type: number, family = 2, table = '', chain = '') {
  const parts = [
    Buffer.of(family, 0, 0, 0),
    encodeAttribute(1, table),
    encodeAttribute(type === 3 ? 3 : 2, chain),
  ]
  return decodeNftEvent({ type: 0xa00 | type, flags: 0, sequence: 0, payload: Buffer.concat(parts) })
}

test('an nftables event concerns the filter rules, another firewall, or neither', () => {
  const cases: readonly (readonly [filters: boolean, firewall: boolean, ...Parameters<typeof nftEvent>])[] = [
    [false, false, 15],
    [true, true, 2, 2, 'filter'],
    [true, false, 6, 10, 'filter', 'FORWARD'],
    [true, false, 3, 2, 'filter', 'DOCKER-ISOLATION-STAGE-2'],
    [true, false, 6, 2, 'filter', 'DOCKER-USER'],
    [true, false, 6, 2, 'filter', 'MY-INPUT'],
    [false, false, 6, 2, 'nat', 'INPUT'],
    [true, true, 6, 2, 'filter', 'myForward'],
    [true, true, 6, 1, 'filter', 'FORWARD'],
    [true, false, 9, 1, 'filter'],
    [false, false, 6, 2, 'filter', 'DOCKER'],
    [false, true, 6, 2, 'docker-bridges', 'filter-FORWARD'],
    [true, true, 6, 2, 'filter2', 'FORWARD'],
    [true, false, 6, 2, 'filter', 'INPUT_direct'],
    [true, false, 6, 2, 'filter', 'FORWARD_direct'],
    [true, false, 6, 2, 'filter', 'INPUT'],
    [false, false, 6, 1, 'skep_probe', 'sk_in'],
    [false, false, 6, 1, 'skep', 'sk_in'],
    [true, true, 6, 1, 'skeptic', 'sk_in'],
  ]
  for (const [filters, firewall, ...args] of cases) {
    const event = nftEvent(...args)
    assert.deepEqual([changesFilters(event), changesFirewall(event)], [filters, firewall], args.join(' '))
  }
})

test("a transaction counts once if it touches one of Skep's tables", () => {
  const counter = new TransactionCounter(['inet skep'])
  const [own, other, commit] = [nftEvent(6, 1, 'skep'), nftEvent(6, 2, 'skep'), nftEvent(15)]
  for (const event of [commit, own, own, other, commit, other, commit, own]) counter.add(event)
  assert.deepEqual([counter.count, counter.take(), counter.take()], [1, 1, 0])
})
