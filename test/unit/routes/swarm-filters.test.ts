import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { eventually } from '../../lib/eventually.js'
import { testApp } from './fake-backend.js'

const taskLabels = { 'com.docker.swarm.task.id': 't1' }
const containers = [
  { Id: 'c1', Labels: taskLabels },
  { Id: 'c2', Labels: {} },
  { Id: 'c3', Labels: null },
]
const backingNetwork = {
  Id: '7'.repeat(64),
  Name: 'web.net1',
  Labels: { 'skep.network.id': 'net1', 'skep.network.name': 'web' },
}

function setUp(t: TestContext) {
  const { app, engine, ...rest } = testApp()
  t.after(() => app.close())
  engine.respond = ({ path }) => ({
    status: 200,
    json: path.startsWith('/networks') ? [backingNetwork] : containers,
  })
  const query = (filters: object, more = '') =>
    `?filters=${encodeURIComponent(JSON.stringify(filters))}${more}`
  /** Parses the query of a request that the engine received. */
  const asked = (path = '') => {
    const parameters = new URLSearchParams(path.split('?')[1])
    const { filters, ...others } = Object.fromEntries(parameters)
    return { ...others, filters: JSON.parse(filters ?? '{}') as unknown }
  }
  return { ...rest, app, engine, query, asked }
}

test('docker ps can select containers of tasks', async (t) => {
  const { app, engine, query, asked } = setUp(t)
  await app.inject(`/containers/json${query({ 'is-task': { true: true }, label: ['a=b'] }, '&limit=2')}`)
  const label = ['a=b', 'com.docker.swarm.task.id']
  assert.deepEqual(asked(engine.passed.at(-1)?.path), { limit: '2', filters: { label } })

  const list = async (more = '') => {
    const response = await app.inject(`/containers/json${query({ 'is-task': ['false'] }, more)}`)
    return response.json<{ Id: string }[]>().map(({ Id }) => Id)
  }
  assert.deepEqual(await list(), ['c2', 'c3'])
  // Skep must apply the limit itself, because the engine would count the task's container.
  assert.deepEqual(await list('&limit=1'), ['c2'])
  assert.deepEqual(asked(engine.calls.at(-1)?.path), { all: '1', filters: {} })

  const wrong = `/containers/json${query({ 'is-task': ['zz'] })}`
  await app.inject(wrong)
  assert.equal(engine.passed.at(-1)?.path, wrong)
})

test('containers and events are found by the name and the ID of a network of the swarm', async (t) => {
  const { app, engine, query, asked } = setUp(t)
  for (const network of ['web', 'net1']) {
    const filters = { network: [network, backingNetwork.Id] }
    await app.inject(`/containers/json${query({ network: [network] })}`)
    assert.deepEqual(asked(engine.passed.at(-1)?.path), { filters })
    const before = engine.calls.length
    // This request stays open until the app closes.
    void app.inject(`/events${query({ network: [network] })}`)
    const call = await eventually('the engine is asked for its events', () =>
      engine.calls.slice(before).find(({ path }) => path.startsWith('/events')),
    )
    assert.deepEqual(asked(call.path), { filters })
  }
  await app.inject(`/containers/json${query({ network: ['bridge'] })}`)
  assert.deepEqual(asked(engine.passed.at(-1)?.path), { filters: { network: ['bridge'] } })
})

test('a network of the swarm is not dangling if containers of this node use it', async (t) => {
  const { app, control, engine, query, store } = setUp(t)
  await control.createNetwork({ spec: { Name: 'idle', Driver: 'overlay' } })
  const { id } = await control.createNetwork({ spec: { Name: 'used', Driver: 'overlay' } })
  assert.equal(store.view.networks.size, 2)
  const used = { ...backingNetwork, Labels: { 'skep.network.id': id, 'skep.network.name': 'used' } }
  engine.respond = () => ({ status: 200, json: [used] })
  const response = await app.inject(`/networks${query({ dangling: ['false'] })}`)
  assert.deepEqual(
    response.json<{ Name: string }[]>().map(({ Name }) => Name),
    ['used'],
  )
})
