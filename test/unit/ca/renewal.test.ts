import assert from 'node:assert/strict'
import { test } from 'node:test'
import { renewalDelayMs } from '../../../src/ca/renewal.js'
import { SimulatedEnv } from '../../lib/fakes/simulated-env.js'

const hourMs = 3_600_000

test('a certificate is renewed between half and four fifths of its lifetime', () => {
  const env = new SimulatedEnv(11)
  const nowMs = env.nowMs()
  const lifetime = { notBeforeMs: nowMs, notAfterMs: nowMs + 100 * hourMs }
  const delays = Array.from({ length: 2000 }, () => renewalDelayMs(env, lifetime))
  assert.ok(Math.min(...delays) >= 50 * hourMs)
  assert.ok(Math.max(...delays) < 80 * hourMs)
  // The delays cover the whole window.
  assert.ok(Math.min(...delays) < 51 * hourMs && Math.max(...delays) > 79 * hourMs)
})

test('an overdue renewal is due at once', () => {
  const env = new SimulatedEnv()
  const nowMs = env.nowMs()
  assert.equal(renewalDelayMs(env, { notBeforeMs: nowMs - 90 * hourMs, notAfterMs: nowMs + 10 * hourMs }), 0)
  assert.equal(renewalDelayMs(env, { notBeforeMs: nowMs - 9 * hourMs, notAfterMs: nowMs - hourMs }), 0)
  assert.equal(renewalDelayMs(env, { notBeforeMs: nowMs, notAfterMs: nowMs + 1000 }), 0)
})

test('a clock that is behind the start of the certificate does not delay the renewal further', () => {
  const env = new SimulatedEnv()
  const notBeforeMs = env.nowMs() + 1000 * hourMs
  const delayMs = renewalDelayMs(env, { notBeforeMs, notAfterMs: notBeforeMs + 100 * hourMs })
  assert.ok(delayMs >= 50 * hourMs && delayMs < 80 * hourMs)
})
