import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fromDer, decodeText, time, decodeTime, toDer } from '../../../src/ca/der.js'
import { seededRandom } from '../../lib/fakes/simulated-env.js'

test('dates agree with those of JavaScript', () => {
  const random = seededRandom(1)
  const edges = [
    '1949-12-31T23:59:59Z',
    '1950-01-01T00:00:00Z',
    '1969-12-31T23:59:59Z',
    '1970-01-01T00:00:00Z',
  ]
  edges.push('2000-02-29T12:00:00Z', '2049-12-31T23:59:59Z', '2050-01-01T00:00:00Z', '2100-02-28T23:59:59Z')
  const moments = edges.map((text) => Date.parse(text))
  for (let n = 0; n < 5000; n++) moments.push(Math.floor((random() * 400 - 100) * 31_556_952) * 1000)
  for (const unixMs of moments) {
    const expected = new Date(unixMs)
      .toISOString()
      .replace(/\.000Z$/, 'Z')
      .replace(/[-:T]/g, '')
    const hasCentury = expected < '1950' || expected >= '2050'
    assert.equal(decodeText(time(unixMs)), expected.slice(hasCentury ? 0 : 2))
    assert.equal(decodeTime(fromDer(toDer(time(unixMs)))), unixMs)
  }
})

test('a date that does not exist is refused', () => {
  const read = (digits: string) => decodeTime(fromDer(Buffer.from(`\x17\x0d${digits}`)))
  for (const digits of ['260229000000Z', '261301000000Z', '260001000000Z', '260101240000Z', '260101000060Z'])
    assert.throws(() => read(digits), /no such date/, digits)
  assert.equal(read('240229000000Z'), Date.UTC(2024, 1, 29))
})
