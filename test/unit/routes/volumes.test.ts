import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { inactive, testApp, type Responder } from './fake-backend.js'

const local = { Name: 'local', Driver: 'local', Mountpoint: '', Scope: 'local' }
const spec = { AccessMode: { MountVolume: {} } }

/** Responds like an engine that has one volume. */
const engineResponse: Responder = ({ method, path }) => {
  if (path.startsWith('/volumes?') || path === '/volumes')
    return { status: 200, json: { Volumes: [local], Warnings: null } }
  if (path === '/volumes/create') return { status: 201, json: local }
  if (path.startsWith('/volumes/local')) return { status: method === 'DELETE' ? 204 : 200, json: local }
  if (method === 'DELETE' && path.includes('force=1')) return { status: 204 }
  return { status: 404, json: { message: 'get it: no such volume' } }
}

function setUp(t: TestContext) {
  const tested = testApp()
  const { app, engine } = tested
  t.after(() => app.close())
  engine.respond = engineResponse
  const call = async (method: 'GET' | 'POST' | 'PUT' | 'DELETE', url: string, body?: object) => {
    const payload = body === undefined ? {} : { payload: JSON.stringify(body) }
    const headers = { 'content-type': 'application/json' }
    const response = await app.inject({ method, url, headers, ...payload })
    const json = response.body.startsWith('{') ? response.json<Record<string, unknown>>() : undefined
    return { status: response.statusCode, body: response.body, json }
  }
  return { ...tested, call }
}

test('the forced removal of a missing volume has the status of any other removal', async (t) => {
  const { call } = setUp(t)
  assert.equal((await call('DELETE', '/volumes/missing?force=1')).status, 204)
})

test('without cluster volumes, the engine handles all volume requests', async (t) => {
  const { call, engine } = setUp(t)
  assert.equal((await call('GET', '/volumes')).body, 'from the engine')
  assert.equal((await call('GET', '/volumes/a/b')).body, 'from the engine')
  assert.equal((await call('DELETE', '/volumes/local?force=1')).status, 204)
  assert.equal(engine.calls.at(-1)?.path, '/volumes/local?force=1')
  assert.equal((await call('POST', '/v1.41/volumes/prune')).body, 'from the engine')
  const made = await call('POST', '/volumes/create', { Name: 'local', Extra: 1 })
  assert.deepEqual([made.status, made.json], [201, local])
  assert.deepEqual(engine.calls.at(-1)?.body, { Name: 'local', Extra: 1 })
})

test('cluster volumes are listed beside those of the engine', async (t) => {
  const { call } = setUp(t)
  const body = { Name: 'shared', Driver: 'csi', Labels: { a: 'b' }, ClusterVolumeSpec: spec }
  const made = await call('POST', '/volumes/create', body)
  assert.equal(made.status, 201)
  // `Status` must be absent: typed clients expect objects in it, and fail to parse the whole list otherwise.
  const { ClusterVolume: _cluster, CreatedAt: _createdAt, ...volume } = made.json ?? {}
  assert.deepEqual(volume, {
    Driver: 'csi',
    Labels: { a: 'b' },
    Mountpoint: '',
    Name: 'shared',
    Options: {},
    Scope: 'global',
  })
  const names = async (query = '') => {
    const list = (await call('GET', `/volumes${query}`)).json?.['Volumes'] as { Name: string }[]
    return list.map(({ Name }) => Name)
  }
  const filters = (value: object) => `?filters=${encodeURIComponent(JSON.stringify(value))}`
  assert.deepEqual(await names(), ['local', 'shared'])
  assert.deepEqual(await names(filters({ label: ['a=b'] })), ['local', 'shared'])
  assert.deepEqual(await names(filters({ label: ['a=c'] })), ['local'])
  assert.deepEqual(await names(filters({ driver: ['csi'], dangling: ['true'] })), ['local', 'shared'])
  assert.deepEqual(await names(filters({ dangling: ['false'] })), ['local'])
  assert.equal((await call('GET', '/v1.41/volumes')).body, 'from the engine')
  assert.equal((await call('GET', '/volumes/shared')).json?.['Driver'], 'csi')
  assert.equal((await call('GET', '/volumes/local')).body, 'from the engine')
  assert.equal((await call('DELETE', '/volumes/shared')).status, 204)
  assert.equal((await call('GET', '/volumes/shared')).body, 'from the engine')
})

test('an update must name the version that it is based on', async (t) => {
  const { call, store } = setUp(t)
  await call('POST', '/volumes/create', { Name: 'shared', Driver: 'csi', ClusterVolumeSpec: spec })
  const [volume] = store.view.volumes.list()
  const drain = { Spec: { Availability: 'drain' } }
  const bad = await call('PUT', '/volumes/shared?version=x', drain)
  assert.equal(
    `${bad.status} ${String(bad.json?.['message'])}`,
    `400 invalid swarm object version 'x': strconv.ParseUint: parsing "x": invalid syntax`,
  )
  assert.equal((await call('PUT', `/volumes/shared?version=${volume?.version}`, drain)).status, 200)
  assert.equal(store.view.volumes.list()[0]?.spec.Availability, 'drain')
  assert.equal((await call('PUT', `/volumes/gone?version=1`, drain)).status, 404)
  const old = await call('PUT', '/v1.41/volumes/shared?version=1', drain)
  assert.match(old.body, /requires minimum API version 1\.42/)
})

test('force removes a cluster volume, although the engine has no volume of that name', async (t) => {
  const { call, store } = setUp(t)
  await call('POST', '/volumes/create', { Name: 'shared', Driver: 'csi', ClusterVolumeSpec: spec })
  assert.equal((await call('DELETE', '/volumes/shared?force=1')).status, 204)
  assert.equal(store.view.volumes.size, 0)
})

test('outside of a swarm, only volumes of the engine exist', async (t) => {
  const { call, swarm } = setUp(t)
  swarm.status = () => inactive
  const update = await call('PUT', '/volumes/shared?version=1', {})
  assert.equal(update.status, 503)
  assert.match(update.body, /volume update only valid for cluster volumes, but swarm is unavailable/)
  assert.equal((await call('GET', '/volumes')).body, 'from the engine')
})
