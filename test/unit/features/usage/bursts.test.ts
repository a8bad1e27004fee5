import assert from 'node:assert/strict'
import { test } from 'node:test'
import { findBursts } from '../../../../src/features/usage/bursts.js'
import { SampleHistory } from '../../../../src/features/usage/history.js'

const minuteMs = 60_000

/** Describes the bursts in two hours of a site, in a graph with steps of five minutes. */
function listBursts(requests: number, countErrors: (minute: number) => number): readonly string[] {
  const history = new SampleHistory()
  for (let minute = 0; minute < 120; minute++)
    history.add(minute * minuteMs, new Map([['web', { requests, errors: countErrors(minute) }]]))
  return findBursts(history, 'web', { startMs: 0, stepMs: 5 * minuteMs, steps: 24 }).map(
    ({ startMs, endMs, errors }) => `${errors} from ${startMs / minuteMs} to ${endMs / minuteMs}`,
  )
}

test("a burst has the time of its minute, and a busy site's steady errors are none", () => {
  assert.deepEqual(
    listBursts(1000, (minute) => (minute === 52 ? 150 : 10)),
    ['150 from 52 to 53'],
  )
})

test('a short pause does not end a burst', () => {
  assert.deepEqual(
    listBursts(3, (minute) => ([10, 11, 15, 40].includes(minute) ? 3 : 0)),
    ['9 from 10 to 16', '3 from 40 to 41'],
  )
})
