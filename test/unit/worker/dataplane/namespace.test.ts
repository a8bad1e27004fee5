import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { Namespace } from '../../../../src/worker/dataplane/apply/namespace.js'
import { CommandError } from '../../../../src/worker/dataplane/apply/command-runner.js'
import { freeVxlanId } from '../../../../src/worker/dataplane/apply/vxlan-owner.js'
import { nftChain } from '../../../../src/worker/dataplane/plan/nft.js'
import {
  emptyNamespace,
  type DesiredNamespace,
  type DesiredRoute,
} from '../../../../src/worker/dataplane/plan/desired.js'
import { hostMac } from '../../../../src/worker/dataplane/plan/uplink.js'
import { silentLog } from '../../../../src/env/log.js'
import { written } from '../../../lib/fakes/log-fields.js'
import { fakeRoot } from './fake-root.js'
import { aBridge, aConnection, aDevice, alreadyExists, ScriptedKernel } from './scripted-kernel.js'

/** Returns a host with the device `skg1`. */
const aHost = (outputs?: ScriptedKernel['outputs']) =>
  Object.assign(new ScriptedKernel(outputs), { links: [aDevice('skg1', hostMac)] })

const route = (last: number): DesiredRoute => ({
  destination: `242.0.0.${last}/32`,
  family: 4,
  device: 'skg1',
})

const desired = (routes: readonly DesiredRoute[], target: number): DesiredNamespace => ({
  name: undefined,
  links: [],
  sysctls: {},
  addresses: [],
  routes,
  neighbours: [],
  forwarding: [],
  rules: [],
  nftables: nftChain('sk_svc-web', [`dnat ip to 10.0.2.${target}`]),
})

const setUp = async () => {
  const kernel = aHost()
  const namespace = new Namespace(undefined, kernel, silentLog)
  await namespace.apply(desired([route(2)], 11))
  kernel.take()
  return { kernel, namespace }
}

test('a change of one rule loads that rule and reads nothing else', async () => {
  const { kernel, namespace } = await setUp()
  await namespace.apply(desired([route(2)], 12))
  assert.deepEqual(kernel.take(), [
    'nft -f -\nflush chain inet skep sk_svc-web\ntable inet skep {\nchain sk_svc-web {\ndnat ip to 10.0.2.12\n}\n}',
  ])
  await namespace.apply(desired([route(2)], 12))
  assert.deepEqual(kernel.take(), [])
})

test('a new route is added before the rules that use it, and an old one is deleted after them', async () => {
  const { kernel, namespace } = await setUp()
  await namespace.apply(desired([route(3)], 12))
  const order = kernel
    .take()
    .flatMap((call) =>
      [/set route 242\.0\.0\.3/, /dnat/, /delete route 242\.0\.0\.2/].findIndex((it) => it.test(call)),
    )
    .filter((index) => index !== -1)
  assert.deepEqual(order, [0, 1, 2])
})

test('after a failed operation, the kernel is read and the change is retried', async () => {
  const { kernel, namespace } = await setUp()
  kernel.outputs['delete route'] = new Error('no such process')
  await namespace.apply(desired([route(3)], 11))
  const calls = kernel.take()
  assert.ok(calls.some((call) => call === 'host: list'))
  assert.equal(calls.filter((call) => call.includes('set route 242.0.0.3/32')).length, 2)
})

test('an entry for a missing device is skipped', async () => {
  const { kernel, namespace } = await setUp()
  kernel.outputs['skg2'] = new Error('no such device')
  await namespace.apply(desired([route(2), { ...route(4), device: 'skg2' }], 11))
  assert.ok(namespace.lacks('skg2'))
  kernel.take()
  await namespace.apply(desired([route(2), { ...route(4), device: 'skg2' }], 12))
  assert.ok(kernel.take().every((call) => !call.includes('skg2')))
})

/** @param owners by the last byte of the address. */
const useOf = (owners: Record<number, string>) => ({
  subnets: ['242.0.0.0/24'],
  owners: new Map(Object.entries(owners).map(([last, owner]) => [`242.0.0.${last}`, owner])),
})

test('an address loses its conntrack entries with its owner, although nobody reports a removal', async () => {
  const { kernel, namespace } = await setUp()
  const addresses = ['242.0.0.2', '242.0.0.3', '242.0.0.4', '242.0.0.5', '172.17.0.2']
  kernel.tracked = addresses.map((address) => aConnection('udp', address))
  const forgotten = async (owners: Record<number, string>) => {
    await namespace.apply({ ...desired([], 11), addressUse: useOf(owners) })
    return kernel.take().flatMap((call) => /forget udp (.*):/.exec(call)?.[1] ?? [])
  }
  namespace.stale.handOut(['242.0.0.4'])
  assert.deepEqual(await forgotten({ 2: 'a', 3: 'b', 4: 'new' }), ['242.0.0.4', '242.0.0.5'])
  assert.deepEqual(await forgotten({ 2: 'a', 3: 'b', 4: 'new' }), [])
  assert.deepEqual(await forgotten({ 2: 'a', 3: 'next' }), ['242.0.0.3', '242.0.0.4'])
})

test('the entries of a deleted device need no commands', async () => {
  const { kernel, namespace } = await setUp()
  namespace.dropDevice('skg1')
  await namespace.apply(desired([], 11))
  assert.deepEqual(kernel.take(), [])
})

test('an unchanged group gets its entries when its device appears', async () => {
  const { kernel, namespace } = await setUp()
  const plan = { ...desired([], 11), groups: [{ routes: [{ ...route(4), device: 'skg2' }] }] }
  await namespace.repair(plan)
  kernel.take()
  namespace.expect('skg2')
  await namespace.apply(plan)
  assert.match(kernel.take().join(), /set route 242\.0\.0\.4/)
})

const failure = (stderr: string) => new CommandError('program', '', 1, stderr)
const path = '/run/netns/sk-a'
const enter = `nsenter --net=${path}`
const mac = '02:53:00:00:00:0a'
const vxlanWords = `address ${mac} type vxlan id 7 dstport 4789 local 10.77.0.1 nolearning`
const rule = { priority: 500, mark: 1, mask: 3 }
const overlay: DesiredNamespace = {
  name: 'sk-a',
  links: [{ kind: 'vxlan', name: 'vx0', vxlanId: 7, port: 4789, local: '10.77.0.1', mac, mtu: 1450 }],
  sysctls: { 'net.ipv4.conf.vx0.rp_filter': '2', 'net.ipv4.conf.all.rp_filter': '0' },
  addresses: ['10.0.2.1/32', 'FD00:0::1/128'].map((address) => ({ device: 'vx0', address })),
  routes: [{ destination: 'default', family: 6, device: 'vx0', via: 'FD00::2', table: 9 }],
  neighbours: [{ device: 'vx0', address: '240.0.0.2', mac: mac.toUpperCase() }],
  forwarding: [{ device: 'vx0', mac: mac.toUpperCase(), destination: '10.77.0.2' }],
  rules: [
    { ...rule, family: 4, action: { table: 9 } },
    { ...rule, family: 4, action: 'nop' },
    { ...rule, family: 6, action: { goto: 600 }, not: true },
  ],
  nftables: nftChain('sk_in', []),
  broadcast: nftChain('sk_copy', []),
}

/** The entries of `overlay` that can be deleted, by kind. */
const overlayEntries = [
  ['address 10.0.2.1/32 dev vx0', 'address fd00::1/128 dev vx0'],
  [`neighbour 240.0.0.2 dev vx0 lladdr ${mac}`],
  [`fdb entry ${mac} dev vx0 dst 10.77.0.2`],
  ['route ::/0 table 9 via fd00::2 dev vx0 onlink'],
  [
    'IPv4 rule fwmark 0x1/0x3 pref 500 table 9',
    'IPv4 rule fwmark 0x1/0x3 pref 500 nop',
    'IPv6 rule not fwmark 0x1/0x3 pref 500 goto 600',
  ],
]

const hostRoute = (address: string, device: string) =>
  ({
    kind: 'entry',
    origin: 'own',
    isDeleted: false,
    entry: { kind: 'route', destination: `${address}/32`, device },
  }) as const

/** Returns the namespace `sk-a`, which does not exist yet. Its programs create and mount the namespace's file. */
function named(t: TestContext, log = silentLog) {
  const [root, kernel] = [fakeRoot(t), new ScriptedKernel()]
  root.write('/run/netns/other')
  let created = 0
  const record = kernel.run.bind(kernel)
  kernel.run = (program, args, input) => {
    if (args.join(' ') === 'netns add sk-a') {
      root.write(path, 'namespace')
      root.link(path, `/run/netns/held-${++created}`)
    }
    if (program === 'mount') {
      // Like `mount`, this fails if the file is missing.
      root.remove(path)
      root.link(`/run/netns/held-${created}`, path)
      root.write(path, 'namespace')
    }
    return record(program, args, input)
  }
  const namespace = new Namespace('sk-a', kernel, log)
  t.after(() => namespace.close())
  return { root, kernel, namespace }
}

test('a new namespace is filled without reading it: devices, then entries, then rules', async (t) => {
  const { kernel, namespace } = named(t)
  assert.deepEqual(namespace.applied, { entries: undefined, transactions: 0 })
  assert.deepEqual(await namespace.differences(overlay), ['missing namespace sk-a'])
  assert.deepEqual(await namespace.repair(overlay), [])
  assert.deepEqual(kernel.take().join('\n').split('\n'), [
    'ip netns add sk-a',
    ...[
      'set sysctl net.ipv4.conf.all.rp_filter 0',
      `add link vx0 ${vxlanWords}`,
      'bring up vx0',
      'set MTU vx0 1450',
      'set sysctl net.ipv4.conf.vx0.rp_filter 2',
      ...overlayEntries.flat().map((entry) => `set ${entry}`),
    ].map((line) => `sk-a: ${line}`),
    ...`${enter} nft -f -\ntable inet skep {\n${overlay.nftables}}`.split('\n'),
    ...`${enter} nft -f -\ntable ip skep {\n${overlay.broadcast}}`.split('\n'),
  ])
  assert.equal(namespace.applied.transactions, 2)
  assert.equal(namespace.lacks('vx0'), false)
})

test('both tables change in one transaction, but refused broadcast rules do not block the others', async (t) => {
  const { kernel, namespace } = named(t)
  const change = async (rule: string) => {
    kernel.take()
    await namespace.apply({
      ...overlay,
      nftables: nftChain('sk_in', [rule]),
      broadcast: nftChain('sk_copy', [rule]),
    })
    return kernel.take(/^nsenter.* nft -f/)
  }
  await namespace.apply(overlay)
  assert.deepEqual(await change('accept'), [
    `${enter} nft -f -\nadd rule inet skep sk_in accept\nadd rule ip skep sk_copy accept`,
  ])
  assert.equal(namespace.applied.transactions, 3)
  kernel.outputs['chain sk_copy {\ndrop'] = failure('Invalid argument')
  assert.ok(
    (await change('drop')).some((call) => call.includes('sk_in {\ndrop') && !call.includes('sk_copy')),
  )
  assert.match(namespace.refused.join(), /^cannot set up broadcast/)
})

test('entries that leave the plan are deleted, and a deleted link takes its entries with it', async (t) => {
  const { kernel, namespace } = named(t)
  await namespace.apply(overlay)
  kernel.take()
  const bare = { ...emptyNamespace, nftables: overlay.nftables }
  await namespace.apply({ ...bare, links: overlay.links })
  assert.deepEqual(
    kernel.take(),
    overlayEntries
      .toReversed()
      .flat()
      .map((entry) => `sk-a: delete ${entry}`),
  )
  await namespace.apply({ ...overlay, rules: [] })
  kernel.take()
  await namespace.apply(bare)
  assert.deepEqual(kernel.take(), ['sk-a: delete link vx0'])
})

test("a namespace's deleted or unmounted file is restored from the open one", async (t) => {
  const { root, kernel, namespace } = named(t)
  await namespace.apply(emptyNamespace)
  assert.deepEqual([await namespace.repair(emptyNamespace), kernel.take(/^mount/)], [[], []])
  root.remove(path)
  assert.deepEqual(await namespace.repair(emptyNamespace), ['missing namespace sk-a'])
  assert.match(
    kernel.take().join('\n'),
    /^mount --no-canonicalize --bind \/proc\/\d+\/fd\/\d+ \S+sk-a\nsk-a: list/,
  )
  root.write(path, 'an ordinary file')
  await namespace.apply(emptyNamespace)
  assert.deepEqual([kernel.take(/^mount/).length, root.openFiles().length], [1, 1])
  await namespace.close()
  assert.deepEqual(root.openFiles(), [])
  root.remove(path)
  root.write(`${path}/directory`)
  await assert.rejects(namespace.apply(emptyNamespace), { code: 'EISDIR' })
})

test('a namespace gets its name back from another one that has taken it', async (t) => {
  const { root, kernel, namespace } = named(t)
  await namespace.apply(emptyNamespace)
  kernel.take()
  root.remove(path)
  root.write(path, 'namespace')
  assert.deepEqual(await namespace.repair(emptyNamespace), ['missing namespace sk-a'])
  assert.match(kernel.take().join('\n'), /^ip netns del sk-a\nmount /)
  assert.deepEqual(await namespace.repair(emptyNamespace), [])
})

test('a namespace is removed after its links, and a missing one needs no command', async (t) => {
  const { root, kernel, namespace } = named(t)
  const removal = async () => {
    kernel.take()
    await namespace.remove()
    assert.deepEqual([root.openFiles(), namespace.applied.entries], [[], undefined])
    return kernel.take(/^(?![^]*list)/)
  }
  await namespace.apply(emptyNamespace)
  kernel.links = [aBridge('gw0'), aDevice('lo')]
  assert.deepEqual(await removal(), ['sk-a: delete link gw0', 'ip netns del sk-a'])
  await namespace.apply(emptyNamespace)
  root.remove(path)
  assert.deepEqual(await removal(), [])
})

test("the host loses only Skep's devices, table and iptables rules", async () => {
  const kernel = new ScriptedKernel({
    'iptables -w': '-A FORWARD -i skg+ -m comment --comment skep -j ACCEPT',
  })
  kernel.links = ['eth0', 'docker_gwbridge', 'skwg', 'skwg12', 'myskwg'].map((name) => aDevice(name))
  await new Namespace(undefined, kernel, silentLog).remove()
  assert.deepEqual(kernel.take(/^(?![^]*(list|-S))/), [
    'host: delete link skwg',
    'host: delete link skwg12',
    'nft -f -\ntable inet skep\ndelete table inet skep',
    'iptables-restore --noflush -w 10\n*filter\n-D FORWARD -i skg+ -m comment --comment skep -j ACCEPT\nCOMMIT',
  ])
})

test('a repair reports and fixes what others have changed, and a comparison only reports it', async () => {
  const plan: DesiredNamespace = {
    ...desired([route(2)], 11),
    sysctls: { 'net.ipv4.ip_forward': '1' },
    iptables: [{ family: 4, chain: 'FORWARD', match: '-i skg+', target: 'ACCEPT' }],
    broadcast: nftChain('sk_copy', []),
    addressUse: useOf({}),
  }
  const kernel = aHost({ unshare: nftChain('sk_any', []) })
  kernel.entries = [hostRoute('242.0.0.9', 'skg1')]
  kernel.tracked = [aConnection('udp', '242.0.0.9')]
  kernel.sysctls['net.ipv4.ip_forward'] = '0'
  const namespace = new Namespace(undefined, kernel, silentLog)
  assert.deepEqual(await namespace.repair(plan), [])
  // An earlier skepd may have sent connections to the address of the old route.
  assert.deepEqual(kernel.take(/DROP|forget/), [
    'iptables -w 10 -P FORWARD DROP',
    'host: forget udp 242.0.0.9:80',
  ])
  const expected = [
    'changed sysctl net.ipv4.ip_forward 1',
    'missing route 242.0.0.2/32 table main dev skg1',
    'foreign route 242.0.0.9/32 table main dev skg1',
    'missing nftables table inet skep',
    'missing nftables table ip skep',
    'missing iptables rule FORWARD -i skg+ -m comment --comment skep -j ACCEPT',
  ]
  const changes = /DROP|-restore|^host: (?!list)|^nft -f/
  assert.deepEqual(await namespace.differences({ ...plan, isIncomplete: true }), [])
  assert.deepEqual([await namespace.differences(plan), kernel.take(changes)], [expected, []])
  assert.deepEqual(await namespace.repair(plan), expected)
  assert.deepEqual(
    kernel.take(changes).map((call) => call.split(' ')[0]),
    ['iptables-restore', 'host:', 'host:', 'host:', 'nft', 'host:', 'nft'],
  )
})

test('a plan that gains IPv6 closes its forwarding first', async () => {
  const plan = { ...desired([], 11), iptables: [] }
  const kernel = aHost()
  kernel.sysctls['net.ipv6.conf.all.forwarding'] = '0'
  const namespace = new Namespace(undefined, kernel, silentLog)
  await namespace.apply(plan)
  await namespace.apply({
    ...plan,
    sysctls: { 'net.ipv6.conf.all.forwarding': '1' },
    iptables: [{ family: 6, chain: 'FORWARD', match: '-i a', target: 'ACCEPT' }],
  })
  assert.deepEqual(kernel.take(/DROP|sysctl/), [
    'ip6tables -w 10 -P FORWARD DROP',
    'host: set sysctl net.ipv6.conf.all.forwarding 1',
  ])
})

test('a failure of iptables is reported, but does not block the other repairs', async () => {
  const plan = { ...desired([route(2)], 11), iptables: [] }
  const broken = failure("table `filter' is incompatible, use 'nft' tool")
  const kernel = aHost({ 'iptables -w': broken })
  const namespace = new Namespace(undefined, kernel, silentLog)
  await assert.rejects(namespace.apply(plan), broken)
  await assert.rejects(namespace.apply(plan), broken)
  kernel.outputs['iptables -w'] = ''
  await namespace.apply(plan)
  kernel.take()
  kernel.outputs['iptables -w'] = broken
  await assert.rejects(namespace.repair(plan), broken)
  assert.equal(kernel.take(/set route 242\.0\.0\.2/).length, 1)
})

test('a repair that finds nothing changes nothing, even if the plan has dropped a sysctl', async () => {
  const plan = { ...desired([], 11), udpDestinations: [{ family: 'ipv4', port: 53 } as const] }
  const kernel = aHost({ 'list table': plan.nftables })
  kernel.sysctls['net.a'] = '1'
  const namespace = new Namespace(undefined, kernel, silentLog)
  await namespace.apply({ ...plan, sysctls: { 'net.a': '1' } })
  kernel.take()
  assert.deepEqual([await namespace.repair(plan), await namespace.differences(plan)], [[], []])
  assert.deepEqual(kernel.take(/^(nft -f|iptables|host: connections)/), [])
  for (const invalidate of [async () => namespace.invalidateRules(), () => namespace.remove()]) {
    await invalidate()
    await namespace.apply(plan)
    assert.deepEqual(kernel.take(/connections/), ['host: connections'])
  }
})

test("an incomplete plan removes nothing, and keeps an earlier skepd's rules", async () => {
  const kernel = new ScriptedKernel()
  kernel.links = ['skwg0', 'skwg1'].map(aBridge)
  kernel.entries = [hostRoute('242.0.0.9', 'skwg0')]
  const namespace = new Namespace(undefined, kernel, silentLog)
  const links = ['skwg1', 'skg9'].flatMap((name) => overlay.links.map((link) => ({ ...link, name })))
  const plan = { ...desired([], 11), links, isIncomplete: true }
  kernel.outputs['list table'] = nftChain('sk_old', [])
  await namespace.apply(plan)
  assert.deepEqual(kernel.take(/ delete |^nft -f/), ['host: delete link skwg1'])
  assert.equal(namespace.applied.entries, undefined)
  kernel.outputs['list table'] = failure('No such file or directory')
  await namespace.apply(plan)
  assert.equal(kernel.take(/^nft -f/).length, 1)
})

test('only a refusal makes skepd read the kernel again', async () => {
  const kernel = new ScriptedKernel()
  const namespace = new Namespace(undefined, kernel, silentLog)
  await namespace.apply(desired([], 11))
  kernel.take()
  kernel.outputs['nft -f'] = new RangeError('a bug')
  await assert.rejects(namespace.apply(desired([], 12)), RangeError)
  assert.deepEqual(kernel.take(/list/), [])
})

test('a refused peer is logged once and is not drift, but any other missing peer is', async (t) => {
  const warnings: object[] = []
  const { kernel, namespace } = named(t, { ...silentLog, warn: (fields) => warnings.push(written(fields)) })
  const forwarding = [2, 3, 4].map((at) => ({ device: 'a', mac: `0${at}`, destination: `10.77.0.${at}` }))
  const plan = { ...emptyNamespace, forwarding }
  await namespace.apply(emptyNamespace)
  kernel.links = [aDevice('a')]
  Object.assign(kernel.outputs, { '10.77.0.2': new Error('no'), '10.77.0.3': new Error('never') })
  await namespace.apply(plan)
  assert.deepEqual(await namespace.repair(plan), ['missing fdb entry 04 dev a dst 10.77.0.4'])
  assert.deepEqual(warnings, [
    { what: 'no traffic goes to another node: cannot set fdb entry 02 dev a dst 10.77.0.2: no' },
    { what: 'no traffic goes to another node: cannot set fdb entry 03 dev a dst 10.77.0.3: never' },
  ])
  await namespace.remove()
  assert.deepEqual(namespace.refused, [])
})

/** Gives each of these namespaces VXLAN devices, with their IDs by name. */
function giveVxlans(kernel: ScriptedKernel, devices: Record<string, Record<string, number>>): void {
  const settings = { kind: 'vxlan', mac, port: 4789, local: '10.77.0.1' } as const
  kernel.listLinks = async (namespace = 'host') =>
    Object.entries(devices[namespace] ?? {}).map(([name, vxlanId]) =>
      aDevice(name, mac, { ...settings, name, vxlanId }),
    )
}

test('a link whose VXLAN ID is taken is created again once the ID is free', async (t) => {
  const { root, kernel, namespace } = named(t)
  const attempts = async (error: RegExp, plan = overlay) => {
    await assert.rejects(namespace.repair(plan), error)
    return kernel.take(/^sk-a: add link/).map((call) => call.split(' ')[3])
  }
  kernel.outputs['add link'] = alreadyExists
  kernel.outputs['sysctl'] = failure('an earlier error')
  // Skep's own error wins, because it has a remedy.
  assert.deepEqual(await attempts(/VXLAN id 7 is in use/), ['vx0'])
  kernel.outputs['sysctl'] = ''
  root.write('/run/netns/sk-old')
  giveVxlans(kernel, { 'sk-old': { vx0: 7 } })
  assert.deepEqual(await attempts(/already exists/), ['vx0', 'vx0'])
  assert.deepEqual(
    await attempts(/already exists/, { ...overlay, links: [{ kind: 'bridge', name: 'gw0' }] }),
    ['gw0'],
  )
  kernel.outputs['add link'] = failure('not supported')
  assert.deepEqual(await attempts(/not supported/), ['vx0'])
})

test("a VXLAN ID is freed only if it belongs to Skep's leftovers, and otherwise its owner is named", async (t) => {
  const root = fakeRoot(t)
  const kernel = new ScriptedKernel()
  giveVxlans(kernel, {
    other: { vx0: 1 },
    'sk-old': { vx9: 11, vx0: 1 },
    'sk-used': { vx0: 2 },
    '/run/docker/netns/1-abc': { vxlan0: 3 },
    host: { flannel: 4 },
  })
  const free = (id: number) => freeVxlanId(kernel, id, new Set(['sk-used']))
  await assert.rejects(free(4), /VXLAN id 4 is in use by device flannel of the host: remove it/)
  for (const name of ['netns/other', 'netns/sk-old', 'netns/sk-used', 'docker/netns/1-abc'])
    root.write(`/run/${name}`)
  await assert.rejects(free(2), /by the network of namespace sk-used:/)
  await assert.rejects(free(3), /by device vxlan0 of Docker's swarm mode, in \/run\/docker\/netns\/1-abc:/)
  await assert.rejects(free(5), /by a device in another network namespace:/)
  await free(1)
  assert.deepEqual(kernel.take(/ del/), ['sk-old: delete link vx0', 'ip netns del sk-old'])
  root.remove('/run/netns')
  root.write('/run/netns')
  await assert.rejects(free(1), { code: 'ENOTDIR' })
})

for (const [part, refused] of [
  ['IPv6', 'address fd00::1'],
  ['IPv6', 'IPv6 rule'],
  ['IPv6', 'route ::/0'],
  ['IPv6', 'net.ipv6.conf.all.forwarding'],
  ['broadcast', 'table ip skep {'],
] as const) {
  test(`if the kernel refuses "${refused}", the rest of the plan takes effect, and each repair retries`, async (t) => {
    const { kernel, namespace } = named(t)
    const plan = { ...overlay, sysctls: { 'net.ipv6.conf.all.forwarding': '1' } }
    kernel.outputs[refused] = failure('Invalid argument')
    await namespace.apply(plan)
    assert.match(namespace.refused.join('\n'), new RegExp(`^cannot set up ${part}: .*Invalid argument$`))
    assert.equal(kernel.take(/address 10.0.2.1|fdb entry|table inet skep/).length, 3)
    if (part === 'IPv6') assert.ok(!(await namespace.repair(plan)).join().includes(refused))
    kernel.outputs[refused] = ''
    await namespace.repair(plan)
    assert.deepEqual(namespace.refused, [])
  })
}

test('a refused IPv4 entry fails the plan', async (t) => {
  const { kernel, namespace } = named(t)
  kernel.outputs['address 10.0.2.1'] = failure('Invalid argument')
  await assert.rejects(namespace.apply(overlay), /Invalid argument/)
})
