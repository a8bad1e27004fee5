import assert from 'node:assert/strict'
import { test } from 'node:test'
import { sleep } from '../../../../src/env/env.js'
import { runFor } from '../../../lib/fakes/run-for.js'
import { SimulatedEnv } from '../../../lib/fakes/simulated-env.js'
import type { Ledger, Row } from '../../../lib/soak/ledger.js'
import { failedSeed, inTurn, rotate } from '../../../lib/soak/rotation.js'
import { aRow, ledgerOf } from './rows.js'

/** Plays a rotation in simulated time. @param takes the seconds that each file really needs, in the order of their turns. */
async function play(takes: Record<string, number>, ledger: Ledger, { seconds = Infinity, jobs = 1 } = {}) {
  const env = new SimulatedEnv()
  const startMs = env.nowMs()
  const elapsed = () => (env.nowMs() - startMs) / 1000
  const recorded: Row[] = []
  const ended = rotate({
    files: Object.keys(takes),
    ledger,
    jobs,
    secondsLeft: () => seconds - elapsed(),
    async play(file, limitSeconds) {
      const seconds = Math.min(takes[file] ?? 0, limitSeconds)
      await sleep(env, seconds * 1000)
      const timedOut = seconds !== takes[file]
      return { ...aRow(file, { seconds, result: timedOut ? 'failed' : 'passed' }), timedOut }
    },
    record: (row) => recorded.push(row),
  }).then((left) => ({ left, seconds: elapsed() }))
  await runFor(env, 3600_000)
  return { recorded: recorded.map(({ file, result }) => `${file} ${result}`), ...(await ended) }
}

const lasted = (seconds: Record<string, number>) =>
  ledgerOf(...Object.entries(seconds).map(([file, seconds]) => aRow(file, { seconds })))

test('failed files run first, then new ones, then those that have waited longest', () => {
  const ledger = ledgerOf(
    aRow('fresh', { date: '2026-03-02T10:00Z' }),
    aRow('old', { date: '2026-03-02T09:59Z' }),
    aRow('red', { date: '2026-03-03T00:00Z', result: 'failed' }),
  )
  assert.deepEqual(inTurn(['fresh', 'old', 'new', 'red'], ledger), ['red', 'new', 'old', 'fresh'])
})

test('only a file that has failed plays its seed again', () => {
  const rows = [aRow('red', { result: 'failed' }), aRow('green'), undefined]
  assert.deepEqual(rows.map(failedSeed), [7, undefined, undefined])
})

test('without a limit, each file runs once, and several run at a time', async () => {
  assert.deepEqual(await play({ a: 300, b: 100, c: 100 }, ledgerOf(), { jobs: 2 }), {
    recorded: ['b passed', 'c passed', 'a passed'],
    left: [],
    seconds: 300,
  })
})

test('a file that does not fit the time that is left gives way to a shorter one', async () => {
  const takes = { a: 400, b: 400, c: 100 }
  assert.deepEqual(await play(takes, lasted(takes), { seconds: 600 }), {
    recorded: ['a passed', 'c passed'],
    left: ['b'],
    seconds: 500,
  })
})

test('a file that has never run starts if an average one would fit', async () => {
  assert.deepEqual(await play({ a: 100, b: 100 }, lasted({ x: 50, y: 150 }), { seconds: 200 }), {
    recorded: ['a passed'],
    left: ['b'],
    seconds: 100,
  })
})

test('the rotation ends in time, and a file that it interrupts keeps its row', async () => {
  assert.deepEqual(await play({ slow: 700, next: 10 }, lasted({ slow: 100, next: 10 }), { seconds: 600 }), {
    recorded: [],
    left: ['slow', 'next'],
    seconds: 600,
  })
})

test('a file fails after 15 minutes, and gets another turn in the next rotation', async () => {
  const expected = { recorded: ['hangs failed'], left: [], seconds: 900 }
  assert.deepEqual(await play({ hangs: Infinity }, ledgerOf()), expected)
  assert.deepEqual(await play({ hangs: Infinity }, lasted({ hangs: 900 }), { seconds: 960 }), expected)
})
