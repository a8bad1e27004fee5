import assert from 'node:assert/strict'
import { test } from 'node:test'
import { HostCommandRunner } from '../../src/worker/dataplane/apply/command-runner.js'
import { Ruleset } from '../../src/worker/dataplane/apply/ruleset.js'
import { buildBroadcastRules } from '../../src/worker/dataplane/plan/broadcast.js'
import { nftSet } from '../../src/worker/dataplane/plan/nft.js'
import { buildSampleRules } from '../../src/worker/dataplane/plan/sample-rules.js'
import { silentLog } from '../../src/env/log.js'
import { written } from '../lib/fakes/log-fields.js'
import { needs } from '../lib/needs.js'
import { enterOwnNetwork } from '../lib/runner/own-network.js'

const skip = needs('nftables')
if (skip === false) enterOwnNetwork(import.meta.url)

const programs = new HostCommandRunner()
const log = { ...silentLog, warn: (fields: object) => assert.fail(JSON.stringify(written(fields))) }

/** Loads each body directly, because skepd's fallback to a full reload would hide a change that `nft` refuses. */
async function loadEach(ruleset: Ruleset, bodies: readonly string[]): Promise<void> {
  for (const body of bodies) {
    await ruleset.load(body)
    assert.deepEqual(await ruleset.differences(), [])
  }
  await ruleset.remove()
}

test('nft deletes and adds elements of every type, on a host with its own timeouts', { skip }, async () => {
  // The setting exists only once the module is loaded.
  await programs.run('sh', [
    '-c',
    'modprobe -q nf_conntrack; sysctl -w net.netfilter.nf_conntrack_tcp_timeout_close_wait=7',
  ])
  for (const sample of buildSampleRules({ ipv6: true, idleTimeouts: true })) {
    const full = `${sample}${nftSet('sk_names', 'ifname', ['"skg1"', '"skg2"'])}`
    await loadEach(new Ruleset(undefined, programs, log), [
      full,
      full.replace(/^ *elements = .*\n/gm, ''),
      full,
    ])
  }
})

test('the broadcast rules follow the containers', { skip }, async () => {
  const rules = (...lasts: readonly number[]) =>
    buildBroadcastRules(lasts.map((last) => ({ device: `sko${last}`, addresses: [`10.0.2.${last}`] })))
  const ruleset = new Ruleset(undefined, programs, log, 'ip skep')
  ruleset.assumeEmpty()
  await loadEach(ruleset, ['', rules(1, 2), rules(1, 2, 3), rules(1, 3), '', rules(1, 4)])
})

test('a restart of skepd replaces the table in one transaction', { skip }, async () => {
  await new Ruleset(undefined, programs, log).load(nftSet('sk_former', 'ifname', ['"skg1"']))
  const restarted = new Ruleset(undefined, programs, log)
  await restarted.load(nftSet('sk_names', 'ifname', ['"skg1"']))
  assert.deepEqual([restarted.transactions, await restarted.differences()], [1, []])
  await restarted.remove()
})
