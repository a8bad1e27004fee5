import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  isRenewalTime,
  periodMs,
  preferredSlot,
} from '../../../../../src/worker/dataplane/encryption/slots.js'

const hourMs = 3_600_000

test('the traffic moves to the other slot every 12 hours, on all nodes at the same time', () => {
  const startMs = 1000 * periodMs
  assert.equal(preferredSlot(startMs), 0)
  assert.equal(preferredSlot(startMs + 12 * hourMs - 1), 0)
  assert.equal(preferredSlot(startMs + 12 * hourMs), 1)
  assert.equal(preferredSlot(startMs + 24 * hourMs), 0)
})

test('no key changes within an hour of a slot switch, and each node has time to change its key', () => {
  for (const spread of [0, 0.5, 0.999]) {
    const hours = Array.from({ length: 12 }, (_, hour) => isRenewalTime(hour * hourMs, spread))
    assert.equal(hours[0], false)
    assert.equal(hours[10], true)
    assert.equal(isRenewalTime(11 * hourMs, spread), false)
  }
  assert.equal(isRenewalTime(2 * hourMs, 0), true)
  assert.equal(isRenewalTime(2 * hourMs, 0.5), false)
})
