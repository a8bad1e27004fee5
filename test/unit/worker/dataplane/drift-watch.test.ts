import assert from 'node:assert/strict'
import { constants } from 'node:os'
import { test, type TestContext } from 'node:test'
import { silentLog } from '../../../../src/env/log.js'
import { desiredEntries } from '../../../../src/worker/dataplane/apply/entries.js'
import { Namespace, type Applied } from '../../../../src/worker/dataplane/apply/namespace.js'
import type { Drift } from '../../../../src/worker/dataplane/interface.js'
import { encodeAttribute } from '../../../../src/worker/dataplane/netlink/messages.js'
import { emptyNamespace, type DesiredNamespace } from '../../../../src/worker/dataplane/plan/desired.js'
import { DriftWatch } from '../../../../src/worker/dataplane/watch/drift-watch.js'
import { LegacyIptables } from '../../../../src/worker/dataplane/watch/legacy-iptables.js'
import { TableWatch } from '../../../../src/worker/dataplane/watch/table-watch.js'
import { settle, SimulatedEnv } from '../../../lib/fakes/simulated-env.js'
import { FakeNetlink, linkMessage, messageOf, type Received } from './fake-netlink.js'
import { fakeRoot } from './fake-root.js'
import { ScriptedKernel } from './scripted-kernel.js'

test('without notifications, each sweep compares the host, and the networks take turns', async () => {
  const env = new SimulatedEnv()
  const networks = Array.from({ length: 30 }, (_, at) => `network-${at}`)
  const compared: (readonly string[])[] = []
  let hostLooks = 0
  const repair = async (ids: readonly string[]) => {
    compared.push(ids)
    return []
  }
  const watch = new DriftWatch(
    env,
    { run: async () => '' },
    {
      parts: () => ({
        repair,
        apply: async () => [],
        between: async () => undefined,
        noteRepairs: () => [],
        failures: new Map(),
        refused: [],
      }),
      setUserRules: () => Promise.resolve(),
      partIds: () => [...networks, 'host'],
      refreshHost: async () => void hostLooks++,
      maintain: async () => undefined,
    },
  )
  watch.start()
  await env.advanceAsync(11_000)
  const [first, rest] = [networks.slice(0, 20), networks.slice(20)]
  assert.deepEqual(
    compared,
    [first, rest, first].map((ids) => [...ids, 'host']),
  )
  assert.equal(hostLooks, 3)
  watch.close()
  assert.equal(env.nextDueMs(), undefined)
})

const netns = '/run/netns/sk-web'
const route = '242.0.0.2/32 table main dev skg1 proto 83'
const sysctlFile = (name: string) => `/proc/sys/net/ipv4/conf/skg1/${name}`
const web: DesiredNamespace = {
  ...emptyNamespace,
  name: 'sk-web',
  routes: [{ destination: '242.0.0.2/32', family: 4, device: 'skg1' }],
  sysctls: { 'net.ipv4.conf.skg1.rp_filter': '2', 'net.ipv4.conf.skg1.proxy_arp': '2' },
}
const host: DesiredNamespace = {
  ...web,
  name: undefined,
  iptables: [{ family: 4, chain: 'FORWARD', match: '-i skg+', target: 'ACCEPT' }],
}

/** Returns the notifications of a transaction that adds a rule. Family 1 is `inet`, and 2 is `ip`. */
const transaction = (family: number, table: string, chain = 'in'): Received[] => [
  {
    type: 0xa06,
    flags: 0,
    payload: Buffer.concat([
      Buffer.of(family, 0, 0, 0),
      encodeAttribute(1, table),
      encodeAttribute(2, chain),
    ]),
  },
  { type: 0xa0f, flags: 0, payload: Buffer.alloc(4) },
]

/** Returns the notification that a sysctl of a device has changed. */
const setting = (index: number): Received => ({
  type: 80,
  flags: 0,
  payload: Buffer.concat([Buffer.alloc(4), encodeAttribute(1, index)]),
})

/** Watches the parts `host` and `web`, whose plans are applied. Both have the devices `skg1` (5) and `eth0` (6). */
async function watching(t: TestContext) {
  const [root, kernel] = [fakeRoot(t), new FakeNetlink(t)]
  root.write(netns)
  for (const name of ['rp_filter', 'proxy_arp']) root.write(sysctlFile(name), '2\n')
  kernel.respond = () => [linkMessage(5, 'skg1'), linkMessage(6, 'eth0')]
  const done: string[] = []
  const env = new SimulatedEnv(1, { log: { ...silentLog, warn: (_, message) => done.push(message) } })
  const runner = new ScriptedKernel({
    'iptables -w': '-A FORWARD -i skg+ -m comment --comment skep -j ACCEPT',
  })
  const state = {
    applied: { entries: desiredEntries(web), transactions: 3 } as Applied,
    ids: ['host', 'web'],
    failures: new Map<string, string>(),
    refused: [] as Drift[],
    maintain: () => Promise.resolve(),
    /** Resolves when the parts have no other work. */
    idle: Promise.resolve(),
  }
  const namespace = new Namespace(undefined, runner, silentLog)
  t.mock.getter(namespace, 'applied', () => state.applied)
  t.mock.method(namespace, 'invalidateRules', () => done.push('doubt rules'))
  const note = (verb: string, objects: readonly string[]) => {
    done.push(...objects.map((object) => `${verb} ${object}`))
    return []
  }
  const userRules: unknown[] = []
  const watch = new DriftWatch(env, runner, {
    parts: () => ({
      ...state,
      repair: async (ids) => note('repair', ids),
      apply: async (ids) => note('apply', ids),
      between: (_, work) => state.idle.then(() => work(namespace)),
      noteRepairs: (id, differences) => note(`${id}:`, differences),
    }),
    partIds: () => state.ids,
    setUserRules: async (rules) => void userRules.push(rules),
    refreshHost: async () => void done.push('read host'),
    maintain: () => state.maintain(),
  })
  t.after(() => watch.close())
  const observe = (id: string, desired: DesiredNamespace) => watch.observe(id, desired, state.applied)
  /** Returns what the watch does in this time. */
  const within = async (ms = 1000) => {
    await env.advanceAsync(ms)
    return done.splice(0)
  }
  observe('host', host)
  observe('web', web)
  assert.deepEqual(await within(), ['read host'])
  runner.take()
  return { root, kernel, env, runner, state, userRules, watch, observe, within }
}

test('a notification leads to the cheapest repair that covers it, and to none if nothing differs', async (t) => {
  const { kernel, within } = await watching(t)
  const reload = (id: string) => ['doubt rules', `apply ${id}`, `${id}: changed nftables rules`]
  const [deleted, restored] = [messageOf(`route del ${route}`), messageOf(`route replace ${route}`)]
  const cases: readonly (readonly [expected: string[], ...Parameters<FakeNetlink['notify']>])[] = [
    [['repair web'], 'route', netns, deleted],
    [['repair host'], 'route', undefined, deleted],
    [[], 'route', netns, deleted, restored, setting(5), { type: 4, flags: 0, payload: Buffer.alloc(0) }],
    [['repair web'], 'route', netns, linkMessage(5, 'skg1', 1400)],
    // A link that is already down has no routes to lose.
    [[], 'route', netns, linkMessage(5, 'skg1', 1300)],
    [[], 'route', netns, linkMessage(6, 'eth0', 1400)],
    [['repair web'], 'route', netns, messageOf('addr replace 10.0.0.1/24 dev eth0', 6)],
    [['read host'], 'route', undefined, messageOf('addr replace 10.0.0.1/24 dev eth0', 6)],
    [['read host'], 'route', undefined, linkMessage(6, 'eth0', 1400)],
    [[], 'route', undefined, linkMessage(6, 'eth0', 1400), messageOf('neigh del 10.0.0.1 dev a', 99)],
    [['read host'], 'route', undefined, linkMessage(7, 'eth1'), linkMessage(7, 'eth2')],
    [
      [],
      'route',
      undefined,
      linkMessage(8, 'veth1'),
      linkMessage(8, 'veth1', 'up', 17),
      linkMessage(8, 'eth3'),
    ],
    [reload('web'), 'netfilter', netns, ...transaction(1, 'skep')],
    [reload('host'), 'netfilter', undefined, ...transaction(2, 'skep')],
    [[], 'netfilter', netns, ...transaction(1, 'firewalld')],
    [['read host'], 'netfilter', undefined, ...transaction(1, 'firewalld')],
    [['repair web'], 'route', netns, 'overrun'],
    [['repair host', 'read host'], 'netfilter', undefined, 'overrun'],
    // After the overrun, the watch has listed the links again: index 7 is unknown, and index 6 is up.
    [[], 'route', undefined, linkMessage(7, 'eth4'), linkMessage(6, 'eth0')],
  ]
  for (const [at, [expected, ...notification]] of cases.entries()) {
    kernel.notify(...notification)
    assert.deepEqual(await within(10_000), expected, `case ${at}`)
  }
})

test("skepd's own transactions are not drift, and one that changed nothing cannot hide a foreign one", async (t) => {
  const { kernel, state, observe, within } = await watching(t)
  state.applied = { ...state.applied, transactions: 4 }
  kernel.notify('netfilter', netns, ...transaction(1, 'skep'))
  assert.deepEqual(await within(), [])
  state.applied = { ...state.applied, transactions: 5 }
  observe('web', web)
  assert.deepEqual(await within(), [])
  kernel.notify('netfilter', netns, ...transaction(1, 'skep'))
  assert.deepEqual(await within(), ['doubt rules', 'apply web', 'web: changed nftables rules'])
})

test('against a program that keeps changing the host, repairs and reads slow down to one for each sweep', async (t) => {
  const { kernel, within } = await watching(t)
  const fight = async (seconds: number) => {
    const done: string[] = []
    for (let second = 0; second < seconds; second++) {
      kernel.notify('route', undefined, 'overrun')
      done.push(...(await within()))
    }
    return done
  }
  assert.equal((await fight(4)).length, 8)
  await fight(20)
  assert.deepEqual((await fight(10)).sort(), ['read host', 'read host', 'repair host', 'repair host'])
})

test('a part that is removed while its check or repair waits is left alone', async (t) => {
  const { root, kernel, env, runner, state, watch, observe, within } = await watching(t)
  root.write(sysctlFile('rp_filter'), '0\n')
  runner.outputs['iptables -w'] = ''
  kernel.notify('route', undefined, setting(5))
  kernel.notify('netfilter', undefined, ...transaction(2, 'filter', 'FORWARD'))
  await settle()
  // Runs the checks, but not yet the repairs that they request.
  env.advance(50)
  await settle()
  let release: () => void = () => undefined
  state.idle = new Promise((resolve) => (release = resolve))
  observe('host', host)
  await within()
  runner.take()
  watch.forget('host')
  release()
  assert.deepEqual([await within(), runner.take()], [[], []])
})

test('a check includes the notifications that have not been read yet', async (t) => {
  const { kernel, env, observe, within } = await watching(t)
  observe('web', web)
  kernel.notify('route', netns, messageOf(`route del ${route}`))
  env.advance(50)
  assert.deepEqual(await within(0), ['repair web'])
})

test('while the applied state is unknown, every change leads to a comparison', async (t) => {
  const { kernel, state, observe, within } = await watching(t)
  state.applied = { ...state.applied, entries: undefined }
  observe('web', web)
  assert.deepEqual(await within(), [])
  for (const message of [messageOf(`route replace ${route}`), setting(5)]) {
    kernel.notify('route', netns, message)
    assert.deepEqual(await within(), ['repair web'])
  }
})

test('a changed sysctl is restored after its notification, or by the sweep if it has none', async (t) => {
  const { root, kernel, runner, watch, within } = await watching(t)
  watch.forget('host')
  const restored = (name: string) => `web: changed sysctl net.ipv4.conf.skg1.${name} 2`
  root.write(sysctlFile('proxy_arp'), '0\n')
  kernel.notify('route', netns, setting(6))
  assert.deepEqual(await within(), [])
  root.write(sysctlFile('proxy_arp'), '2\n')
  root.write(sysctlFile('rp_filter'), '0\n')
  watch.start()
  assert.deepEqual(await within(), ['repair host', 'read host'])
  kernel.notify('route', netns, setting(5))
  assert.deepEqual(await within(), [restored('rp_filter')])
  assert.deepEqual(runner.take(), ['host: set sysctl net.ipv4.conf.skg1.rp_filter 2'])

  root.write(sysctlFile('rp_filter'), '2\n')
  root.write(sysctlFile('proxy_arp'), '0\n')
  assert.deepEqual(await within(4000), ['repair host', restored('proxy_arp'), 'read host'])
  runner.outputs['sysctl'] = new Error('refused')
  kernel.notify('route', netns, setting(5))
  assert.deepEqual(await within(), ['repair web'])
})

test('a sysctl that cannot be read leads to a comparison', async (t) => {
  const { root, kernel, within } = await watching(t)
  root.remove(sysctlFile('rp_filter'))
  root.write(sysctlFile('rp_filter/directory'))
  kernel.notify('route', netns, setting(5))
  assert.deepEqual(await within(), ['repair web'])
})

test("a change of iptables is repaired only if Skep's rules differ", async (t) => {
  const { kernel, runner, userRules, observe, within } = await watching(t)
  const change = (chain = 'FORWARD') => {
    kernel.notify('netfilter', undefined, ...transaction(2, 'filter', chain))
    return within()
  }
  assert.deepEqual([await change(), runner.take().length], [[], 3])
  runner.outputs['iptables -w'] = ''
  assert.deepEqual(await change('DOCKER'), [])
  assert.deepEqual(await change(), [
    'host: missing iptables rule FORWARD -i skg+ -m comment --comment skep -j ACCEPT',
    'read host',
  ])
  runner.outputs['iptables -w'] = new Error('locked')
  assert.deepEqual(await change(), ['repair host'])
  assert.deepEqual([userRules[0], userRules.at(-1)], [[], undefined])
  observe('host', emptyNamespace)
  assert.deepEqual(await change(), [])
})

test('a sweep compares only the parts that have failed, have refused a peer, or lack tables', async (t) => {
  const { state, watch, observe, within } = await watching(t)
  watch.start()
  assert.deepEqual(await within(), [])
  state.failures = new Map([
    ['host', 'error'],
    ['removed', 'error'],
  ])
  assert.deepEqual(await within(5000), ['repair removed', 'repair host'])
  state.failures = new Map()
  state.refused = [{ networkId: 'web', what: 'a peer' }]
  assert.deepEqual(await within(5000), ['repair web'])
  state.refused = []
  observe('web', { ...web, isIncomplete: true })
  state.maintain = () => Promise.reject(new Error('failed'))
  for (let sweep = 0; sweep < 2; sweep++)
    assert.deepEqual(await within(5000), ['repair web', 'dataplane: cannot repair the network; retrying'])
})

test('every five minutes one part is compared in full, and every second time it is the host', async (t) => {
  const { state, watch, observe, within } = await watching(t)
  state.ids.push('db')
  observe('db', web)
  watch.start()
  assert.deepEqual(await within(299_000), [])
  const ofHost = ['repair host', 'read host']
  for (const expected of [['repair web'], ofHost, ['repair db'], ofHost, ['repair web']])
    assert.deepEqual(await within(300_000), expected)
  state.ids = []
  watch.forget('host')
  assert.deepEqual(await within(300_000), [])
})

test('a namespace whose file is deleted or replaced is repaired, and then watched again', async (t) => {
  const { root, kernel, watch, observe, within } = await watching(t)
  root.move(netns, '/run/netns/old')
  watch.start()
  assert.deepEqual(await within(), ['repair web'])
  observe('web', web)
  assert.equal(kernel.openSockets, 2)
  root.write(netns)
  observe('web', web)
  observe('web', web)
  assert.deepEqual([await within(5000), kernel.openSockets], [[], 4])
})

test('a namespace without notifications is polled, with one warning', async (t) => {
  const { kernel, watch, observe, within } = await watching(t)
  const warning = "dataplane: cannot get the kernel's notifications; polling instead"
  kernel.forbidden = /^270 1 7$/
  for (let round = 0; round < 2; round++) {
    watch.forget('web')
    observe('web', web)
    observe('web', web)
    assert.deepEqual([await within(), kernel.openSockets], [[warning], 2])
  }
  watch.start()
  assert.deepEqual(await within(), ['repair web'])
})

test('a closed watch leaves no timer, socket or file', async (t) => {
  const { root, kernel, env, state, watch, observe, within } = await watching(t)
  let finishSweep: () => void = () => undefined
  state.maintain = () => new Promise((resolve) => (finishSweep = resolve))
  watch.start()
  await within()
  kernel.notify('route', netns, messageOf(`route del ${route}`))
  await settle()
  env.advance(50)
  kernel.notify('netfilter', undefined, ...transaction(2, 'filter', 'FORWARD'))
  await settle()
  observe('web', web)
  watch.invalidateHost()
  watch.close()
  observe('web', web)
  finishSweep()
  await settle()
  assert.deepEqual([env.nextDueMs(), kernel.openSockets, root.openFiles()], [undefined, 0, []])
})

const legacyNames = '/proc/thread-self/net/ip_tables_names'

/** Gives the kernel a legacy `filter` table with two IPv4 rules of 112 bytes, and returns their memory. */
function legacyRules(kernel: FakeNetlink, size = 224): Buffer {
  const rules = Buffer.alloc(size)
  rules.writeUInt16LE(112, 90)
  rules.writeUInt16LE(112, 112 + 90)
  kernel.getsockopt = (level, option, value) => {
    assert.deepEqual([level, value.toString('latin1', 0, 7)], [0, 'filter\0'])
    if (option === 64) value.writeUInt32LE(size, 80)
    else assert.deepEqual([value.readUInt32LE(32), rules.copy(value, 40)], [size, size])
    return 0
  }
  return rules
}

test('a change of a legacy iptables rule is noticed, but not one of its counters', (t) => {
  const [root, kernel] = [fakeRoot(t), new FakeNetlink(t)]
  const legacy = new LegacyIptables()
  assert.equal(legacy.isUsed, false)
  const isUsed = (names: string) => {
    root.write(legacyNames, names)
    legacy.findTables()
    return legacy.isUsed
  }
  assert.deepEqual(['nat\nmyfilter\nfilters\n', 'nat\nfilter\n'].map(isUsed), [false, true])
  let rules = legacyRules(kernel)
  const changes = (at: number) => {
    rules.writeUInt8(1, at)
    return legacy.hasChanged()
  }
  assert.deepEqual([0, 0, 95, 96, 111, 112, 208].map(changes), [true, false, true, false, false, true, false])
  legacy.invalidate()
  assert.ok(legacy.hasChanged())
  // Only the layout of a very large table counts.
  rules = legacyRules(kernel, 131_073)
  assert.deepEqual([0, 1].map(changes), [true, false])
  // The same holds for a table whose size changes while it is read.
  rules = legacyRules(kernel)
  const read = kernel.getsockopt
  kernel.getsockopt = (level, option, value) =>
    read(level, option, value) || (option === 65 ? -constants.errno.EAGAIN : 0)
  assert.deepEqual([0, 1].map(changes), [true, false])
  assert.equal(kernel.openSockets, 0)
})

test('legacy iptables is polled once the host uses it, and the same damage is repaired each time', async (t) => {
  const { root, kernel, runner, watch, within } = await watching(t)
  watch.start()
  assert.deepEqual([await within(), runner.take()], [[], []])
  root.write(legacyNames, 'filter\n')
  const rules = legacyRules(kernel)
  assert.deepEqual([await within(5000), runner.take().length], [[], 3])
  const before = kernel.sockets.length
  assert.deepEqual([await within(8000), runner.take(), kernel.sockets.length - before], [[], [], 20])
  rules.writeUInt8(1, 0)
  runner.outputs['iptables -w'] = ''
  for (let round = 0; round < 2; round++)
    assert.deepEqual(await within(400), [
      'host: missing iptables rule FORWARD -i skg+ -m comment --comment skep -j ACCEPT',
      'read host',
    ])
})

test("a table's watch tells the caller's transactions from those of others", async (t) => {
  const kernel = new FakeNetlink(t)
  let calls = 0
  const watch = new TableWatch('inet probe', () => calls++)
  const cases: readonly (readonly [Received[], own: number, calls: number, isForeign: boolean])[] = [
    [transaction(1, 'other'), 0, 0, false],
    [transaction(1, 'probe'), 1, 1, false],
    [transaction(1, 'probe'), 0, 1, true],
    [['overrun'], 1, 1, true],
    [[], 0, 0, false],
  ]
  for (const [messages, own, ...expected] of cases) {
    calls = 0
    kernel.notify('netfilter', undefined, ...messages)
    await settle()
    assert.deepEqual([calls, watch.mayHaveForeignChanges(own)], expected)
  }
  kernel.notify('netfilter', undefined, ...transaction(1, 'probe'))
  assert.ok(watch.mayHaveForeignChanges(0))
  watch.close()
  assert.equal(kernel.openSockets, 0)
})
