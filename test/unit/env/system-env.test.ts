import assert from 'node:assert/strict'
import { test } from 'node:test'
import { silentLog } from '../../../src/env/log.js'
import { systemEnv } from '../../../src/env/system.js'

test('a timer of more than 24 days neither fires at once nor early', (t) => {
  t.mock.timers.enable({ apis: ['setTimeout'] })
  const env = systemEnv(silentLog)
  const dayMs = 86_400_000
  const advance = (days: number) => {
    for (let day = 0; day < days; day++) t.mock.timers.tick(dayMs)
  }
  let fired = 0
  env.after(60 * dayMs, () => fired++)
  const cancel = env.after(60 * dayMs, () => fired++)
  advance(30)
  cancel()
  advance(29)
  assert.equal(fired, 0)
  advance(2)
  assert.equal(fired, 1)
})
