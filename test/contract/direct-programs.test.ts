import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DirectPrograms } from '../../src/worker/dataplane/apply/direct-programs.js'
import { HostPrograms, ProgramError, type Programs } from '../../src/worker/dataplane/apply/programs.js'
import { createVeth, removeVeth } from '../../src/worker/dataplane/attach/veth.js'
import { needs } from '../lib/needs.js'
import { enterOwnNetwork } from '../lib/own-network.js'

const skip = needs('netns')
if (skip === false) enterOwnNetwork(import.meta.url)

const real = new HostPrograms()
const direct = new DirectPrograms({ run: (...call) => assert.fail(`ran ${JSON.stringify(call)}`) })

const batch = (programs: Programs, program: string, namespace: string, lines: readonly string[]) =>
  programs.run(program, ['-n', namespace, '-force', '-batch', '-'], `${lines.join('\n')}\n`)

const sysctls = ['net.ipv4.ip_forward', 'net.ipv4.conf.out.rp_filter']

/** Returns everything that `ip` shows about a namespace, except values that differ on every run. */
async function stateOf(namespace: string): Promise<string> {
  const script = `ip -d addr; ip -d route show table all; ip neigh show nud permanent | sort; bridge fdb | grep dst; sysctl ${sysctls.join(' ')}`
  const listed = await real.run('nsenter', [`--net=/run/netns/${namespace}`, 'sh', '-c', script])
  return listed
    .split('\n')
    .filter((line) => !/fe80|ff00::|valid_lft|anycast| bridge forward_delay/.test(line))
    .join('\n')
    .replace(/ether (?!02:53)\S+|^\d+:|@if\d+|state \w+|NO-CARRIER,|,LOWER_UP/gm, '')
}

/** Adds and then deletes a set of entries, and returns the kernel's state after each of the two steps. */
async function build(programs: Programs, local: string): Promise<readonly string[]> {
  const peer = `${local}1`
  await real.run('ip', ['netns', 'add', 'n'])
  for (const words of [
    'gw0 netns n type bridge',
    `vx0 netns n address 02:53:00:00:00:01 type vxlan id 8388609 dstport 4789 local ${local} nolearning`,
  ])
    await programs.run('ip', ['link', 'add', ...words.split(' ')])
  await createVeth(programs, {
    pair: { outer: 'out', inner: 'in' },
    outerNamespace: 'n',
    innerNamespace: 'n',
    mtu: 1400,
  })
  const routes = [
    '10.0.2.11/32 table main dev out',
    'fd00:2::11/128 table main dev out',
    '0.0.0.0/0 table 1526726658 via 240.0.0.2 dev vx0 onlink',
    '::/0 table 1526726658 via fd73::2 dev vx0 onlink',
    ...Array.from({ length: 70 }, (_, at) => `10.0.3.${at}/32 table main via 240.0.0.2 dev vx0 onlink`),
  ]
  const addresses = ['10.0.2.1/32 dev gw0', 'fd00:2::1/128 dev gw0']
  const neighbours = ['240.0.0.2 dev vx0', 'fd73::2 dev vx0']
  const fdb = '02:53:00:00:00:02 dev vx0'
  await batch(programs, 'ip', 'n', [
    ...['gw0 up', 'vx0 up', 'vx0 mtu 1350'].map((words) => `link set ${words}`),
    ...addresses.map((key) => `addr replace ${key}${key.includes(':') ? ' nodad' : ''}`),
    ...neighbours.map((key) => `neigh replace ${key} lladdr 02:53:00:00:00:02 nud permanent`),
    ...routes.map((key) => `route replace ${key} proto 83`),
  ])
  await batch(programs, 'bridge', 'n', [`fdb replace ${fdb} dst ${peer} self permanent`])
  await programs.run('nsenter', [
    '--net=/run/netns/n',
    'sysctl',
    '-q',
    '-w',
    ...sysctls.map((key) => `${key}=1`),
  ])
  const added = await stateOf('n')
  await batch(programs, 'ip', 'n', [
    ...routes.map((key) => `route del ${key}`),
    ...neighbours.map((key) => `neigh del ${key}`),
    ...addresses.map((key) => `addr del ${key}`),
  ])
  await batch(programs, 'bridge', 'n', [`fdb del ${fdb} self`])
  const deleted = await stateOf('n')
  await removeVeth(programs, 'vx0', 'n')
  await real.run('ip', ['netns', 'del', 'n'])
  return [added, deleted]
}

for (const local of ['10.200.0.2', 'fd77::2']) {
  test(`system calls leave the same state as the programs, on a node at ${local}`, { skip }, async () => {
    const expected = await build(real, local)
    assert.match(expected[0] ?? '', /10\.0\.3\.69 via 240\.0\.0\.2/)
    assert.deepEqual(await build(direct, local), expected)
  })
}

test('a failing line is named in the error, and does not block the others', { skip }, async () => {
  await real.run('ip', ['netns', 'add', 'faults'])
  const bad = [
    'route del 10.1.0.0/16 table main dev lo',
    'addr replace 10.2.0.1/32 dev none',
    'neigh del x dev lo',
  ]
  await assert.rejects(
    batch(direct, 'ip', 'faults', [...bad, 'addr replace 10.3.0.1/32 dev lo']),
    (error) => {
      assert.ok(error instanceof ProgramError)
      assert.deepEqual(
        [...error.stderr.matchAll(/^in "(.*)"$/gm)].map(([, line = '']) => line).sort(),
        bad.toSorted(),
      )
      return true
    },
  )
  assert.match(await real.run('ip', ['-n', 'faults', 'addr']), /10\.3\.0\.1/)
  await assert.rejects(direct.run('sysctl', ['-q', '-w', 'net.ipv4.conf.none.rp_filter=2']), ProgramError)
})

test('a veth pair replaces one with the same name, and can be removed twice', { skip }, async () => {
  const place = { pair: { outer: 'skg1', inner: 'skc1' }, outerNamespace: 'pairs', mtu: 1500 }
  await real.run('ip', ['netns', 'add', 'pairs'])
  await createVeth(direct, place)
  await createVeth(direct, { ...place, mtu: 1300 })
  assert.match(await real.run('ip', ['link', 'show', 'skc1']), /mtu 1300/)
  await removeVeth(direct, 'skg1', 'pairs')
  assert.doesNotMatch(await real.run('ip', ['link']), /sk[gc]1/)
  await removeVeth(direct, 'skg1', 'pairs')
  await removeVeth(direct, 'skg1', 'missing')
  await assert.rejects(removeVeth(direct, 'lo', 'pairs'), /not supported/)
})
