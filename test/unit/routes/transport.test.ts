import assert from 'node:assert/strict'
import { describe, test, type TestContext } from 'node:test'
import type { InjectOptions } from 'fastify'
import { SwarmError } from '../../../src/model/errors.js'
import { testApp, type TestApp } from './fake-backend.js'

const json = { 'content-type': 'application/json' }

async function started(t: TestContext): Promise<TestApp> {
  const tested = testApp()
  t.after(() => tested.app.close())
  await tested.app.ready()
  return tested
}

const standardHeaders = {
  'api-version': '1.56',
  ostype: 'linux',
  server: 'Docker/0.1.0 (linux)',
  'docker-experimental': 'false',
}

function pick(headers: Readonly<Record<string, unknown>>): object {
  return Object.fromEntries(Object.keys(standardHeaders).map((name) => [name, headers[name]]))
}

describe('what all routes have in common', () => {
  test('responses have the standard headers and exact content type, with or without a version prefix', async (t) => {
    const { app } = await started(t)
    for (const url of ['/nodes', '/v1.24/nodes', '/v1.41/nodes', '/v1.56/nodes', '/v1.40.3/nodes']) {
      const response = await app.inject(url)
      assert.equal(response.statusCode, 200, url)
      assert.deepEqual(pick(response.headers), standardHeaders)
      assert.equal(response.headers['content-type'], 'application/json')
      assert.equal(response.body, '[]\n')
    }
  })

  test('unsupported API versions are rejected', async (t) => {
    const { app } = await started(t)
    const { 'docker-experimental': _missing, ...gateHeaders } = standardHeaders
    for (const path of ['nodes', '_ping', 'containers/json']) {
      const old = await app.inject(`/v1.23/${path}`)
      assert.equal(old.statusCode, 400)
      assert.equal(old.headers['content-type'], 'text/plain; charset=utf-8')
      assert.equal(old.headers['x-content-type-options'], 'nosniff')
      assert.equal(
        old.body,
        'client version 1.23 is too old. Minimum supported API version is 1.24, please upgrade your client to a newer version\n',
      )
      const young = await app.inject(`/v1.57/${path}`)
      assert.equal(young.statusCode, 400)
      assert.deepEqual(young.json(), {
        message: 'client version 1.57 is too new. Maximum supported API version is 1.56',
      })
      assert.deepEqual(pick(young.headers), { ...gateHeaders, 'docker-experimental': undefined })
    }
  })

  test('a route is rejected in API versions that predate it', async (t) => {
    const { app } = await started(t)
    for (const [method, url, since] of [
      ['GET', '/secrets', '1.25'],
      ['POST', '/configs/create', '1.30'],
      ['GET', '/distribution/a/b/json', '1.30'],
      ['POST', '/networks/prune', '1.25'],
    ] as const) {
      const response = await app.inject({ method, url: `/v1.24${url}?x=1` })
      assert.equal(response.statusCode, 400, url)
      assert.deepEqual(response.json(), { message: `${method} ${url} requires minimum API version ${since}` })
    }
  })

  test('unknown paths and methods are rejected', async (t) => {
    const { app } = await started(t)
    for (const [method, url] of [
      ['GET', '/nosuch'],
      ['GET', '/v1.41/nosuch'],
      ['GET', '/vfoo/nodes'],
      ['GET', '/v1.99/nosuch'],
      ['PUT', '/v1.41/nodes'],
      ['HEAD', '/nodes'],
      ['GET', '/services/'],
      ['GET', '/nodes/a/b'],
      ['GET', '/skep/v1/anything'],
      ['POST', '/secrets'],
    ] as const) {
      const response = await app.inject({ method, url })
      assert.equal(response.statusCode, 404, url)
      const facts = url.startsWith('/skep/') ? ',"code":"NotFound","details":{}' : ''
      if (method !== 'HEAD') assert.equal(response.body, `{"message":"page not found"${facts}}\n`, url)
      assert.equal(response.headers['content-type'], 'application/json')
      assert.equal(response.headers['api-version'], undefined)
    }
  })

  test('non-canonical paths are redirected', async (t) => {
    const { app } = await started(t)
    const response = await app.inject('//v1.41/nodes?a=b')
    assert.equal(response.statusCode, 301)
    assert.equal(response.headers.location, '/v1.41/nodes?a=b')
  })

  test('OPTIONS succeeds on any path', async (t) => {
    const { app } = await started(t)
    for (const url of ['/v1.41/nodes', '/whatever']) {
      const response = await app.inject({ method: 'OPTIONS', url })
      assert.equal(response.statusCode, 200)
      assert.equal(response.body, '')
      assert.deepEqual(pick(response.headers), standardHeaders)
    }
  })

  test('an unexpected error is a 500 with its text', async (t) => {
    const { app, swarm } = await started(t)
    swarm.manager = () => Promise.reject(new TypeError('boom'))
    const response = await app.inject('/nodes')
    assert.equal(response.statusCode, 500)
    assert.equal(response.body, '{"message":"boom"}\n')
  })

  test('a node that is not a manager rejects manager-only requests', async (t) => {
    const { app, swarm } = await started(t)
    swarm.refusal = new SwarmError('Unavailable', 'This node is not a swarm manager.')
    const requests: InjectOptions[] = [
      ...['/swarm', '/nodes', '/nodes/x', '/services', '/tasks', '/secrets', '/configs'].map((url) => ({
        url,
      })),
      { method: 'POST', url: '/services/create', headers: json, payload: '{"Name":"x"}' },
      { method: 'DELETE', url: '/secrets/x' },
    ]
    for (const request of requests) {
      const response = await app.inject(request)
      assert.equal(response.statusCode, 503, JSON.stringify(request))
      assert.deepEqual(response.json(), { message: 'This node is not a swarm manager.' })
    }
    // Filters are validated before the manager check, except for tasks.
    const filters = encodeURIComponent('{"zz":["a"]}')
    for (const kind of ['nodes', 'services', 'secrets', 'configs']) {
      assert.equal((await app.inject(`/${kind}?filters=${filters}`)).statusCode, 400, kind)
    }
    assert.equal((await app.inject(`/tasks?filters=${filters}`)).statusCode, 503)
  })
})

describe('ping', () => {
  test('GET and HEAD respond in every node state', async (t) => {
    const { app, swarm } = await started(t)
    for (const [state, controlAvailable, header] of [
      ['inactive', false, 'inactive'],
      ['pending', false, 'pending'],
      ['error', false, 'error'],
      ['locked', false, 'locked'],
      ['active', false, 'active/worker'],
      ['active', true, 'active/manager'],
    ] as const) {
      swarm.state = { ...swarm.state, state, controlAvailable }
      for (const method of ['GET', 'HEAD'] as const) {
        const response = await app.inject({ method, url: '/_ping' })
        assert.equal(response.statusCode, 200)
        assert.equal(response.body, method === 'GET' ? 'OK' : '')
        assert.equal(response.headers['content-length'], method === 'GET' ? '2' : '0')
        assert.equal(response.headers.swarm, header)
        assert.equal(response.headers['content-type'], 'text/plain; charset=utf-8')
        assert.equal(response.headers['cache-control'], 'no-cache, no-store, must-revalidate')
        assert.equal(response.headers.pragma, 'no-cache')
        assert.equal(response.headers['builder-version'], '2')
      }
    }
  })
})

describe('bodies', () => {
  test('missing bodies and wrong content types', async (t) => {
    const { app } = await started(t)
    const create = async (options: InjectOptions) => {
      const response = await app.inject({ method: 'POST', url: '/services/create', ...options })
      return `${response.statusCode} ${response.json<{ message: string }>().message}`
    }
    assert.equal(await create({}), '400 mismatched Runtime and *Spec fields')
    assert.equal(await create({ headers: json, payload: '' }), '400 mismatched Runtime and *Spec fields')
    assert.equal(
      await create({ headers: { 'content-type': 'text/plain' }, payload: '{}' }),
      "400 unsupported Content-Type header (text/plain): must be 'application/json'",
    )
    assert.equal(
      await create({ headers: { 'content-type': 'a b/c' }, payload: '{}' }),
      '400 malformed Content-Type header (a b/c): mime: expected token',
    )
    assert.equal(await create({ headers: json, payload: '{}{}' }), '400 unexpected content after JSON')
  })

  test('bodies over the limit', async (t) => {
    const { app } = testApp(undefined, { bodyLimitBytes: 1000 })
    t.after(() => app.close())
    const payload = JSON.stringify({ Name: 'x'.repeat(2000) })
    const response = await app.inject({ method: 'POST', url: '/services/create', headers: json, payload })
    assert.equal(response.statusCode, 413)
    assert.deepEqual(response.json(), { message: 'request body is too large: the limit is 1000 bytes' })
  })
})
