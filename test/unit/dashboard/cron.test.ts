import assert from 'node:assert/strict'
import { test } from 'node:test'
import { formatSchedule } from '../../../dashboard/src/model/cron.js'

test('a schedule is put into words', () => {
  const texts = {
    '@daily': 'At 00:00, every day',
    '0 3 * * MON': 'At 03:00, only on Monday',
    '0 5 * * 3,7': 'At 05:00, only on Wednesday and Sunday',
    '30 2 * * 1-5': 'At 02:30, Monday through Friday',
    '10 */6 * * *': 'At 10 minutes past the hour, every 6 hours, every day',
    '0 3 1 * 1': 'At 03:00, on day 1 of the month, and on Monday',
    '0 3 * * 1#2': 'At 03:00, on the second Monday of the month',
    '0 3 L * *': 'At 03:00, on the last day of the month',
  }
  for (const [schedule, text] of Object.entries(texts))
    assert.equal(formatSchedule(schedule), `${text} (UTC)`)
})

test('a step that gives uneven pauses shows its minutes', () => {
  assert.match(formatSchedule('*/7 * * * *'), /49, and 56 minutes past the hour/)
})

test('a schedule that has no wording stays as it is', () => {
  assert.equal(formatSchedule('0 3 1 * +1', 'Europe/Berlin'), '0 3 1 * +1 (Europe/Berlin)')
})
