import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { EngineRequest } from '../../../../src/client/transport.js'
import { SimulatedEngine, SimWorld } from '../../../../src/worker/engine/index.js'
import { SimulatedEnv } from '../../../lib/fakes/simulated-env.js'

/** Engine requests of the stock CLI, other than swarm requests. `c` is a container, and `i` an image. */
const simulated = [
  'GET /_ping',
  'HEAD /_ping',
  'GET /version',
  'GET /info',
  'GET /system/df',
  'GET /containers/json?all=1',
  'GET /containers/c/json',
  'GET /containers/c/logs?stdout=1&tail=1',
  'POST /containers/c/start',
  'POST /containers/c/restart?t=0',
  'POST /containers/c/kill',
  'POST /containers/c/stop',
  'POST /containers/c/wait',
  'DELETE /containers/c',
  'POST /containers/prune',
  'GET /images/json',
  'POST /images/create?fromImage=i&tag=latest',
  'GET /images/i/json',
  'POST /images/i/tag?repo=j&tag=1',
  'DELETE /images/j:1',
  'POST /images/prune',
  'GET /distribution/i/json',
  'GET /volumes',
  'POST /volumes/create',
  'POST /volumes/prune',
  'GET /networks',
  'POST /networks/prune',
  'GET /plugins',
  'POST /build/prune',
]
const refused = [
  ...['exec', 'attach', 'pause', 'unpause', 'rename', 'update', 'resize'].map(
    (verb) => `POST /containers/c/${verb}`,
  ),
  ...['top', 'stats', 'changes', 'export', 'archive', 'attach/ws'].map((verb) => `GET /containers/c/${verb}`),
  'HEAD /containers/c/archive',
  'PUT /containers/c/archive',
  'POST /exec/e/start',
  'POST /exec/e/resize',
  'GET /exec/e/json',
  'POST /auth',
  'POST /build',
  'POST /session',
  'POST /grpc',
  'POST /commit',
  'GET /images/search?term=x',
  'GET /images/get?names=i',
  'GET /images/i/get',
  'GET /images/example.org/a/b:1/get',
  'POST /images/load',
  'GET /images/i/history',
  'POST /images/i/push',
  'PUT /volumes/v',
  'GET /plugins/privileges',
  'POST /plugins/pull',
  'POST /plugins/p/enable',
  'DELETE /plugins/p',
]

function open() {
  const env = new SimulatedEnv()
  const world = new SimWorld(env, { hostname: 'host1', cpus: 2, memoryBytes: 1e9 })
  const engine = new SimulatedEngine(env, world)
  const call = async (line: string, body?: unknown) => {
    const [method, path = ''] = line.split(' ')
    const response = engine.call({
      method: method as EngineRequest['method'],
      path,
      ...(body !== undefined && { body }),
    })
    await env.advanceAsync(60_000)
    const { status, body: text } = await response
    return { status, text: text.toString('utf8') }
  }
  return call
}

test('the simulated engine responds to the requests that it simulates', async () => {
  const call = open()
  await call('POST /images/create?fromImage=i&tag=latest')
  assert.equal((await call('POST /containers/create?name=c', { Image: 'i' })).status, 201)
  for (const line of simulated) {
    const { status, text } = await call(line, line.endsWith('/volumes/create') ? { Name: 'data' } : undefined)
    assert.ok(status < 400, `${line}: ${status} ${text}`)
  }
})

test('a container with a malformed configuration is refused with the reason', async () => {
  const call = open()
  await call('POST /images/create?fromImage=i&tag=latest')
  for (const [body, where] of [
    [undefined, 'the body'],
    [{}, 'the body'],
    [{ Image: 'i', Labels: { a: 1 } }, 'Labels'],
    [{ Image: 'i', HostConfig: { Mounts: 'all' } }, 'HostConfig.Mounts'],
  ] as const) {
    const { status, text } = await call('POST /containers/create?name=c', body)
    assert.equal(status, 400, text)
    assert.ok(text.includes(`cannot make a container of this: ${where}`), text)
  }
  assert.equal((await call('GET /containers/json?all=1')).text.trim(), '[]')
})

test('a simulated container starts only in existing networks', async () => {
  const call = open()
  await call('POST /images/create?fromImage=i&tag=latest')
  await call('POST /containers/create?name=c', { Image: 'i', HostConfig: { NetworkMode: 'n' } })
  const { status, text } = await call('POST /containers/c/start')
  assert.deepEqual([status, text.trim()], [404, '{"message":"network n not found"}'])
  const IPAM = { Config: [{ Subnet: '10.9.0.0/24', Gateway: '10.9.0.1' }] }
  await call('POST /networks/create', { Name: 'n', IPAM })
  assert.equal((await call('POST /containers/c/start')).status, 204)
  // This is how the CLI requests the default network.
  const inDefault = {
    HostConfig: { NetworkMode: 'default' },
    NetworkingConfig: { EndpointsConfig: { default: {} } },
  }
  await call('POST /containers/create?name=d', { Image: 'i', ...inDefault })
  assert.equal((await call('POST /containers/d/start')).status, 204)
})

test('filters select what lists show and prunes remove', async () => {
  const call = open()
  const filtered = (path: string, filters: object) =>
    `${path}${path.includes('?') ? '&' : '?'}filters=${encodeURIComponent(JSON.stringify(filters))}`
  const containers = async (filters: object) => {
    const { text } = await call(filtered('GET /containers/json?all=1', filters))
    return (JSON.parse(text) as { Names: string[] }[]).map(({ Names }) => Names[0]).join(' ')
  }
  await call('POST /images/create?fromImage=i&tag=latest')
  for (const [name, port] of Object.entries({ a: 8001, b: 8002, c: 8003 })) {
    const HostConfig = { PortBindings: { '80/tcp': [{ HostPort: `${port}` }] } }
    await call(`POST /containers/create?name=${name}`, { Image: 'i', Labels: { [name]: '1' }, HostConfig })
    await call(`POST /containers/${name}/start`)
  }
  assert.equal(await containers({ name: ['^a', '^/b'] }), '/b /a')
  assert.equal(await containers({ before: ['c'] }), '/b /a')
  assert.equal(await containers({ since: ['a'] }), '/c /b')
  assert.equal(await containers({ since: ['a'], before: ['c'] }), '/b')
  assert.equal(await containers({ publish: ['8002-8003'] }), '/c /b')
  assert.equal(await containers({ publish: ['80'] }), '')
  assert.equal(await containers({ expose: ['80/tcp'] }), '/c /b /a')
  assert.equal(await containers({ expose: ['80/udp'] }), '')

  for (const name of ['a', 'b', 'c']) await call(`POST /containers/${name}/stop`)
  await call(filtered('POST /containers/prune', { until: ['24h'] }))
  assert.equal(await containers({}), '/c /b /a')
  await call(filtered('POST /containers/prune', { 'label!': ['b'] }))
  assert.equal(await containers({}), '/b')

  const { status, text: refusal } = await call(filtered('GET /containers/json', { 'is-task': ['maybe'] }))
  assert.deepEqual([status, refusal.trim()], [400, `{"message":"invalid filter 'is-task=[maybe]'"}`])

  await call('POST /networks/create', { Name: 'idle' })
  const { text } = await call(filtered('GET /networks', { dangling: ['true'] }))
  assert.deepEqual(
    (JSON.parse(text) as { Name: string }[]).map(({ Name }) => Name),
    ['idle'],
  )
})

test('events can be filtered by one object', async () => {
  const call = open()
  await call('POST /volumes/create', { Name: 'data' })
  await call('POST /volumes/create', { Name: 'logs' })
  const until = Date.UTC(2026, 0, 1) / 1000 + 150
  const events = async (filters: object) => {
    const query = encodeURIComponent(JSON.stringify(filters))
    const { text } = await call(`GET /events?since=1&until=${until}&filters=${query}`)
    return text.split('\n').filter(Boolean).length
  }
  assert.equal(await events({ volume: ['data'] }), 1)
  assert.equal(await events({ service: ['data'] }), 0)
})

test('no plugin is ever found', async () => {
  const { status, text } = await open()('GET /plugins/vendor/p:1/json')
  assert.deepEqual([status, text.trim()], [404, '{"message":"plugin \\"vendor/p:1\\" not found"}'])
})

test('the simulated engine refuses all other requests, and suggests an alternative', async () => {
  const call = open()
  for (const line of refused) {
    const { status, text } = await call(line)
    assert.equal(status, 501, `${line}: ${text}`)
    assert.match(text, /the simulated engine has no .*: .*start skepd with --engine unix:\/\/\//, line)
  }
})
