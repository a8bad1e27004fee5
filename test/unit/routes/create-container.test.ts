import assert from 'node:assert/strict'
import { test } from 'node:test'
import { testApp } from './fake-backend.js'

const headers = { 'content-type': 'application/json' }

test('a container gets all its networks and its MAC address even on an older engine', async (t) => {
  const { app, engine } = testApp()
  t.after(() => app.close())
  let connected = 200
  engine.respond = ({ method, path }) => {
    if (path.endsWith('/connect')) return { status: connected, json: { message: 'no' } }
    if (method === 'DELETE') return { status: 204 }
    return path.startsWith('/containers/create')
      ? { status: 201, json: { Id: 'c1' } }
      : { status: 200, json: [] }
  }
  const back = { Aliases: ['db'] }
  const front = { MacAddress: '02:42:ac:11:00:09' }
  const body = {
    Image: 'busybox',
    HostConfig: { NetworkMode: 'front' },
    NetworkingConfig: { EndpointsConfig: { back, front } },
  }
  const create = async () => {
    engine.calls.length = 0
    const url = '/containers/create?name=x'
    const { statusCode } = await app.inject({ method: 'POST', url, headers, payload: JSON.stringify(body) })
    const changes = engine.calls.filter(({ method }) => method !== 'GET')
    return { statusCode, changes: changes.map(({ path, body: sent }) => [path, sent]) }
  }
  const made = [
    [
      '/containers/create?name=x',
      { ...body, MacAddress: front.MacAddress, NetworkingConfig: { EndpointsConfig: { front } } },
    ],
    ['/networks/back/connect', { Container: 'c1', EndpointConfig: back }],
  ]
  assert.deepEqual(await create(), { statusCode: 201, changes: made })
  connected = 404
  assert.deepEqual(await create(), {
    statusCode: 404,
    changes: [...made, ['/containers/c1?force=1&v=1', undefined]],
  })
  Object.assign(engine, { apiVersion: '1.44' })
  assert.deepEqual((await create()).changes, [])
  assert.equal(engine.passed.length, 1)
})

test('a standalone container with the label skep.api is refused, because it would get the full API', async (t) => {
  const { app, engine } = testApp()
  t.after(() => app.close())
  const payload = JSON.stringify({ Image: 'traefik', Labels: { 'skep.api': 'discover' } })
  const { statusCode, body } = await app.inject({
    method: 'POST',
    url: '/containers/create',
    headers,
    payload,
  })
  assert.equal(statusCode, 400)
  assert.match(body, /skep.api is a label of services/)
  assert.equal(engine.passed.length, 0)
})
