import assert from 'node:assert/strict'
import { test } from 'node:test'
import { scheduleText } from '../../../dashboard/src/model/cron.js'

test('a usual schedule is put into words', () => {
  const texts = {
    '@daily': 'every day at 00:00 UTC',
    '5 0,12 * * *': 'every day at 00:05 and 12:05 UTC',
    '0 5 * * 3,7': 'every Wednesday and Sunday at 05:00 UTC',
    '30 2 * * 1-5': 'Monday to Friday at 02:30 UTC',
    '@monthly': 'on day 1 of each month at 00:00 UTC',
    '* * * * *': 'every minute',
    '*/5 * * * *': 'every 5 minutes',
    '10 */6 * * *': 'every 6 hours',
  }
  for (const [schedule, text] of Object.entries(texts)) assert.equal(scheduleText(schedule), text)
})

test('a schedule that these words would get wrong stays as it is', () => {
  for (const schedule of ['*/7 * * * *', '*/5 3 * * *', '0 * * * 1', '0 3 1 * 1', '0 3 * 6 *', '0 3 * * 1#2'])
    assert.equal(scheduleText(schedule), `${schedule} (UTC)`)
})
