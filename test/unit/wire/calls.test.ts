import assert from 'node:assert/strict'
import { test } from 'node:test'
import { megabytes } from '../../../src/wire/rpc/index.js'
import { allCalls } from '../../lib/calls.js'

test('each call has its own name and finite limits, and the replies of nodes are small', async () => {
  const calls = await allCalls()
  assert.equal(new Set(calls.map(({ name }) => name)).size, calls.length)
  for (const { name, limits, servedBy, callers } of calls) {
    assert.ok(
      Object.values(limits).every((limit) => Number.isFinite(limit) && limit > 0),
      name,
    )
    if (servedBy === 'node') assert.ok(limits.replyBytes <= 4 * megabytes, name)
    if (callers === 'anyone') assert.ok(limits.requestBytes <= 16 * 1024, name)
    else if (callers.some((role) => role !== 'manager')) assert.ok(limits.requestBytes <= 256 * 1024, name)
  }
})
