import assert from 'node:assert/strict'
import { test } from 'node:test'
import { noCounts, sumCounts, type Counts } from '../../../../src/features/https/calls.js'
import { Trial, type TrialFacts } from '../../../../src/features/https/manager/trial.js'

const counts = (errors: number, requests: number, unanswered = 0): Counts => ({
  errors,
  requests,
  unanswered,
})
type Second = Partial<TrialFacts & { fresh: Counts; old: Counts; silent: string[]; fault: string }>

/** Plays a trial of five seconds with a limit of 5%, and returns its verdict with the time. */
function play(script: (second: number) => Second): string {
  const trial = new Trial(0.05, 5000)
  let totals = { fresh: noCounts, old: noCounts }
  for (let second = 0; second < 100; second++) {
    const { fresh = noCounts, old = counts(0, 20), silent = [], fault, ...more } = script(second)
    totals = { fresh: sumCounts([totals.fresh, fresh]), old: sumCounts([totals.old, old]) }
    const tasks = Object.entries(totals).map(([id, total]) => ({
      id,
      serviceId: 'web',
      total,
      lastMinute: total,
    }))
    const facts = {
      nowMs: 1000 * second,
      canaries: [{ id: 'fresh', nodeId: 'n2' }],
      oldIds: new Set(['old']),
      oldServes: true,
      neighbours: ['db'],
      ...more,
    }
    trial.hear('n1', fault ?? { tasks, silent }, facts)
    const verdict = trial.verdict(facts)
    if (verdict) return `${second}s ${verdict.kind}: ${verdict.reason}`
  }
  return 'no verdict'
}

test('only an excess beyond the limit and beyond chance fails an update', () => {
  assert.equal(
    play(() => ({ fresh: counts(31, 33), old: counts(0, 67) })),
    '1s failed: 31 of 33 requests failed; before, 0 of 67',
  )
  assert.match(
    play(() => ({ fresh: counts(160, 1000), old: counts(100, 1000) })),
    /^\d+s failed/,
  )
  assert.match(
    play(() => ({ fresh: counts(140, 1000), old: counts(100, 1000) })),
    /^5s passed/,
  )
  assert.match(
    play(() => ({ fresh: counts(6, 10), old: counts(5, 10) })),
    /^5s not judged: too little traffic/,
  )
  assert.match(
    play(() => ({ fresh: counts(0, 1) })),
    /^5s not judged: too little traffic \(0 of 5/,
  )
  assert.equal(
    play(() => ({ fault: 'no counts' })),
    '5s not judged: no counts',
  )
})

test("unanswered requests count only if the canary's node stays in contact", () => {
  const fresh = counts(20, 20, 20)
  assert.match(
    play(() => ({ fresh })),
    /^7s failed/,
  )
  assert.match(
    play((second) => ({ fresh, silent: second >= 3 ? ['n2'] : [] })),
    /^65s not judged: the proxies have lost contact/,
  )
  assert.match(
    play((second) => (second < 6 ? { fresh, silent: second >= 3 ? ['n2'] : [] } : { fresh: counts(0, 20) })),
    /^16s passed: 0 of/,
  )
  assert.match(
    play((second) => ({ fresh, ...(second >= 3 && { fault: 'cut off' }) })),
    /^65s not judged: cut off/,
  )
})

/** The only old task has answered so, second by second. Then the canary fails all its requests. */
const afterSwap = (past: readonly Counts[], more: Second = {}) =>
  play((second) => {
    const old = past[second]
    return old ? { old, canaries: [] } : { old: noCounts, fresh: counts(20, 20), oldServes: false, ...more }
  })

test('without an old task, its last requests are the baseline', () => {
  assert.match(
    afterSwap([counts(0, 900), counts(0, 20)]),
    /^\d+s failed: 20 of 20 requests failed; before, 0 of 920/,
  )
  assert.match(afterSwap([counts(0, 900), counts(20, 20)]), /s passed/)
  assert.match(afterSwap([counts(0, 900)], { neighbours: [] }), /not judged: db has stopped/)
})

test('a request that the stop of the old task cuts off does not excuse a bad release', () => {
  assert.match(
    play((second) => {
      if (second === 0) return { old: counts(0, 900), canaries: [] }
      if (second === 1) return { old: counts(1, 1, 1), canaries: [], oldServes: false }
      return { old: noCounts, fresh: counts(20, 20), oldServes: false }
    }),
    /s failed: 20 of 20 requests failed; before, 0 of 900/,
  )
})

test('a release with errors does not pass against a handful of old requests', () => {
  assert.match(afterSwap([counts(0, 900), counts(1, 1)]), /s not judged: too little traffic/)
})

test('without an old task, the trial waits for a service of the stack that restarts', () => {
  const restart = (backAt: number, failsUntil: number) =>
    play((second) => ({
      old: second === 0 ? counts(0, 900) : noCounts,
      oldServes: second === 0,
      neighbours: second === 0 || second >= backAt ? ['db'] : [],
      ...(second < 2 ? { canaries: [] } : { fresh: counts(second < failsUntil ? 20 : 0, 20) }),
    }))
  assert.match(restart(4, Infinity), /^9s failed/)
  assert.match(restart(2, 5), /^9s passed: 0 of/)
  assert.match(restart(Infinity, 0), /^7s passed/)
})

test(
  'a database outside the stack that fails just after the only old task has stopped fails no update',
  { todo: 'with one replica and stop-first, its counts are those of a bad release' },
  () => {
    assert.doesNotMatch(afterSwap([counts(0, 900)]), /^\d+s failed/)
  },
)
