import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { test } from 'node:test'
import { changesBetween, listDifferences } from '../../src/worker/dataplane/apply/compare.js'
import { desiredEntries } from '../../src/worker/dataplane/apply/entries.js'
import { hostKernel as kernel } from '../../src/worker/dataplane/apply/host-kernel.js'
import { changeAll, readKernel } from '../../src/worker/dataplane/apply/kernel.js'
import { createVeth } from '../../src/worker/dataplane/attach/veth.js'
import { sysctlEntry, type KernelOperation } from '../../src/worker/dataplane/netlink/entries.js'
import { emptyNamespace, type DesiredNamespace } from '../../src/worker/dataplane/plan/desired.js'
import { needs } from '../lib/needs.js'
import { enterOwnNetwork } from '../lib/runner/own-network.js'

const skip = needs('netns')
if (skip === false) enterOwnNetwork(import.meta.url)

const sh = (script: string) => execFileSync('sh', ['-ec', script], { encoding: 'utf8' })
const inside = (namespace: string, script: string) =>
  sh(`nsenter --net=/run/netns/${namespace} sh -ec '${script}'`)

/** Returns everything that `ip` shows about the namespace `n`, except values that differ on every run. */
const shown = () =>
  inside(
    'n',
    'ip -d addr; ip -d route show table all; ip neigh show nud permanent | sort; bridge fdb; ip -d rule; ip -d -6 rule; cat /proc/sys/net/ipv4/ip_forward',
  )
    .split('\n')
    .filter(
      (line) =>
        !/fe80|ff00::|valid_lft|anycast| bridge forward_delay|^(?!02:53)\S+ dev \w+ .*permanent/.test(line),
    )
    .join('\n')
    .replace(/ether (?!02:53)\S+|^\d+:|state \w+|NO-CARRIER,|,LOWER_UP| linkdown/gm, '')

const [mac, peerMac] = ['02:53:00:00:00:01', '02:53:00:00:00:02']
const remote = Array.from({ length: 700 }, (_, at) => `10.0.${3 + (at >> 8)}.${at & 255}/32`)
const mark = { mark: 0x5b000002, mask: 0xff00ffff }

const planOf = (local: string): DesiredNamespace => ({
  ...emptyNamespace,
  links: [
    { kind: 'bridge', name: 'gw0' },
    { kind: 'vxlan', name: 'vx0', mac, vxlanId: 8388609, port: 4789, local, mtu: 1350 },
  ],
  sysctls: { 'net.ipv4.ip_forward': '1' },
  addresses: ['10.0.2.1/32', 'fd00:2::1/128'].map((address) => ({ device: 'gw0', address })),
  neighbours: ['240.0.0.2', 'fd73::2'].map((address) => ({ device: 'vx0', address, mac: peerMac })),
  forwarding: [{ device: 'vx0', mac: peerMac, destination: `${local}1` }],
  routes: [
    { destination: '10.0.2.11/32', family: 4, device: 'gw0' },
    { destination: 'default', family: 6, device: 'vx0', via: 'fd73::2', table: 1526726658 },
    ...remote.map((destination) => ({ destination, family: 4, device: 'vx0', via: '240.0.0.2' }) as const),
  ],
  rules: [
    { ...mark, family: 4, priority: 500, action: { table: 1526726658 } },
    { ...mark, family: 6, priority: 500, action: { goto: 600 }, not: true },
    { family: 6, priority: 600, mark: 0, mask: 0, action: 'nop' },
  ],
})

/** The commands that people would use for `planOf`. */
const commandsOf = (local: string) => `
  ip netns add n
  ip link add gw0 netns n type bridge
  ip link add vx0 netns n address ${mac} type vxlan id 8388609 dstport 4789 local ${local} nolearning
  nsenter --net=/run/netns/n sh -c 'echo 1 >/proc/sys/net/ipv4/ip_forward'
  ip -n n -batch - <<END
link set gw0 up
link set vx0 up mtu 1350
addr add 10.0.2.1/32 dev gw0
addr add fd00:2::1/128 dev gw0 nodad
neigh add 240.0.0.2 dev vx0 lladdr ${peerMac} nud permanent
neigh add fd73::2 dev vx0 lladdr ${peerMac} nud permanent
route add 10.0.2.11/32 dev gw0 proto 83
route add ::/0 table 1526726658 via fd73::2 dev vx0 onlink proto 83
${remote.map((one) => `route add ${one} via 240.0.0.2 dev vx0 onlink proto 83`).join('\n')}
rule add fwmark 0x5b000002/0xff00ffff pref 500 table 1526726658 protocol 83
END
  ip -n n -6 rule add not fwmark 0x5b000002/0xff00ffff pref 500 goto 600 protocol 83
  ip -n n -6 rule add pref 600 nop protocol 83
  bridge -n n fdb add ${peerMac} dev vx0 dst ${local}1 self permanent`

const read = async () => (await readKernel(kernel, 'n', ['net.ipv4.ip_forward', 'net.ipv4.missing'])).entries

for (const local of ['10.200.0.2', 'fd77::2']) {
  test(`operations leave the same state as ip and bridge, on a node at ${local}`, { skip }, async () => {
    const desired = desiredEntries(planOf(local))
    sh(commandsOf(local))
    const expected = shown()
    assert.match(expected, /10\.0\.3\.69 via 240\.0\.0\.2/)
    sh('ip -n n route add blackhole 10.9.0.0/16; ip -n n route add blackhole fd09::/16')
    assert.deepEqual(listDifferences(await read(), desired), [])
    sh('ip -n n link del vx0; ip netns del n; ip netns add n')

    const { prepare, newLinks, add } = changesBetween(await read(), desired)
    await changeAll(kernel, 'n', prepare)
    for (const link of newLinks) await kernel.addLink('n', link)
    await changeAll(kernel, 'n', add)
    assert.equal(shown(), expected)

    const { links, sysctls } = planOf(local)
    const bare = desiredEntries({ ...emptyNamespace, links, sysctls })
    await changeAll(kernel, 'n', changesBetween(desired, bare).remove)
    assert.deepEqual(listDifferences(await read(), bare), [])
    sh('ip -n n link del vx0; ip netns del n')
  })
}

test('each failed operation has its own error, and does not block the others', { skip }, async () => {
  sh('ip netns add faults')
  const operations: KernelOperation[] = [
    { verb: 'delete', entry: { kind: 'route', device: 'lo', destination: '10.1.0.0/16' } },
    { verb: 'set', entry: { kind: 'address', device: 'none', address: '10.2.0.1/32' } },
    { verb: 'set', entry: { kind: 'neighbour', device: 'lo', address: 'x', mac } },
    { verb: 'set', entry: sysctlEntry('net.ipv4.conf.none.rp_filter', '2') },
    { verb: 'set', entry: { kind: 'address', device: 'lo', address: '10.3.0.1/32' } },
  ]
  const failures = await kernel.change('faults', operations)
  assert.deepEqual(
    operations.map((one) => failures.has(one)),
    [true, true, true, true, false],
  )
  assert.match(sh('ip -n faults addr'), /10\.3\.0\.1/)
  await assert.rejects(kernel.list('missing'), { code: 'ENOENT' })
})

test('a veth pair replaces one with the same name, and can be removed twice', { skip }, async () => {
  const veth = { kind: 'veth', name: 'skg1', mtu: 1500, peer: { name: 'skc1', mac } } as const
  sh('ip netns add pairs')
  await createVeth(kernel, 'pairs', veth)
  await createVeth(kernel, 'pairs', { ...veth, mtu: 1300 })
  assert.match(sh('ip link show skc1'), /mtu 1300.*02:53:00:00:00:01/s)
  await kernel.deleteLink('pairs', 'skg1')
  assert.doesNotMatch(sh('ip link'), /sk[gc]1/)
  await kernel.deleteLink('pairs', 'skg1')
  await kernel.deleteLink('missing', 'skg1')
  await assert.rejects(kernel.deleteLink('pairs', 'lo'), /not supported/)
})
