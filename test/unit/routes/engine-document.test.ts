import assert from 'node:assert/strict'
import { test } from 'node:test'
import { engineOperations } from '../../../src/routes/schema/engine/index.js'
import { testApp } from './fake-backend.js'

// This request violates every schema: it has an unknown field and parameter, wrong types, and unusual white space.
const body = '{ "NewMember": {"a":1.0},\n  "Image": 7, "Cmd": "sh" }'
const query = '?new-argument=1&all=perhaps&t='

test('every documented operation of the engine reaches it byte for byte', async (t) => {
  const { app, engine } = testApp()
  t.after(() => app.close())
  // Before a prune, skepd looks for what services need.
  engine.respond = ({ path }) => {
    if (path === '/volumes') return { status: 200, json: { Volumes: [] } }
    return ['/images/json', '/containers/json?all=1'].includes(path) ? { status: 200, json: [] } : undefined
  }
  for (const { route: name } of Object.values(engineOperations)) {
    const [method = '', template = ''] = name.split(' ')
    const path = template.replace('{id}', 'registry.local%2Fa:b') + query
    const hasBody = method === 'POST' || method === 'PUT'
    const response = await app.inject({
      method: method as 'GET',
      url: `/v1.41${path}`,
      ...(hasBody && { headers: { 'content-type': 'application/json' }, payload: body }),
    })
    assert.equal(response.headers['x-engine'], 'fake', `${name}: ${response.body}`)
    const passed = { method, path, apiVersion: '1.41', body: hasBody ? body : '' }
    assert.deepEqual(engine.passed.at(-1), passed)
  }
})
