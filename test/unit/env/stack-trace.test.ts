import assert from 'node:assert/strict'
import { test } from 'node:test'
import { stackTrace } from '../../../src/env/stack-trace.js'

test('a stack trace names the source file and its line', () => {
  const text = stackTrace(new Error('outer', { cause: new Error('inner') }))
  assert.match(text, /^Error: outer\n.*at .*test\/unit\/env\/stack-trace\.test\.ts:6:27/)
  assert.match(text, /\[cause\]: Error: inner\n.*at .*test\/unit\/env\/stack-trace\.test\.ts:6:55/)
})
