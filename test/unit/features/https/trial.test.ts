import assert from 'node:assert/strict'
import { test } from 'node:test'
import { noCounts, sumCounts, type Counts } from '../../../../src/features/https/calls.js'
import { Trial, type TrialFacts } from '../../../../src/features/https/manager/trial.js'

const counts = (errors: number, requests: number, withoutResponse = 0): Counts => ({
  errors,
  requests,
  withoutResponse,
})
type Second = Partial<TrialFacts & { fresh: Counts; old: Counts; silent: string[]; fault: string }>

/** Plays a trial of five seconds with a limit of 5%, and returns its verdict with the time. */
function play(script: (second: number) => Second): string {
  const trial = new Trial(0.05, 5000)
  let totals = { fresh: noCounts, old: noCounts }
  for (let second = 0; second < 200; second++) {
    const { fresh = noCounts, old = counts(0, 20), silent = [], fault, ...more } = script(second)
    totals = { fresh: sumCounts([totals.fresh, fresh]), old: sumCounts([totals.old, old]) }
    const tasks = Object.entries(totals).map(([id, total]) => ({
      id,
      serviceId: 'web',
      judged: total,
    }))
    const facts = {
      nowMs: 1000 * second,
      canaries: [{ id: 'fresh', nodeId: 'n2' }],
      controls: [{ id: 'old', nodeId: 'n3' }],
      weights: new Map(tasks.map(({ id }) => [id, 1])),
      delaysDrain: false,
      ...more,
    }
    trial.record('n1', fault ?? { tasks, silent }, facts)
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
    play((second) => ({ fresh: counts(second < 6 ? 6 : 5, 10), old: counts(5, 10) })),
    /^2\ds passed/,
  )
  assert.match(
    play(() => ({ fresh: counts(0, 1), old: counts(0, 1) })),
    /^5s not judged: too little traffic \(0 of 5/,
  )
  assert.equal(
    play(() => ({ fault: 'no counts' })),
    '5s not judged: no counts',
  )
})

test("requests without a response count only if the canary's node stays in contact", () => {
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

test('errors count against a release only while an old task answers', () => {
  const fromSecond3 = (more: (second: number) => Second) =>
    play((second) => (second < 3 ? { fresh: counts(0, 20) } : { fresh: counts(20, 20), ...more(second) }))
  assert.match(
    fromSecond3(() => ({})),
    /^\ds failed/,
  )
  assert.match(
    fromSecond3(() => ({ controls: [] })),
    /^125s in doubt/,
  )
  // The host of the old task and the database is cut off for a while.
  assert.match(
    fromSecond3((second) =>
      second < 10 ? { old: counts(1, 1, 1), silent: second >= 5 ? ['n3'] : [] } : { fresh: counts(0, 20) },
    ),
    /s passed: 0 of/,
  )
})

test('a release without errors needs no old task to pass', () => {
  assert.match(
    play(() => ({ fresh: counts(0, 20), controls: [] })),
    /^5s passed/,
  )
})

test('the verdict waits for the clients of a canary that hangs', () => {
  assert.match(
    play((second) => (second < 30 ? {} : { fresh: counts(20, 20, 20) })),
    /^3\ds failed/,
  )
  assert.match(
    play(() => ({})),
    /^65s not judged: the canary has left most of its requests open/,
  )
})

test('long requests fail no update, although those that clients abandon end first', () => {
  const weights = new Map(Object.entries({ fresh: 2, old: 1 }))
  const verdict = play((second) => ({
    weights,
    old: counts(5, 50, 5),
    fresh: counts(10, second < 25 ? 10 : 100, 10),
  }))
  assert.match(verdict, /^\d+s (passed|not judged)/)
})

test('excess errors on a quiet site prolong the trial', () => {
  const failingEach = (nth: number) =>
    play((second) => ({ fresh: counts(Number((second - 1) % nth === 0), 1), old: counts(0, 1) }))
  assert.equal(failingEach(1), '10s failed: 10 of 10 requests failed; before, 0 of 10')
  assert.equal(failingEach(9), '125s in doubt: 14 of 125 requests failed; before, 0 of 125')
  assert.match(failingEach(1000), /^40s passed: 1 of 40/)
})

test('doubt that remains is a verdict', () => {
  // The old version's WebSockets stay open, so no proxy counts them.
  assert.equal(
    play(() => ({ fresh: counts(1, 1), old: noCounts })),
    '125s in doubt: 125 of 125 requests failed; before, 0 of 0',
  )
  assert.equal(
    play((second) => (second === 2 ? { fresh: counts(3, 3), old: counts(0, 4) } : { old: noCounts })),
    '125s in doubt: 3 of 3 requests failed; before, 0 of 4',
  )
})

test('a stray error, or errors that both versions have, leave no doubt', () => {
  const once = (only: Second) => play((second) => (second === 2 ? only : { old: noCounts }))
  assert.match(once({ fresh: counts(1, 8), old: counts(0, 8) }), /^125s not judged/)
  assert.match(once({ fresh: counts(4, 8), old: counts(2, 8) }), /^125s not judged/)
  assert.match(once({ fresh: counts(8, 8), old: counts(8, 8) }), /^5s not judged/)
  assert.match(
    play(() => ({ fresh: counts(4, 20), controls: [] })),
    /^5s not judged: no old task/,
  )
})
