import assert from 'node:assert/strict'
import dns, { type LookupAddress } from 'node:dns'
import { test } from 'node:test'
import { systemWeb } from '../../src/env/web.js'

const request = { method: 'GET', url: 'http://ca.test:1/', headers: {} }

test('a request says why each address of a name has failed', async (t) => {
  const addresses = ['127.0.0.1', '127.0.0.2'].map((address) => ({ address, family: 4 }))
  t.mock.method(
    dns,
    'lookup',
    (_name: string, _options: object, done: (error: null, all: LookupAddress[]) => void) =>
      setImmediate(done, null, addresses),
  )
  await assert.rejects(systemWeb.request(request, new AbortController().signal), {
    message: 'connect ECONNREFUSED 127.0.0.1:1, connect ECONNREFUSED 127.0.0.2:1',
  })
})

test('an aborted request fails with the reason of its signal', async (t) => {
  t.mock.method(dns, 'lookup', () => undefined)
  const abort = new AbortController()
  const response = systemWeb.request(request, abort.signal)
  abort.abort(new Error('too late'))
  await assert.rejects(response, { message: 'too late' })
})
