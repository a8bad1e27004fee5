import assert from 'node:assert/strict'
import { test } from 'node:test'
import { hideValues } from '../../../../src/model/text/hide-values.js'

test('a short value is hidden behind a flag of one letter, but not inside a word', () => {
  assert.equal(hideValues('-phunter2', ['hunter2']), '-p(hidden)')
  assert.equal(hideValues('mysqladmin -phunter2 ping', ['hunter2']), 'mysqladmin -p(hidden) ping')
  assert.equal(hideValues('--port my-port -ports', ['ort']), '--port my-port -ports')
})
