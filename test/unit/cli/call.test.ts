import assert from 'node:assert/strict'
import { test } from 'node:test'
import { call } from '../../../src/routes/call.js'
import { replyTo } from '../../lib/api/replies.js'

const replying = (reply: unknown) => ({ json: () => Promise.resolve(reply) })

test('a call escapes the ID and the query, and leaves out undefined parameters', async () => {
  const paths: string[] = []
  const api = {
    json: (_: string, path: string) => {
      paths.push(path)
      return Promise.resolve([])
    },
  }
  await call(api, 'DELETE /services/{id}', { id: '../$& x' })
  await call(api, 'GET /services', { query: { filters: { name: ['a&b'] }, status: undefined } })
  assert.deepEqual(paths, [
    '/services/..%2F%24%26%20x',
    '/services?filters=%7B%22name%22%3A%5B%22a%26b%22%5D%7D',
  ])
})

test('a reply of the wrong shape fails with the route and the field', async () => {
  await assert.rejects(
    call(replying({ UnlockKey: 1 }), 'GET /swarm/unlockkey'),
    /unexpected response to GET \/swarm\/unlockkey: \/UnlockKey must be string/,
  )
  await assert.rejects(call(replying(undefined), 'GET /skep/v1/status'), /unexpected response/)
})

test('a reply may have new words and fields, and null where the schema allows it', async () => {
  const user = replyTo('GET /skep/v1/whoami', { role: 'auditor', team: 'a' })
  assert.equal(await call(replying(user), 'GET /skep/v1/whoami'), user)
  const created = { ID: 'a', Warnings: null }
  assert.equal(await call(replying(created), 'POST /services/create', { json: {} }), created)
})
