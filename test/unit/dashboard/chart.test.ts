import assert from 'node:assert/strict'
import { test } from 'node:test'
import { traceValues } from '../../../dashboard/src/model/chart.js'

test('a graph has a gap where values are missing, and a single value is as wide as its step', () => {
  assert.deepEqual(traceValues([0, 54, null, 54], 100), {
    line: 'M0,100.0 0.5,100.0 1.5,50.0 2,50.0M3,50.0 3.5,50.0 4,50.0',
    area: 'M0,100L0,100.0 0.5,100.0 1.5,50.0 2,50.0V100ZM3,100L3,50.0 3.5,50.0 4,50.0V100Z',
  })
})
