import assert from 'node:assert/strict'
import { test } from 'node:test'
import { measureWorkers } from '../../../bench/workers.js'

const workers = 20

test(`${workers} workers on three managers reconnect when the leader is killed, and no task is disturbed`, async (t) => {
  const figures = await measureWorkers(workers)
  t.diagnostic(JSON.stringify(figures))
  assert.equal(figures.disturbedTasks, 0)
})
