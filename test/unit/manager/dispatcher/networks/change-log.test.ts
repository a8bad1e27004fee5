import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ChangeLog } from '../../../../../src/manager/dispatcher/networks/change-log.js'

test('a change log returns the changes since a revision, or undefined if it has dropped them', () => {
  const log = new ChangeLog(10)
  assert.deepEqual(log.since(10), new Set())
  assert.equal(log.since(9), undefined)
  log.note(11, 'a')
  log.note(11, 'b')
  log.note(12, 'a')
  assert.deepEqual(log.since(10), new Set(['a', 'b']))
  assert.deepEqual(log.since(11), new Set(['a']))
  assert.deepEqual(log.since(12), new Set())
  for (let revision = 13; revision <= 1034; revision++) log.note(revision, 'c')
  assert.equal(log.since(10), undefined)
  assert.deepEqual(log.since(600), new Set(['c']))
})
