import assert from 'node:assert/strict'
import { once } from 'node:events'
import { test, type TestContext } from 'node:test'
import { EngineProxy } from '../../../../src/worker/agent/index.js'
import type { Finding } from '../../../../src/worker/doctor/index.js'
import { readAll, sendThrough } from '../../../../src/worker/engine/docker/connection.js'
import { SimulatedEngine, SimWorld } from '../../../../src/worker/engine/index.js'
import type { EngineRequest } from '../../../../src/worker/engine/interface.js'
import { silentLog } from '../../../../src/env/log.js'
import { systemEnv } from '../../../../src/env/system.js'
import { SwarmError } from '../../../../src/model/errors.js'
import { tunnelStream } from '../../../../src/wire/index.js'
import { webSocketPair } from '../../../lib/web-socket-pair.js'

const env = systemEnv(silentLog)
const finding: Finding = { check: 'engine', result: 'ok', measured: 'Docker 28', fix: '' }

/** Starts an engine proxy for a node with two containers: one of task `t1`, and one that belongs to no task. */
async function start(context: TestContext) {
  const engine = new SimulatedEngine(env, new SimWorld(env, { hostname: 'h', cpus: 1, memoryBytes: 1e9 }))
  context.after(() => engine.close())
  await engine.call({ method: 'POST', path: '/images/create?fromImage=busybox&tag=latest' })
  const create = async (name: string) => {
    const { status, body } = await engine.call({
      method: 'POST',
      path: `/containers/create?name=${name}`,
      body: { Image: 'busybox', Cmd: ['sleep', '1000'] },
    })
    assert.equal(status, 201, body.toString())
    return (JSON.parse(body.toString()) as { Id: string }).Id
  }
  const [task, other] = [await create('web'), await create('private')]
  // Fakes exec instances, because simulated containers have none.
  const execs = new Map<string, unknown>([
    ['aa', { ContainerID: task }],
    ['bb', { ContainerID: other }],
    ['cc', {}],
    ['dd', null],
  ])
  const call = engine.call.bind(engine)
  engine.call = async (request) => {
    const response = await call(request)
    const exec = execs.get(/^\/exec\/(.*)\/json$/.exec(request.path)?.[1] ?? '')
    return exec === undefined
      ? response
      : { ...response, status: 200, body: Buffer.from(JSON.stringify(exec)) }
  }
  const gate = new EngineProxy(
    env,
    engine,
    (id) => (id === task ? 't1' : undefined),
    () => Promise.resolve([finding]),
    { handlers: [] },
  )
  const dialer = {
    async connect() {
      const { near, far } = await webSocketPair(context)
      gate.serve(tunnelStream(far))
      return tunnelStream(near)
    },
    unreachable: (error: unknown) => new SwarmError('Unavailable', String(error)),
  }
  const ask = async (method: EngineRequest['method'], path: string) => {
    const { status, body } = await sendThrough(dialer, { method, path })
    return { status, text: (await readAll(body)).toString() }
  }
  /** Sends a request that hijacks the connection, and returns the response's status line. */
  const upgrade = async (path: string) => {
    const stream = await dialer.connect()
    context.after(() => stream.destroy())
    stream.write(`POST ${path} HTTP/1.1\r\nHost: h\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\n`)
    const [first] = (await once(stream, 'data')) as [Buffer]
    return first.toString().split('\r\n')[0]
  }
  return { ask, upgrade, task, other }
}

test('a manager can inspect the containers of tasks', async (context) => {
  const { ask, task } = await start(context)
  const { status, text } = await ask('GET', `/v1.41/containers/${task}/json`)
  assert.equal(status, 200)
  assert.equal((JSON.parse(text) as { Id: string }).Id, task)
  assert.equal((await ask('GET', `/v1.41/containers/${task}/logs?stdout=1`)).status, 200)
  // The 501 comes from the simulated engine, which cannot exec, so the proxy has let the request through.
  assert.equal((await ask('POST', `/v1.41/containers/${task}/exec`)).status, 501)
})

test('a manager can attach to the containers of tasks, and to no others', async (context) => {
  const { upgrade, task, other } = await start(context)
  // The simulated engine has nothing to attach to.
  assert.match((await upgrade(`/v1.41/containers/${task}/attach?stream=1&stdout=1`)) ?? '', / 501 /)
  assert.match((await upgrade(`/v1.41/containers/${other}/attach?stream=1&stdout=1`)) ?? '', / 403 /)
})

test('a manager can use the exec instances of task containers, and no others', async (context) => {
  const { ask } = await start(context)
  assert.notEqual((await ask('GET', '/v1.41/exec/aa/json')).status, 403)
  for (const [id, why] of [
    ['bb', /does not belong to a task of this node/],
    ['cc', /No such exec instance: cc/],
    ['dd', /No such exec instance: dd/],
  ] as const) {
    const { status, text } = await ask('GET', `/v1.41/exec/${id}/json`)
    assert.equal(status, 403)
    assert.match(text, why)
  }
})

test('a manager can read the findings of the node’s doctor', async (context) => {
  const { ask } = await start(context)
  const { status, text } = await ask('GET', '/skep/v1/doctor')
  assert.deepEqual([status, JSON.parse(text)], [200, [finding]])
})

test('a manager cannot send any other request to the engine', async (context) => {
  const { ask, task, other } = await start(context)
  const refused = async (method: EngineRequest['method'], path: string, why: RegExp) => {
    const { status, text } = await ask(method, path)
    assert.equal(status, 403, `${method} ${path}`)
    assert.match(text, why)
  }
  await refused('GET', `/v1.41/containers/${other}/json`, /does not belong to a task of this node/)
  // A partial ID is refused, because it could match any container.
  await refused(
    'GET',
    `/v1.41/containers/${task.slice(0, 12)}/json`,
    /does not belong to a task of this node/,
  )
  await refused('POST', '/v1.41/exec/abc/start', /No such exec instance: abc/)
  for (const [method, path] of [
    ['GET', '/v1.41/containers/web/json'],
    ['POST', `/v1.41/containers/${task}/stop`],
    ['DELETE', `/v1.41/containers/${task}`],
    ['GET', `/v1.41/containers/${task}/archive?path=/`],
    ['GET', '/v1.41/containers/json'],
    ['GET', '/v1.41/info'],
    ['POST', '/skep/v1/doctor'],
    ['GET', '/skep/v1/doctor?all=true'],
    ['GET', '/skep/v1/status'],
    ['POST', '/v1.41/containers/create'],
    ['GET', `/v1.41/containers/../images/${task}/json`],
    ['GET', `/containers/${task}/json`],
    ['GET', `/images/v1.41/containers/${task}/json`],
    ['GET', `/v1.41/containers/${task}/json/archive`],
  ] as const) {
    await refused(method, path, /other nodes may not request/)
  }
})
