import assert from 'node:assert/strict'
import { test } from 'node:test'
import { patchedBuild } from '../../../lib/fakes/builds.js'
import { needs } from '../../../lib/needs.js'
import { faults } from './faults.js'
import { judge } from './judge.js'
import { surviveFaults } from './survive.js'

const skip = needs('cli', 'nftables', 'packages', 'go')
/** Short pauses make the calls of the clients overlap. */
const busyLab = { isolated: true, pauseMs: 15 }

test('reads, writes and refusals are linearizable under all faults', { skip }, async (t) => {
  const names = faults.map(({ name }) => name)
  const history = await surviveFaults(t, names, busyLab)
  assert.deepEqual(judge(t, history), ['Ok'])
  const refusals = history.calls.filter(({ kind }) => kind !== 'read').map(({ outcome }) => outcome)
  for (const outcome of ['not-found', 'conflict', 'out-of-sequence'] as const)
    assert.ok(refusals.includes(outcome), `no write ended with ${outcome}`)
})

test('caught: a store that refuses before the write behind the refusal is committed', { skip }, async (t) => {
  const deferredRefusal = /return\(\s*\)=>\s*reject\(\s*(\w+)\)(?=\}\s*finally)/
  const program = patchedBuild(deferredRefusal, (text) => text.replace(deferredRefusal, 'throw $1'))
  const names = Array.from({ length: 4 }, () => 'kill-follower')
  const history = await surviveFaults(t, names, { ...busyLab, program })
  assert.ok(judge(t, history).includes('Illegal'))
})
