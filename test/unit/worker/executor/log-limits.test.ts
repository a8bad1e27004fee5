import assert from 'node:assert/strict'
import { test } from 'node:test'
import { withLogLimit } from '../../../../src/worker/executor/dockerd/log-limits.js'

const docker = { limitBytes: 1000, rotates: true }
const plain = { Type: 'json-file', Config: {} }

test('a log in files gets a limit, unless the service or the engine has set one', () => {
  const limit = { 'max-size': '200', 'max-file': '5' }
  assert.deepEqual(withLogLimit(undefined, plain, docker), { ...plain, Config: limit })
  assert.deepEqual(withLogLimit({ ...plain, Config: { tag: 'a' } }, { Type: 'syslog' }, docker)?.Config, {
    tag: 'a',
    ...limit,
  })
  assert.deepEqual(withLogLimit({ Config: { 'max-file': '2' } }, plain, docker)?.Config, {
    'max-size': '500',
    'max-file': '2',
  })
  assert.deepEqual(withLogLimit(undefined, plain, { ...docker, rotates: false })?.Config, {
    'max-size': '1000',
  })
  for (const engine of [
    { Type: 'journald' },
    { Type: 'local' },
    { ...plain, Config: { 'max-size': '1g' } },
    { ...plain, Size: '10MB' },
  ])
    assert.equal(withLogLimit(undefined, engine, docker), undefined)
  const own = { ...plain, Config: { 'max-size': '-1' } }
  assert.equal(withLogLimit(own, plain, docker), own)
})
