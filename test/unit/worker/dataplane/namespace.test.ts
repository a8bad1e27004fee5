import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { Namespace } from '../../../../src/worker/dataplane/apply/namespace.js'
import { ProgramError, type Programs } from '../../../../src/worker/dataplane/apply/programs.js'
import { freeVxlanId } from '../../../../src/worker/dataplane/apply/vxlan-owner.js'
import { nftChain } from '../../../../src/worker/dataplane/plan/nft.js'
import {
  emptyNamespace,
  type DesiredNamespace,
  type DesiredRoute,
} from '../../../../src/worker/dataplane/plan/desired.js'
import { hostMac } from '../../../../src/worker/dataplane/plan/uplink.js'
import { silentLog } from '../../../../src/env/log.js'
import { fakeRoot } from './fake-root.js'
import { ScriptedPrograms } from './scripted-programs.js'

/** A fake kernel with one device. It accepts every command, unless a test makes one fail once. */
class FakePrograms implements Programs {
  readonly calls: string[] = []
  failing = ''

  async run(program: string, args: readonly string[], input = ''): Promise<string> {
    const call = [program, ...args].join(' ')
    this.calls.push(input === '' ? call : `${call}\n${input}`)
    if (this.failing !== '' && input.includes(this.failing)) {
      this.failing = ''
      throw new ProgramError(call, 'exit code 1', 1, 'RTNETLINK answers: No such process')
    }
    return input.startsWith('addr show') ? listing([{ ifname: 'skg1', address: hostMac }]) : ''
  }

  take(): readonly string[] {
    return this.calls.splice(0)
  }
}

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
  const programs = new FakePrograms()
  const namespace = new Namespace(undefined, programs, silentLog)
  await namespace.apply(desired([route(2)], 11))
  programs.take()
  return { programs, namespace }
}

test('a change of one rule loads that rule and reads nothing else', async () => {
  const { programs, namespace } = await setUp()
  await namespace.apply(desired([route(2)], 12))
  assert.deepEqual(programs.take(), [
    'nft -f -\nflush chain inet skep sk_svc-web\ntable inet skep {\nchain sk_svc-web {\ndnat ip to 10.0.2.12\n}\n}\n',
  ])
  await namespace.apply(desired([route(2)], 12))
  assert.deepEqual(programs.take(), [])
})

test('a new route is added before the rules that use it, and an old one is deleted after them', async () => {
  const { programs, namespace } = await setUp()
  await namespace.apply(desired([route(3)], 12))
  const order = programs
    .take()
    .flatMap((call) =>
      [/route replace 242\.0\.0\.3/, /dnat/, /route del 242\.0\.0\.2/].findIndex((it) => it.test(call)),
    )
    .filter((index) => index !== -1)
  assert.deepEqual(order, [0, 1, 2])
})

test('after a failed command, the kernel is read and the change is retried', async () => {
  const { programs, namespace } = await setUp()
  programs.failing = 'route del'
  await namespace.apply(desired([route(3)], 11))
  const calls = programs.take()
  assert.ok(calls.some((call) => call.includes('addr show')))
  assert.equal(calls.filter((call) => call.includes('route replace 242.0.0.3/32')).length, 2)
})

test('an entry for a missing device is skipped', async () => {
  const { programs, namespace } = await setUp()
  programs.failing = 'skg2'
  await namespace.apply(desired([route(2), { ...route(4), device: 'skg2' }], 11))
  assert.ok(namespace.lacks('skg2'))
  programs.take()
  await namespace.apply(desired([route(2), { ...route(4), device: 'skg2' }], 12))
  assert.ok(programs.take().every((call) => !call.includes('skg2')))
})

test('conntrack entries are deleted only for addresses that rules pointed to', async () => {
  const { programs, namespace } = await setUp()
  const forgotten = () => programs.take().flatMap((call) => /^conntrack .* (\S+)$/.exec(call)?.[1] ?? [])
  await namespace.apply({
    ...desired([route(2), route(3), route(4)], 11),
    targets: ['242.0.0.3', '242.0.0.4'],
  })
  await namespace.apply(desired([route(2), route(3), route(4)], 11))
  assert.deepEqual(forgotten(), [])
  await namespace.apply(desired([route(4)], 11))
  assert.deepEqual(forgotten(), ['242.0.0.3'])
  // The next container reuses the address before the plan that follows the deletion is applied.
  namespace.dropDevice('skg1', ['242.0.0.4'])
  await namespace.apply(desired([{ ...route(4), device: 'skg2' }], 11))
  assert.deepEqual(forgotten(), ['242.0.0.4'])
})

test('the entries of a deleted device need no commands', async () => {
  const { programs, namespace } = await setUp()
  namespace.dropDevice('skg1', ['242.0.0.2'])
  await namespace.apply(desired([], 11))
  assert.deepEqual(programs.take(), [])
})

test('an unchanged group gets its entries when its device appears', async () => {
  const { programs, namespace } = await setUp()
  const plan = { ...desired([], 11), groups: [{ routes: [{ ...route(4), device: 'skg2' }] }] }
  await namespace.repair(plan)
  programs.take()
  namespace.expect('skg2')
  await namespace.apply(plan)
  assert.match(programs.take().join(), /route replace 242\.0\.0\.4/)
})

test('a peer that bridge refuses does not affect the others', async () => {
  const added = new Set<string>()
  const programs: Programs = {
    run(program, args, input = '') {
      if (program !== 'bridge' || !input.includes('replace'))
        return new FakePrograms().run(program, args, input)
      if (input.includes('10.77.0.3'))
        return Promise.reject(new ProgramError('bridge', '', 1, 'Invalid argument'))
      for (const [address] of input.matchAll(/10\.77\.0\.\d/g)) added.add(address)
      return Promise.resolve('')
    },
  }
  const namespace = new Namespace(undefined, programs, silentLog)
  await namespace.apply(desired([], 11))
  const forwarding = [2, 3, 4].map((last) => ({
    device: 'skg1',
    mac: `02:53:00:00:00:0${last}`,
    destination: `10.77.0.${last}`,
  }))
  await namespace.apply({ ...desired([], 11), forwarding })
  assert.deepEqual([...added], ['10.77.0.2', '10.77.0.4'])
  assert.deepEqual(namespace.refused, ['cannot add the way to another node: bridge: Invalid argument'])
  await namespace.repair(desired([], 11))
  assert.deepEqual(namespace.refused, [])
})

const failure = (stderr: string) => new ProgramError('program', '', 1, stderr)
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

/** Returns the output of the `ip` batch that reads a namespace. */
const listing = (links: object[], routes: object[] = [], rules: object[] = []) =>
  [links, routes, [], rules].map((list) => JSON.stringify(list)).join('\n')
const bridge = (ifname: string) => ({ ifname, mtu: 1500, linkinfo: { info_kind: 'bridge' } })
const hostRoute = (dst: string, dev: string) => ({ type: 'unicast', dst, dev })

/** Returns the namespace `sk-a`, which does not exist yet. Its programs create and mount the namespace's file. */
function named(t: TestContext, log = silentLog) {
  const [root, programs] = [fakeRoot(t), new ScriptedPrograms()]
  root.write('/run/netns/other')
  let created = 0
  const run: Programs['run'] = (program, args, input) => {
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
    return programs.run(program, args, input)
  }
  const namespace = new Namespace('sk-a', { run }, log)
  t.after(() => namespace.close())
  return { root, programs, namespace }
}

test('a new namespace is filled without reading it: devices, then entries, then rules', async (t) => {
  const { programs, namespace } = named(t)
  assert.deepEqual(namespace.applied, { entries: undefined, transactions: 0 })
  assert.deepEqual(await namespace.differences(overlay), ['missing namespace sk-a'])
  assert.deepEqual(await namespace.repair(overlay), [])
  assert.deepEqual(programs.take().join('\n').split('\n'), [
    'ip netns add sk-a',
    `${enter} sysctl -q -w net.ipv4.conf.all.rp_filter=0`,
    `ip link add vx0 netns sk-a ${vxlanWords}`,
    'bridge -n sk-a -force -batch -',
    `fdb replace ${mac} dev vx0 dst 10.77.0.2 self permanent`,
    'ip -n sk-a -6 -force -batch -',
    'rule add not fwmark 0x1/0x3 pref 500 goto 600 protocol 83',
    'ip -n sk-a -force -batch -',
    'link set vx0 up',
    'link set vx0 mtu 1450',
    'addr replace 10.0.2.1/32 dev vx0',
    `neigh replace 240.0.0.2 dev vx0 lladdr ${mac} nud permanent`,
    'ip -n sk-a -force -batch -',
    'rule add fwmark 0x1/0x3 pref 500 table 9 protocol 83',
    'rule add fwmark 0x1/0x3 pref 500 nop protocol 83',
    'ip -n sk-a -force -batch -',
    'addr replace fd00::1/128 dev vx0 nodad',
    'route replace ::/0 table 9 via fd00::2 dev vx0 onlink proto 83',
    `${enter} sysctl -q -w net.ipv4.conf.vx0.rp_filter=2`,
    ...`${enter} nft -f -\ntable inet skep {\n${overlay.nftables}}`.split('\n'),
    ...`${enter} nft -f -\ntable ip skep {\n${overlay.broadcast}}`.split('\n'),
  ])
  assert.equal(namespace.applied.transactions, 2)
  assert.equal(namespace.lacks('vx0'), false)
})

test('entries that leave the plan are deleted, and a deleted link takes its entries with it', async (t) => {
  const { programs, namespace } = named(t)
  await namespace.apply(overlay)
  programs.take()
  const bare = { ...emptyNamespace, nftables: overlay.nftables }
  await namespace.apply({ ...bare, links: overlay.links })
  assert.deepEqual(programs.take().join('\n').split('\n'), [
    'bridge -n sk-a -force -batch -',
    `fdb del ${mac} dev vx0 self`,
    'ip -n sk-a -6 -force -batch -',
    'rule del not fwmark 0x1/0x3 pref 500 goto 600 protocol 83',
    'ip -n sk-a -force -batch -',
    'route del ::/0 table 9 via fd00::2 dev vx0 onlink',
    'neigh del 240.0.0.2 dev vx0',
    'addr del 10.0.2.1/32 dev vx0',
    'addr del fd00::1/128 dev vx0',
    'ip -n sk-a -force -batch -',
    'rule del fwmark 0x1/0x3 pref 500 table 9 protocol 83',
    'rule del fwmark 0x1/0x3 pref 500 nop protocol 83',
  ])
  await namespace.apply({ ...overlay, rules: [] })
  programs.take()
  await namespace.apply(bare)
  assert.deepEqual(programs.take(), ['ip -n sk-a -force -batch -\nlink del vx0'])
})

test("a namespace's deleted or unmounted file is restored from the open one", async (t) => {
  const { root, programs, namespace } = named(t)
  await namespace.apply(emptyNamespace)
  assert.deepEqual([await namespace.repair(emptyNamespace), programs.take(/^mount/)], [[], []])
  root.remove(path)
  assert.deepEqual(await namespace.repair(emptyNamespace), ['missing namespace sk-a'])
  assert.match(
    programs.take().join('\n'),
    /^mount --no-canonicalize --bind \/proc\/\d+\/fd\/\d+ \S+sk-a\n.*-batch/,
  )
  root.write(path, 'an ordinary file')
  await namespace.apply(emptyNamespace)
  assert.deepEqual([programs.take(/^mount/).length, root.openFiles().length], [1, 1])
  await namespace.close()
  assert.deepEqual(root.openFiles(), [])
  root.remove(path)
  root.write(`${path}/folder`)
  await assert.rejects(namespace.apply(emptyNamespace), { code: 'EISDIR' })
})

test('a namespace gets its name back from another one that has taken it', async (t) => {
  const { root, programs, namespace } = named(t)
  await namespace.apply(emptyNamespace)
  programs.take()
  root.remove(path)
  root.write(path, 'namespace')
  assert.deepEqual(await namespace.repair(emptyNamespace), ['missing namespace sk-a'])
  assert.match(programs.take().join('\n'), /^ip netns del sk-a\nmount /)
  assert.deepEqual(await namespace.repair(emptyNamespace), [])
})

test('a namespace is removed after its links, and a missing one needs no command', async (t) => {
  const { root, programs, namespace } = named(t)
  const removal = async () => {
    programs.take()
    await namespace.remove()
    assert.deepEqual([root.openFiles(), namespace.applied.entries], [[], undefined])
    return programs.take(/^(?![^]*show)/)
  }
  await namespace.apply(emptyNamespace)
  programs.outputs['addr show'] = listing([bridge('gw0'), { ifname: 'lo' }])
  assert.deepEqual(await removal(), ['ip -n sk-a -force -batch -\nlink del gw0', 'ip netns del sk-a'])
  await namespace.apply(emptyNamespace)
  root.remove(path)
  assert.deepEqual(await removal(), [])
})

test("the host loses only Skep's devices, table and iptables rules", async () => {
  const programs = new ScriptedPrograms({
    'addr show': listing(
      ['eth0', 'docker_gwbridge', 'skwg', 'skwg12', 'myskwg'].map((ifname) => ({ ifname })),
    ),
    'iptables -w': '-A FORWARD -i skg+ -m comment --comment skep -j ACCEPT',
  })
  await new Namespace(undefined, programs, silentLog).remove()
  assert.deepEqual(programs.take(/^(?![^]*(show|-S))/), [
    'ip -force -batch -\nlink del skwg\nlink del skwg12',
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
  }
  const programs = new ScriptedPrograms({
    'addr show': listing([{ ifname: 'skg1', address: hostMac }], [hostRoute('242.0.0.9', 'skg1')]),
    'sh net.ipv4.ip_forward': 'net.ipv4.ip_forward = 0',
    unshare: nftChain('sk_any', []),
  })
  const namespace = new Namespace(undefined, programs, silentLog)
  assert.deepEqual(await namespace.repair(plan), [])
  // An earlier skepd may have sent connections to the address of the old route.
  assert.deepEqual(programs.take(/DROP|^conntrack/), [
    'iptables -w 10 -P FORWARD DROP',
    'conntrack -D -f ipv4 --reply-src 242.0.0.9',
  ])
  const expected = [
    'changed sysctl net.ipv4.ip_forward 1',
    'missing route 242.0.0.2/32 table main dev skg1',
    'foreign route 242.0.0.9/32 table main dev skg1',
    'missing nftables table inet skep',
    'missing nftables table ip skep',
    'missing iptables rule FORWARD -i skg+ -m comment --comment skep -j ACCEPT',
  ]
  const changes = /DROP|^conntrack|-restore|-force|^sysctl|^nft -f/
  assert.deepEqual(await namespace.differences({ ...plan, isIncomplete: true }), [])
  assert.deepEqual([await namespace.differences(plan), programs.take(changes)], [expected, []])
  assert.deepEqual(await namespace.repair(plan), expected)
  assert.deepEqual(
    programs.take(changes).map((call) => call.split(' ')[0]),
    ['iptables-restore', 'sysctl', 'ip', 'nft', 'ip', 'nft'],
  )
})

test('a plan that gains IPv6 closes its forwarding first', async () => {
  const plan = { ...desired([], 11), iptables: [] }
  const programs = new ScriptedPrograms({ 'sh net.ipv6': 'net.ipv6.conf.all.forwarding = 0' })
  const namespace = new Namespace(undefined, programs, silentLog)
  await namespace.apply(plan)
  await namespace.apply({
    ...plan,
    sysctls: { 'net.ipv6.conf.all.forwarding': '1' },
    iptables: [{ family: 6, chain: 'FORWARD', match: '-i a', target: 'ACCEPT' }],
  })
  assert.deepEqual(programs.take(/DROP|^sysctl/), [
    'ip6tables -w 10 -P FORWARD DROP',
    'sysctl -q -w net.ipv6.conf.all.forwarding=1',
  ])
})

test('a failure of iptables is reported, but does not block the other repairs', async () => {
  const plan = { ...desired([route(2)], 11), iptables: [] }
  const broken = failure("table `filter' is incompatible, use 'nft' tool")
  const programs = new ScriptedPrograms({
    'addr show': listing([{ ifname: 'skg1', address: hostMac }]),
    'iptables -w': broken,
  })
  const namespace = new Namespace(undefined, programs, silentLog)
  await assert.rejects(namespace.apply(plan), broken)
  await assert.rejects(namespace.apply(plan), broken)
  programs.outputs['iptables -w'] = ''
  await namespace.apply(plan)
  programs.take()
  programs.outputs['iptables -w'] = broken
  await assert.rejects(namespace.repair(plan), broken)
  assert.equal(programs.take(/route replace 242\.0\.0\.2/).length, 1)
})

test('a repair that finds nothing changes nothing, even if the plan has dropped a sysctl', async () => {
  const plan = { ...desired([], 11), udpDestinations: [{ family: 'ipv4', port: 53 } as const] }
  const programs = new ScriptedPrograms({ 'sh net.a': 'net.a = 1', 'list table': plan.nftables })
  const namespace = new Namespace(undefined, programs, silentLog)
  await namespace.apply({ ...plan, sysctls: { 'net.a': '1' } })
  programs.take()
  assert.deepEqual([await namespace.repair(plan), await namespace.differences(plan)], [[], []])
  assert.deepEqual(programs.take(/^(nft -f|iptables|conntrack)/), [])
  for (const doubt of [async () => namespace.doubtRules(), () => namespace.remove()]) {
    await doubt()
    await namespace.apply(plan)
    assert.deepEqual(programs.take(/^conntrack/), ['conntrack -L -f ipv4 -p udp'])
  }
})

test("an incomplete plan removes nothing, and keeps an earlier skepd's rules", async () => {
  const programs = new ScriptedPrograms({
    'addr show': listing([bridge('skwg0'), bridge('skwg1')], [hostRoute('242.0.0.9', 'skwg0')]),
  })
  const namespace = new Namespace(undefined, programs, silentLog)
  const links = ['skwg1', 'skg9'].flatMap((name) => overlay.links.map((link) => ({ ...link, name })))
  const plan = { ...desired([], 11), links, isIncomplete: true }
  programs.outputs['list table'] = nftChain('sk_old', [])
  await namespace.apply(plan)
  assert.deepEqual(programs.take(/ del |^nft -f/), ['ip -force -batch -\nlink del skwg1'])
  assert.equal(namespace.applied.entries, undefined)
  programs.outputs['list table'] = failure('No such file or directory')
  await namespace.apply(plan)
  assert.equal(programs.take(/^nft -f/).length, 1)
})

test('only the failure of a program makes skepd read the kernel again', async () => {
  const programs = new ScriptedPrograms()
  const namespace = new Namespace(undefined, programs, silentLog)
  await namespace.apply(desired([], 11))
  programs.take()
  programs.outputs['nft -f'] = new RangeError('a bug')
  await assert.rejects(namespace.apply(desired([], 12)), RangeError)
  assert.deepEqual(programs.take(/show/), [])
})

test('a refused peer is logged once and is not drift, but any other missing peer is', async (t) => {
  const warnings: object[] = []
  const { programs, namespace } = named(t, { ...silentLog, warn: (fields) => warnings.push(fields) })
  const forwarding = [2, 3, 4].map((at) => ({ device: 'a', mac: `0${at}`, destination: `10.77.0.${at}` }))
  const plan = { ...emptyNamespace, forwarding }
  await namespace.apply(emptyNamespace)
  Object.assign(programs.outputs, {
    'addr show': listing([{ ifname: 'a' }]),
    '10.77.0.2': failure('no\nexpected any of\n  the input  \n^^^'),
    '10.77.0.3': failure(`no\n${'x'.repeat(200)}`),
  })
  await namespace.apply(plan)
  assert.deepEqual(await namespace.repair(plan), ['missing fdb entry 04 dev a dst 10.77.0.4'])
  assert.deepEqual(warnings, [
    { what: 'cannot add the way to another node: program: no: the input' },
    { what: `cannot add the way to another node: program: no: ${'x'.repeat(120)}` },
  ])
  await namespace.remove()
  assert.deepEqual(namespace.refused, [])
  for (const error of [
    new ProgramError('bridge', 'killed', undefined, ''),
    Object.assign(new Error(), { exitCode: 1 }),
  ]) {
    programs.outputs['10.77.0.2'] = error
    await assert.rejects(namespace.repair(plan), error)
  }
})

const vxlanLine = (name: string, id: number) => `12: ${name}@if3: <UP> \\ vxlan id ${id} local 10.77.0.1\n`

test('a link whose VXLAN ID is taken is created again once the ID is free', async (t) => {
  const { root, programs, namespace } = named(t)
  const attempts = async (error: RegExp, plan = overlay) => {
    await assert.rejects(namespace.repair(plan), error)
    return programs.take(/^ip link (add|del)/).map((call) => call.split(' ', 4).join(' '))
  }
  programs.outputs['link add'] = failure('File exists')
  programs.outputs['sysctl -q'] = failure('an earlier error')
  // Skep's own error wins, because it has advice.
  assert.deepEqual(await attempts(/VXLAN id 7 is in use/), ['ip link add vx0'])
  programs.outputs['sysctl -q'] = ''
  root.write('/run/netns/sk-old')
  programs.outputs['sk-old ip -d'] = vxlanLine('vx0', 7)
  assert.deepEqual(await attempts(/File exists/), ['ip link add vx0', 'ip link add vx0'])
  assert.deepEqual(await attempts(/File exists/, { ...overlay, links: [{ kind: 'bridge', name: 'gw0' }] }), [
    'ip link add gw0',
  ])
  programs.outputs['link add'] = failure('not supported')
  assert.deepEqual(await attempts(/not supported/), ['ip link add vx0'])
})

test("a VXLAN ID is freed only if it belongs to Skep's leftovers, and otherwise its owner is named", async (t) => {
  const root = fakeRoot(t)
  const show = 'ip -d -o link show type vxlan'
  const programs = new ScriptedPrograms({
    [`netns/other ${show}`]: vxlanLine('vx0', 1),
    [`sk-old ${show}`]: vxlanLine('vx9', 11) + vxlanLine('vx0', 1),
    [`sk-used ${show}`]: vxlanLine('vx0', 2),
    [`netns/1-abc ${show}`]: vxlanLine('vxlan0', 3),
    [show]: vxlanLine('flannel', 4),
  })
  const free = (id: number) => freeVxlanId(programs, id, new Set(['sk-used']))
  await assert.rejects(free(4), /VXLAN id 4 is in use by device flannel of the host: remove it/)
  for (const name of ['netns/other', 'netns/sk-old', 'netns/sk-used', 'docker/netns/1-abc'])
    root.write(`/run/${name}`)
  await assert.rejects(free(2), /by the network of namespace sk-used:/)
  await assert.rejects(free(3), /by device vxlan0 of Docker's swarm mode, in \/run\/docker\/netns\/1-abc:/)
  await assert.rejects(free(5), /by a device in another network namespace:/)
  await free(1)
  assert.deepEqual(programs.take(/ del /), [
    'nsenter --net=/run/netns/sk-old ip link del vx0',
    'ip netns del sk-old',
  ])
  root.remove('/run/netns')
  root.write('/run/netns')
  await assert.rejects(free(1), { code: 'ENOTDIR' })
})

for (const [part, refused] of [
  ['IPv6', 'addr replace fd00::1'],
  ['IPv6', '-6 -force'],
  ['IPv6', 'net.ipv6.conf.all.forwarding=1'],
  ['broadcast', 'table ip skep {'],
] as const) {
  test(`if the kernel refuses "${refused}", the rest of the plan takes effect, and each repair retries`, async (t) => {
    const { programs, namespace } = named(t)
    const plan = { ...overlay, sysctls: { 'net.ipv6.conf.all.forwarding': '1' } }
    programs.outputs[refused] = failure('Invalid argument')
    await namespace.apply(plan)
    assert.deepEqual(namespace.refused, [`cannot set up ${part}: program: Invalid argument`])
    assert.equal(programs.take(/addr replace 10.0.2.1|fdb replace|table inet skep/).length, 3)
    if (part === 'IPv6') assert.doesNotMatch((await namespace.repair(plan)).join(), /fd00|ipv6/i)
    programs.outputs[refused] = ''
    await namespace.repair(plan)
    assert.deepEqual(namespace.refused, [])
  })
}

test('a refused IPv4 entry fails the plan', async (t) => {
  const { programs, namespace } = named(t)
  programs.outputs['addr replace 10.0.2.1'] = failure('Invalid argument')
  await assert.rejects(namespace.apply(overlay), /Invalid argument/)
})
