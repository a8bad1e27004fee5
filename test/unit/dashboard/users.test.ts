import assert from 'node:assert/strict'
import { test } from 'node:test'
import { formatCaller } from '../../../dashboard/src/model/users.js'

test('a login is put into words, and differs from a user of the same name', () => {
  assert.deepEqual(['login=root', 'root'].map(formatCaller), ['root on host', 'root'])
})
