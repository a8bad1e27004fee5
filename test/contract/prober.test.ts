import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { test } from 'node:test'
import { silentLog } from '../../src/env/log.js'
import { systemEnv } from '../../src/env/system.js'
import { HostCommandRunner } from '../../src/worker/dataplane/apply/command-runner.js'
import { Prober } from '../../src/worker/doctor/packets/prober.js'
import { needs } from '../lib/needs.js'
import { enterOwnNetwork } from '../lib/runner/own-network.js'

const skip = needs('nftables')
if (skip === false) enterOwnNetwork(import.meta.url)

/** Probes a path with an MTU of 1500 that drops the pings which match an nftables expression. */
async function probeDropping(match: string) {
  execFileSync('ip', ['link', 'set', 'lo', 'up', 'mtu', '1500'])
  const chain = `type filter hook input priority 0; icmp type echo-request ${match} drop;`
  execFileSync('nft', [`flush ruleset; table ip path { chain input { ${chain} }; }`])
  const [result] = await new Prober(systemEnv(silentLog), new HostCommandRunner(), 'test').run([
    { goal: 'node', target: 'node-2', packets: [{ protocol: 'icmp', address: '127.0.0.1', bytes: 'full' }] },
  ])
  return [result?.outcome, result?.largestBytes]
}

test('a probe measures a narrow path', { skip }, async () => {
  assert.deepEqual(await probeDropping('ip length > 1400'), ['lost', 1400])
})

test('a path that comes up during the probe, as after a join, is not narrow', { skip }, async () => {
  // The first try sends four pings.
  assert.deepEqual(await probeDropping('numgen inc mod 1000 < 4'), ['answered', undefined])
})
