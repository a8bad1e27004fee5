import assert from 'node:assert/strict'
import { test } from 'node:test'
import { wrapStatusLine } from '../../../src/cli/status/text.js'

test('a row of the status continues in its last column, or further left if a word needs the room', () => {
  assert.deepEqual(wrapStatusLine('web   pending   no suitable node since 2027-01-03T02:07:20Z', 30), [
    'web   pending   no suitable',
    '                node since',
    '          2027-01-03T02:07:20Z',
  ])
})

test('a sentence of the status breaks between words, but not inside a quoted command', () => {
  assert.deepEqual(wrapStatusLine("! web's node is down: run 'skep volume restore data', or wait", 32), [
    "! web's node is down: run",
    "  'skep volume restore data', or",
    '  wait',
  ])
})

test('a command and a line of a log stay whole', () => {
  for (const line of ['      skep volume restore shop_data', '  | Error: relation notes does not exist'])
    assert.deepEqual(wrapStatusLine(line, 20), [line])
})
