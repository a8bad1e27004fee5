import assert from 'node:assert/strict'
import { test } from 'node:test'
import { TrafficHour } from '../../../../src/features/https/worker/traffic-meter.js'

const minuteMs = 60_000
const counts = { requests: 10, errors: 1, redirectedOrRefused: 0, longestWaitMs: 0 }

test('steady traffic gives equal minutes at any moment, and at most an hour of them', () => {
  const hour = new TrafficHour(0)
  for (let ms = 0; ms < 63 * minuteMs; ms += 5000) {
    hour.add(counts, ms)
    if (ms >= 60 * minuteMs) assert.deepEqual(hour.read(ms).requests, Array(60).fill(120))
  }
})

test('the history begins with the site, and a quiet minute counts 0', () => {
  const hour = new TrafficHour(10 * minuteMs)
  hour.add(counts, 11 * minuteMs)
  assert.deepEqual(hour.read(13 * minuteMs), { requests: [0, 10, 0, 0], errors: [0, 1, 0, 0] })
  assert.deepEqual(hour.read(72 * minuteMs).requests, Array(60).fill(0))
})
