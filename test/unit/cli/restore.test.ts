import assert from 'node:assert/strict'
import { test } from 'node:test'
import { restoreLost } from '../../../src/cli/volume/restore.js'
import { DaemonClient } from '../../../src/client/daemon-client.js'

test('--lost restores the data that has a backup, and names the rest', async (t) => {
  const backup = { name: 'db.1', lost: ['data', 'new'], saved: ['data'] }
  const requests: unknown[] = []
  t.mock.method(DaemonClient.prototype, 'json', (method: string, _path: string, options?: unknown) => {
    if (method === 'GET') return Promise.resolve({ backups: [backup] })
    requests.push(options)
    return Promise.reject(new Error('no room'))
  })
  const error = t.mock.method(console, 'error', () => undefined)
  const flags = { at: '', node: '', as: '', replica: '' }
  assert.equal(await restoreLost({ ...flags, host: 'unix:///unused.sock', format: 'text' }), 1)
  assert.deepEqual(requests, [{ json: { ...flags, names: ['data'], replica: 'db.1' } }])
  assert.deepEqual(
    error.mock.calls.map((call): unknown => call.arguments[0]),
    [
      'db.1: no room',
      "! db.1 still lacks data: see 'skep status'",
      "! db.1 still lacks new, which has no backup: see 'skep status'",
    ],
  )
})
