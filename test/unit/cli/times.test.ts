import assert from 'node:assert/strict'
import { test } from 'node:test'
import { formatAge, formatRelativeTime, parseMomentMs, timeOrDay } from '../../../src/cli/times.js'

test('an age counts back from now, and a time or a day stays', () => {
  const nowMs = Date.parse('2027-01-08T09:00:00Z')
  for (const age of ['24h', '1d', '0.5d12h']) assert.equal(timeOrDay(age, nowMs), '2027-01-07T09:00:00Z')
  for (const text of ['2027-01-07', '2027-01-07T12:00:00+01:00']) assert.equal(timeOrDay(text, nowMs), text)
})

test('a time without a zone is local, as in Docker, with the offset of its own day', (t) => {
  const { TZ: before } = process.env
  t.after(() => (before === undefined ? delete process.env['TZ'] : (process.env['TZ'] = before)))
  process.env['TZ'] = 'Europe/Berlin'
  assert.equal(timeOrDay('2027-01-05T10:00:00'), '2027-01-05T09:00:00Z')
  assert.equal(timeOrDay('2027-07-05 10:00:00.25'), '2027-07-05T08:00:00.25Z')
  assert.equal(parseMomentMs('2027-01-05T10:00', 0), Date.parse('2027-01-05T09:00:00Z'))
})

test('any other text is refused, so that an unset variable never chooses a backup', () => {
  for (const text of ['', 'yesterday', '-1h', '2027-13-01', '999999999d'])
    assert.throws(() => timeOrDay(text), /must be like 24h/, text)
})

test("a table's times have Docker's words and thresholds", () => {
  const time = '2027-01-07T12:00:00Z'
  const after = (seconds: number) => Date.parse(time) + seconds * 1000
  assert.deepEqual(
    [-5, 59, 60, 120, 5399, 5400, 48 * 3600, 14 * 86_400].map((seconds) => formatAge(time, after(seconds))),
    [
      'Less than a second',
      '59 seconds',
      'About a minute',
      '2 minutes',
      'About an hour',
      '2 hours',
      '2 days',
      '2 weeks',
    ].map((age) => `${age} ago`),
  )
  assert.equal(formatRelativeTime(time, after(-3600)), 'in about an hour')
  assert.equal(formatAge(undefined), '-')
})
