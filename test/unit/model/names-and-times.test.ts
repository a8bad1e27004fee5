import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  checkSecretOrConfigName,
  checkServiceOrNetworkName,
  randomName,
} from '../../../src/model/validation/names.js'
import { formatTime, parseTime, parseTimeNs } from '../../../src/model/text/time.js'
import { SimulatedEnv } from '../../lib/fakes/simulated-env.js'

test('names that Docker accepts are accepted', () => {
  for (const name of ['a', 'A-b_c9', 'a--_b', '0', 'a'.repeat(63)]) checkServiceOrNetworkName(name)
  for (const name of ['a', 'a.b-c_d', '9.9', 'a'.repeat(64)]) checkSecretOrConfigName(name)
})

test('names that Docker refuses are refused', () => {
  for (const name of ['', undefined, '-a', 'a-', 'a.b', 'a b', 'ä', 'a\n', 'a'.repeat(64)]) {
    assert.throws(() => checkServiceOrNetworkName(name), { code: 'InvalidArgument' })
  }
  for (const name of ['', undefined, '.a', 'a.', 'a/b', 'a'.repeat(65)]) {
    assert.throws(() => checkSecretOrConfigName(name), { code: 'InvalidArgument' })
  }
})

test('generated names are valid, and there are many', () => {
  const env = new SimulatedEnv(3)
  const names = Array.from({ length: 1000 }, () => randomName(env))
  for (const name of names) checkServiceOrNetworkName(name)
  assert.ok(new Set(names).size > 900)
})

test('formatted times have no trailing zeros', () => {
  assert.equal(formatTime(Date.UTC(2026, 10, 21, 5, 10, 26, 120)), '2026-11-21T05:10:26.12Z')
  assert.equal(formatTime(Date.UTC(2026, 10, 21, 5, 10, 20)), '2026-11-21T05:10:20Z')
  assert.equal(formatTime(undefined), '0001-01-01T00:00:00Z')
})

test('only RFC 3339 times are parsed', () => {
  assert.equal(parseTime('2026-11-21T05:10:26.123456789Z'), Date.UTC(2026, 10, 21, 5, 10, 26, 123))
  assert.equal(parseTime('2026-11-21T05:10:26+02:00'), Date.UTC(2026, 10, 21, 3, 10, 26))
  for (const text of ['', '2026', '2026-11-21', '21 Nov 2026', '2026-13-01T00:00:00Z']) {
    assert.equal(parseTime(text), undefined, text)
  }
})

test('a day that its month lacks is refused', () => {
  for (const day of ['2026-02-29', '2026-02-30', '2026-04-31', '2100-02-29']) {
    assert.equal(parseTime(`${day}T00:00:00Z`), undefined, day)
    assert.equal(parseTimeNs(`${day}T00:00:00.5Z`), undefined, day)
  }
  assert.equal(parseTime('2028-02-29T23:30:00-02:00'), Date.UTC(2028, 2, 1, 1, 30))
})
