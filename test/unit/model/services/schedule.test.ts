import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseSchedule } from '../../../../src/model/services/schedule.js'

test('the next time does not depend on earlier look-ups', () => {
  const cronSchedule = parseSchedule({ schedule: '* * * * *', timezone: 'UTC' })
  assert.deepEqual(
    [0, 59_999, 60_000, 60_001, 59_999].map((ms) => cronSchedule.after(ms)),
    [60_000, 60_000, 120_000, 120_000, 60_000],
  )
})
