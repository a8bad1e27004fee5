import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, readdirSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { Firewalld } from '../../../../src/worker/dataplane/apply/firewalld.js'
import { prepareForwarding } from '../../../../src/worker/dataplane/apply/forwarding.js'
import { Iptables } from '../../../../src/worker/dataplane/apply/iptables.js'
import { readKernel } from '../../../../src/worker/dataplane/apply/kernel.js'
import { CommandError } from '../../../../src/worker/dataplane/apply/command-runner.js'
import { decodeRouteEvent, type EntryEvent } from '../../../../src/worker/dataplane/netlink/route-events.js'
import { lockHostNetwork } from '../../../../src/worker/dataplane/node-network.js'
import { hostMac } from '../../../../src/worker/dataplane/plan/uplink.js'
import { messageOf } from './fake-netlink.js'
import { aBridge, aDevice, ScriptedKernel } from './scripted-kernel.js'
import { fakeRoot } from './fake-root.js'
import { ScriptedPrograms } from './scripted-programs.js'

const notInstalled = new CommandError('ip6tables', 'not found', undefined, '', true)
const failure = (stderr: string) => new CommandError('program', '', 1, stderr)

test('only one process holds the lock of the host, and other users can open no lock', (t) => {
  const run = mkdtempSync(join(tmpdir(), 'skep-run-'))
  t.after(() => rmSync(run, { recursive: true }))
  mkdirSync(join(run, 'netns'), { mode: 0o755 })
  for (let round = 0; round < 2; round++) {
    const release = lockHostNetwork(run) ?? assert.fail('the lock is taken')
    assert.equal(lockHostNetwork(run), undefined)
    release()
  }
  const locks = ['netns', ...readdirSync(join(run, 'skep')).map((name) => `skep/${name}`)]
  assert.deepEqual(
    locks.map((path) => statSync(join(run, path)).mode & 0o777),
    [0o700, 0o600],
  )
  assert.throws(() => lockHostNetwork('/dev/null'), { code: 'ENOTDIR' })
})

test('a host that did not forward packets forwards only those of containers', async () => {
  const commands = async (ipv4: string, ipv6: string, outputs = {}) => {
    const runner = new ScriptedPrograms(outputs)
    const sysctls = { 'net.ipv4.ip_forward': ipv4, 'net.ipv6.conf.all.forwarding': ipv6 }
    await prepareForwarding(runner, new Iptables(runner), new Map(Object.entries(sysctls)))
    return runner.take(/-P FORWARD DROP|accept_ra/).map((call) => call.split(' ')[0])
  }
  assert.deepEqual(await commands('1', '1'), [])
  assert.deepEqual(await commands('0', '1'), ['iptables'])
  assert.deepEqual(await commands('1', '0'), ['ip6tables', 'sh'])
  assert.deepEqual(await commands('1', '0', { ip6tables: notInstalled }), ['sh'])
})

test("the host's kernel state contains only Skep's entries, and a namespace's state all of them", async () => {
  const kernel = new ScriptedKernel()
  kernel.links = [aDevice('lo'), aBridge('br0'), aDevice('skwg0'), aDevice('skg1', hostMac)]
  kernel.sysctls['net.a'] = '1'
  const rule = (priority: number, origin: 'own' | 'foreign'): EntryEvent => ({
    kind: 'entry',
    isDeleted: false,
    origin,
    entry: { kind: 'rule', family: 4, priority, mark: 0, mask: 0, action: 'nop' },
  })
  const blackhole = messageOf('route replace 10.4.0.0/16 proto 83')
  blackhole.payload.writeUInt8(6, 7)
  const messages = [
    ...[0, 1, 3].map((index) => messageOf('addr replace 10.0.0.1/32', index)),
    ...[83, 4, 2].map((protocol) => messageOf(`route replace 10.${protocol}.0.0/24 proto ${protocol}`, 2)),
    messageOf('neigh del 10.0.0.2', 2),
    blackhole,
  ]
  kernel.entries = messages
    .map((message) => decodeRouteEvent({ ...message, sequence: 0 }, (index) => kernel.links[index]?.name))
    .filter((event) => event?.kind === 'entry')
    .concat(rule(1, 'own'), rule(2, 'foreign'))
  const host = await readKernel(kernel, undefined, ['net.a'])
  assert.deepEqual([...host.devices], ['skwg0', 'skg1'])
  assert.deepEqual(
    [...host.entries.keys()],
    [
      'sysctl net.a',
      'address 10.0.0.1/32 dev skg1',
      'route 10.83.0.0/24 table main',
      'IPv4 rule fwmark 0x0/0x0 pref 1 nop',
    ],
  )
  const own = await readKernel(kernel, 'sk-a', [])
  assert.deepEqual(
    [...own.entries.keys()].filter((id) => !host.entries.has(id)),
    ['link br0', 'MTU br0', 'address 10.0.0.1/32 dev br0', 'route 10.4.0.0/24 table main'],
  )
})

const own = (match: string, target = 'ACCEPT') => `${match} -m comment --comment skep -j ${target}`
const accept = (match: string, family: 4 | 6 = 4) =>
  ({ family, chain: 'FORWARD', match, target: 'ACCEPT', followsEngine: true }) as const

test("a repair of iptables puts Skep's rules between Docker's and the firewall's, and leaves all others", async () => {
  const present = [
    '-N DOCKER-ISOLATION-STAGE-2',
    ...[
      own('-i early'),
      '-j DOCKER-USER',
      own('-i old'),
      '-j DOCKER-FORWARD',
      own('-i kept'),
      '-i kept -j ACCEPT',
      '-j ufw-forward',
    ].map((rule) => `-A FORWARD ${rule}`),
  ]
  const runner = new ScriptedPrograms({ ip6tables: notInstalled, '-S': present.join('\n') })
  const desired = [
    ...['-i early', '-i kept'].map((match) => accept(match)),
    ...['DOCKER-ISOLATION-STAGE-2', 'NO-SUCH-CHAIN'].map(
      (target) => ({ family: 4, chain: 'FORWARD', match: '-i a', target }) as const,
    ),
    accept('-i six', 6),
  ]
  const iptables = new Iptables(runner)
  const found = await iptables.repair(desired)
  assert.deepEqual(
    runner
      .take(/restore/)
      .join()
      .split('\n')
      .slice(2, -1),
    [
      `-D FORWARD ${own('-i early')}`,
      `-D FORWARD ${own('-i old')}`,
      `-I FORWARD 3 ${own('-i early')}`,
      `-I FORWARD ${own('-i a', 'DOCKER-ISOLATION-STAGE-2')}`,
    ],
  )
  assert.deepEqual([found[0], found.length], [`missing iptables rule FORWARD ${own('-i early')}`, 4])
  assert.deepEqual(await iptables.differences(desired), found)
  runner.outputs['-S'] = failure('locked')
  await assert.rejects(iptables.differences([]), /locked/)
})

test("Skep jumps to DOCKER-USER before it accepts, as long as Docker's own jump is missing", async () => {
  const [jump, accepted] = [own('-i a', 'DOCKER-USER'), own('-i a')]
  const changes = async (...rules: string[]) => {
    const present = ['-N DOCKER-USER', ...rules.map((rule) => `-A FORWARD ${rule}`)]
    const runner = new ScriptedPrograms({ ip6tables: notInstalled, '-S': present.join('\n') })
    await new Iptables(runner).repair([accept('-i a')])
    return runner.take(/restore/).flatMap((call) => call.split('\n').slice(2, -1))
  }
  assert.deepEqual(await changes(), [`-I FORWARD 1 ${accepted}`, `-I FORWARD ${jump}`])
  assert.deepEqual(await changes(jump, accepted), [])
  assert.deepEqual(await changes(accepted, jump), [`-D FORWARD ${accepted}`, `-I FORWARD 2 ${accepted}`])
  assert.deepEqual(await changes('-j DOCKER-USER', jump, accepted), [`-D FORWARD ${jump}`])
})

test('a broken ip6tables does not affect IPv4, and is reported only if IPv6 needs it', async () => {
  const runner = new ScriptedPrograms({ ip6tables: failure("can't initialize table") })
  const iptables = new Iptables(runner)
  await iptables.repair([accept('-i a')])
  assert.deepEqual([runner.take(/^iptables-restore/).length, iptables.refused], [1, undefined])
  await iptables.repair([accept('-i a', 6)])
  assert.equal(iptables.refused, "program: can't initialize table")
})

test('firewalld gets the interfaces that have no zone, in the zone of the engine', async (t) => {
  const root = fakeRoot(t)
  const runner = new ScriptedPrograms({
    'active-zones': 'home\n  interfaces: eth0 chosen\npublic (default)\n  interfaces: eth1\n',
    'get-zones': 'block docker home trusted\n',
  })
  const firewalld = new Firewalld(runner)
  const changes = async (...devices: string[]) => {
    await firewalld.update(devices)
    return runner.take(/-interface/)
  }
  assert.deepEqual(await changes('gw'), [])
  root.write('/run/firewalld/lock')
  assert.deepEqual(await changes('gw', 'chosen'), ['firewall-cmd --zone=docker --add-interface=gw'])
  runner.outputs['get-zones'] = 'public trusted\n'
  assert.deepEqual(await changes('gw'), [
    'firewall-cmd --remove-interface=chosen',
    'firewall-cmd --zone=trusted --add-interface=gw',
  ])
  for (const [code, problem] of [
    [252, undefined],
    [1, 'cannot add gw to firewalld: firewall-cmd: no'],
  ] as const) {
    runner.outputs['active-zones'] = new CommandError('firewall-cmd', '', code, 'no')
    await changes('gw')
    assert.equal(firewalld.problem, problem)
  }
})
