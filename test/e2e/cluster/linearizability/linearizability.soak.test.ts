import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { test, type TestContext } from 'node:test'
import { patchedBuild } from '../../../lib/fakes/builds.js'
import { toolCaches } from '../../../lib/runner/cache.js'
import { needs } from '../../../lib/needs.js'
import { online } from '../../../lib/runner/sandbox.js'
import { faults } from './faults.js'
import type { History } from './history.js'
import { surviveFaults } from './survive.js'

const skip = needs('cli', 'nftables', 'packages', 'go')
/** Short pauses make the calls of the clients overlap. */
const busyLab = { isolated: true, pauseMs: 15 }

/** Has Porcupine judge the history of each contested config. Returns the different verdicts. */
function judge(t: TestContext, { calls }: History): readonly string[] {
  const output = execFileSync(...online('go', 'run', '.'), {
    cwd: 'test/e2e/cluster/linearizability/porcupine',
    env: { ...process.env, ...toolCaches() },
    input: JSON.stringify(calls),
    encoding: 'utf8',
  })
  const verdicts = Object.values(JSON.parse(output) as Record<string, string>)
  t.diagnostic(`${calls.length} calls: ${tally(calls.map(({ kind, outcome }) => `${kind} ${outcome}`))}`)
  t.diagnostic(`${verdicts.length} histories: ${tally(verdicts)}`)
  return [...new Set(verdicts)]
}

function tally(words: readonly string[]): string {
  const count = (word: string) => words.filter((other) => other === word).length
  return [...new Set(words)]
    .sort()
    .map((word) => `${count(word)} ${word}`)
    .join(', ')
}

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
