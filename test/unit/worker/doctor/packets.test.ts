import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { DataPathFault, DataPathNode } from '../../../../src/model/networks/data-path.js'
import { FaultWatch } from '../../../../src/worker/doctor/packets/network-examiner.js'
import { buildNodeProbes } from '../../../../src/worker/doctor/packets/plan.js'
import type { ProbeGoal, PathProbeResult } from '../../../../src/worker/doctor/packets/probe.js'
import { findLegacyRule } from '../../../../src/worker/doctor/packets/rules.js'
import type { PacketEnd } from '../../../../src/worker/doctor/packets/tracer.js'
import { toVerdict } from '../../../../src/worker/doctor/packets/verdicts.js'
import { endpoint, networkTable, networkTables } from '../../../lib/fakes/network-tables.js'
import { SimulatedEnv } from '../../../lib/fakes/simulated-env.js'

const left: PacketEnd = {
  hook: 'postrouting',
  input: '',
  output: 'eth0',
  source: '10.0.0.1',
  destination: '10.0.0.254',
  protocol: 'icmp',
  port: 0,
  bytes: 64,
  isReply: false,
  hasPassed: true,
  chains: [],
}
const rule = { command: 'iptables', table: 'filter', chain: 'INPUT' } as const

function judge(goal: ProbeGoal, fields: Partial<PathProbeResult>) {
  const packets = [{ namespace: '/ns', protocol: 'icmp', address: '10.0.0.254' }] as const
  return toVerdict({ probe: { goal, target: 'T', packets }, outcome: 'lost', bytes: 1450, ...fields })
}

test('a router that answers no one is neither ok nor a fault', () => {
  assert.equal(judge('outside', { end: left, hasReplyForHost: false }).result, 'skip')
  assert.equal(judge('gateway', { end: left, hasReplyForHost: false }).result, 'skip')
  assert.equal(judge('gateway', { end: left, hasReplyForHost: true }).result, 'fail')
  assert.equal(judge('outside', { end: { ...left, hook: 'prerouting', hasPassed: false } }).result, 'fail')
  assert.equal(judge('outside', {}).result, 'fail')
  assert.equal(judge('node', { end: left }).result, 'fail')
})

test('a refusal proves the way to a virtual IP, unless a rule has sent it', () => {
  assert.equal(judge('virtual IP', { outcome: 'refused' }).result, 'ok')
  assert.equal(judge('virtual IP', { outcome: 'refused', end: { ...left, rule } }).result, 'fail')
  assert.equal(judge('published port', { outcome: 'refused' }).result, 'warn')
})

test('the cure for a narrow path counts the headers of the tunnel', () => {
  const { fix } = judge('node', { largestBytes: 1350, end: { ...left, protocol: 'udp', bytes: 1500 } })
  assert.match(fix, /`ip link set dev eth0 mtu 1400`/)
})

test('no cure sets an MTU that was not measured, or changes the table of Skep', () => {
  assert.equal(judge('gateway', { largestBytes: 64, end: left }).result, 'skip')
  assert.doesNotMatch(judge('node', { largestBytes: 64, end: left }).fix, /mtu/)
  const own = { command: 'nft', table: 'inet skep', chain: 'sk_filter-in' } as const
  assert.doesNotMatch(judge('host', { end: { ...left, rule: own } }).fix, /insert/)
})

test('the cure for a closed port opens it only for the other node', () => {
  const end = {
    ...left,
    hook: 'input',
    input: 'eth0',
    output: '',
    protocol: 'udp',
    port: 4789,
    rule,
  } as const
  const command = '`iptables -I INPUT -i eth0 -s 10.0.0.1 -p udp --dport 4789 -j ACCEPT`'
  assert.ok(judge('node', { end }).fix.includes(command))
})

test('the counters of iptables-legacy name the rule that has counted the probe, not one that counts scans', () => {
  const saved = (scans: number, policy: number) =>
    `*filter\n[1:${scans}] -A INPUT -p tcp -j DROP\n:FORWARD DROP [1:${policy}]\n:INPUT DROP [1:${policy}]\nCOMMIT`
  const probe = { hook: 'input', bytes: 114 } as const
  assert.deepEqual(findLegacyRule(saved(0, 7), saved(120, 7 + 228), probe), {
    table: 'filter',
    chain: 'INPUT',
  })
  assert.equal(findLegacyRule(saved(0, 7), saved(60, 7), probe), undefined)
})

test('each node watches those that follow it, in the mesh and in an encrypted network', () => {
  const node = (index: number): DataPathNode => ({ id: `node-${index}`, index, addr: `192.0.2.${index}` })
  const secret = networkTable({ id: 'secret', name: 'secret', encrypted: true }, [
    endpoint('t', ['10.1.0.5'], { nodeId: 'node-1' }),
  ])
  const tables = {
    ...networkTables([networkTable({ id: 'ingress', ingress: true }), secret]),
    nodeId: 'node-3',
    nodes: new Map([1, 2, 3, 4].map((index) => [`node-${index}`, node(index)])),
  }
  const topology = {
    tables,
    endpoints: [{ networkId: 'secret', sandbox: '/task' }],
    gatewayNamespace: '/out',
  }
  assert.deepEqual(
    buildNodeProbes(topology, 2).map(({ packets: [one], udpPort }) => [one.namespace, one.address, udpPort]),
    [
      ['/out', '240.0.0.4', 4789],
      ['/out', '240.0.0.1', 4789],
      ['/task', '10.1.0.5', 51820],
    ],
  )
})

test('the watch reports a fault that lasts, and forgets it at the next search', async () => {
  const env = new SimulatedEnv()
  let found: readonly DataPathFault[] = [{ text: 'brief', peerId: 'a' }]
  const watch = new FaultWatch(env, () => Promise.resolve(found))
  const after = async (ms: number) => (await env.advanceAsync(ms), watch.faults.map(({ text }) => text))
  assert.deepEqual(await after(30_000), [])
  found = [{ text: 'lasting', peerId: 'b' }]
  assert.deepEqual(await after(5000), [])
  assert.deepEqual(await after(5000), ['lasting'])
  found = []
  watch.searchNow()
  assert.deepEqual(await after(1), [])
  watch.close()
  assert.equal(env.nextDueMs(), undefined)
})
