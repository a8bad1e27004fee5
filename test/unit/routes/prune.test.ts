import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { testApp } from './fake-backend.js'

const anonymous = 'a'.repeat(64)
const volume = (Name: string, fields: object = {}) => ({
  Name,
  Driver: 'local',
  Mountpoint: '',
  Labels: null,
  ...fields,
})

function setUp(t: TestContext, minApiVersion: string, apiVersion: string) {
  const { app, engine } = testApp()
  t.after(() => app.close())
  Object.assign(engine, { minApiVersion, apiVersion })
  const post = async (url: string) => {
    const { statusCode, body } = await app.inject({ method: 'POST', url })
    return { statusCode, body }
  }
  return { engine, post }
}

const filtered = (filters: object) => `?filters=${encodeURIComponent(JSON.stringify(filters))}`

test('a prune on an older engine keeps named volumes, unless it is for all volumes', async (t) => {
  const { engine, post } = setUp(t, '1.12', '1.41')
  const volumes = [
    volume('data'),
    volume(anonymous),
    volume('b'.repeat(64), { Labels: { keep: '' } }),
    volume('nfs', { Options: { type: 'nfs' } }),
    volume('other', { Driver: 'plugin' }),
  ]
  engine.respond = ({ method, path }) => {
    if (method === 'DELETE') return { status: path.endsWith('/data') ? 409 : 204 }
    const sized = volumes.map((one) => ({ ...one, UsageData: { Size: 5 } }))
    return { status: 200, json: { Volumes: path === '/system/df' ? sized : volumes } }
  }
  const removed = () =>
    engine.calls.flatMap(({ method, path }) => (method === 'DELETE' ? [path.slice('/volumes/'.length)] : []))
  const { body } = await post(`/v1.42/volumes/prune${filtered({ 'label!': ['keep'] })}`)
  assert.deepEqual(JSON.parse(body), { VolumesDeleted: [anonymous], SpaceReclaimed: 5 })
  assert.deepEqual(removed(), [anonymous])
  engine.calls.length = 0
  await post(`/volumes/prune${filtered({ all: ['1'] })}`)
  assert.deepEqual(removed(), ['data', anonymous, 'b'.repeat(64)])
  await post('/v1.41/volumes/prune')
  assert.equal(engine.passed.at(-1)?.path, '/volumes/prune')
})

test('older clients still prune all volumes on an engine that no longer supports their API version', async (t) => {
  const { engine, post } = setUp(t, '1.44', '1.52')
  await post(`/v1.41/volumes/prune${filtered({ label: ['a'] })}`)
  assert.equal(engine.passed.at(-1)?.path, `/volumes/prune${filtered({ label: ['a'], all: ['true'] })}`)
  await post('/v1.44/volumes/prune')
  assert.equal(engine.passed.at(-1)?.path, '/volumes/prune')
})

test("the build cache limit is renamed to match the engine's API version", async (t) => {
  const { engine, post } = setUp(t, '1.12', '1.41')
  await post('/build/prune?all=1&reserved-space=5')
  assert.equal(engine.passed.at(-1)?.path, '/build/prune?all=1&keep-storage=5')
  const refused = await post('/build/prune?max-used-space=5')
  assert.equal(refused.statusCode, 400)
  assert.match(refused.body, /max-used-space needs an engine with API 1\.48, and this one has 1\.41/)
  const newer = setUp(t, '1.48', '1.56')
  await newer.post('/v1.41/build/prune?keep-storage=5')
  assert.equal(newer.engine.passed.at(-1)?.path, '/build/prune?reserved-space=5')
})
