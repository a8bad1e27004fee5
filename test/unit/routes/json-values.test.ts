import assert from 'node:assert/strict'
import { test } from 'node:test'
import { JsonValueCounter } from '../../../src/routes/http/json-values.js'

test('JSON values are counted across chunks, and inside strings only escapes count', () => {
  const text = Buffer.from(JSON.stringify({ a: ['",[{\\', 1], b: {} }))
  for (let at = 0; at < text.length; at++) {
    const values = new JsonValueCounter()
    values.add(text.subarray(0, at))
    values.add(text.subarray(at))
    assert.equal(values.count, 5.5)
  }
})
