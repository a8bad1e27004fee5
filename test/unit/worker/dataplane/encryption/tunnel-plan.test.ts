import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { test } from 'node:test'
import { changesBetween } from '../../../../../src/worker/dataplane/apply/compare.js'
import { desiredEntries } from '../../../../../src/worker/dataplane/apply/entries.js'
import { withTunnel } from '../../../../../src/worker/dataplane/encryption/tunnel-plan.js'
import type { DesiredNamespace } from '../../../../../src/worker/dataplane/plan/desired.js'
import { needs } from '../../../../lib/needs.js'

const host: DesiredNamespace = {
  name: undefined,
  links: [],
  sysctls: { 'net.ipv4.ip_forward': '1' },
  addresses: [{ device: 'skg1', address: '242.0.0.1/32' }],
  routes: [],
  neighbours: [],
  forwarding: [],
  rules: [],
  nftables: 'chain other {\n}\n',
}
const plan = withTunnel(host, 2)

test('packets for the other nodes’ tunnel addresses use the WireGuard device', () => {
  assert.deepEqual(plan.routes, [{ destination: '243.0.0.0/16', family: 4, device: 'skwg0' }])
  assert.deepEqual(plan.addresses, [...host.addresses, { device: 'skwg0', address: '243.0.0.2/32' }])
})

test('the tunnel has its route before its address, from which VXLAN devices send', () => {
  const { add } = changesBetween(new Map(), desiredEntries(plan))
  const kinds = add.flatMap(({ entry }) => (entry?.device === 'skwg0' ? entry.kind : []))
  assert.deepEqual(kinds, ['route', 'address'])
})

test(
  'the rule that drops unencrypted packets is loaded before the first tables arrive',
  { skip: needs('nftables') },
  () => {
    const loaded = spawnSync('unshare', ['--net', 'sh', '-c', 'nft -f - && nft list ruleset'], {
      encoding: 'utf8',
      input: `table inet skep {\n${plan.nftables}}\n`,
    })
    assert.equal(loaded.stderr, '')
    assert.equal(withTunnel(host, undefined).nftables, plan.nftables)
    assert.match(loaded.stdout, /oifname != "skwg0" ip daddr 243\.0\.0\.0\/16 drop/)
  },
)
