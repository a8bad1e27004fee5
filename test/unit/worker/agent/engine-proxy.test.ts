import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { PassThrough, type Duplex } from 'node:stream'
import { text } from 'node:stream/consumers'
import { test, type TestContext } from 'node:test'
import type { EngineRequest } from '../../../../src/client/transport.js'
import { EngineProxy } from '../../../../src/worker/agent/index.js'
import { upgrade } from '../../../../src/worker/engine/docker/proxy.js'
import { SimulatedEngine, SimWorld } from '../../../../src/worker/engine/index.js'
import { silentLog } from '../../../../src/env/log.js'
import { systemEnv } from '../../../../src/env/system.js'
import { errorText } from '../../../../src/model/errors.js'
import { engineCalls } from '../../../../src/wire/calls/engine-call.js'
import { calleeServing } from '../../../lib/fakes/calls.js'

const env = systemEnv(silentLog)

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
  const node = calleeServing(
    'h',
    new EngineProxy(env, engine, (id) =>
      id === task
        ? { task: { id: 't1' }, hooks: { attachment: { noteClient: () => undefined } } }
        : undefined,
    ).handlers,
  )
  /** Returns the status 403 if the node refuses the request. */
  const ask = (method: EngineRequest['method'], path: string, isUpgrade = false) =>
    node.open(engineCalls.request, { method, path, apiVersion: '1.41', body: '', isUpgrade }).then(
      async ({ reply, output }) => ({ status: reply.status, text: await text(output) }),
      (error: unknown) => ({ status: 403, text: errorText(error) }),
    )
  return { ask, task, other, engine, node }
}

test('a manager can inspect the containers of tasks', async (context) => {
  const { ask, task } = await start(context)
  const { status, text } = await ask('GET', `/containers/${task}/json`)
  assert.equal(status, 200)
  assert.equal((JSON.parse(text) as { Id: string }).Id, task)
  assert.equal((await ask('GET', `/containers/${task}/logs?stdout=1`)).status, 200)
  // The 501 comes from the simulated engine, which cannot exec, so the proxy has let the request through.
  assert.equal((await ask('POST', `/containers/${task}/exec`)).status, 501)
})

test('a manager can attach to the containers of tasks, and to no others', async (context) => {
  const { ask, task, other } = await start(context)
  // The simulated engine has nothing to attach to.
  assert.equal((await ask('POST', `/containers/${task}/attach?stream=1&stdout=1`, true)).status, 501)
  assert.equal((await ask('POST', `/containers/${other}/attach?stream=1&stdout=1`, true)).status, 403)
})

test('a manager can use the exec instances of task containers, and no others', async (context) => {
  const { ask } = await start(context)
  assert.notEqual((await ask('GET', '/exec/aa/json')).status, 403)
  for (const [id, why] of [
    ['bb', /does not belong to a task of this node/],
    ['cc', /No such exec instance: cc/],
    ['dd', /No such exec instance: dd/],
  ] as const) {
    const { status, text } = await ask('GET', `/exec/${id}/json`)
    assert.equal(status, 403)
    assert.match(text, why)
  }
})

test('a manager cannot send any other request to the engine', async (context) => {
  const { ask, task, other } = await start(context)
  const refused = async (method: EngineRequest['method'], path: string, why: RegExp) => {
    const { status, text } = await ask(method, path)
    assert.equal(status, 403, `${method} ${path}`)
    assert.match(text, why)
  }
  await refused('GET', `/containers/${other}/json`, /does not belong to a task of this node/)
  await refused('PUT', `/containers/${other}/archive?path=/`, /does not belong to a task of this node/)
  // A partial ID is refused, because it could match any container.
  await refused('GET', `/containers/${task.slice(0, 12)}/json`, /does not belong to a task of this node/)
  await refused('POST', '/exec/abc/start', /No such exec instance: abc/)
  for (const [method, path] of [
    ['GET', '/containers/web/json'],
    ['POST', `/containers/${task}/stop`],
    ['DELETE', `/containers/${task}`],
    ['GET', `/containers/${task}/export`],
    ['GET', '/containers/json'],
    ['GET', '/info'],
    ['POST', '/skep/v1/doctor'],
    ['GET', '/skep/v1/doctor?all=true'],
    ['GET', '/skep/v1/status'],
    ['POST', '/containers/create'],
    ['GET', `/containers/../images/${task}/json`],
    ['GET', `/images/containers/${task}/json`],
    ['GET', `/containers/${task}/json/archive`],
  ] as const) {
    await refused(method, path, /other nodes may not request/)
  }
})

/** Starts an exec with an upgrade and some input. Returns all that an engine receives if it answers with `response`. */
async function sentToEngine(context: TestContext, response: string): Promise<string> {
  const { engine, node } = await start(context)
  const directory = mkdtempSync(join(tmpdir(), 'skep-engine-'))
  context.after(() => rmSync(directory, { recursive: true }))
  const socketPath = join(directory, 'engine.sock')
  const received = new Promise<string>((resolve) => {
    const server = createServer((socket) => {
      let bytes = ''
      socket.on('data', (chunk) => (bytes += String(chunk))).once('data', () => socket.write(response))
      socket.on('error', () => undefined).once('close', () => server.close(() => resolve(bytes)))
    }).listen(socketPath)
  })
  engine.upgrade = (request, socket, head, path) => upgrade(env, socketPath, request, socket, head, path)
  const request = { method: 'POST', path: '/exec/aa/start', apiVersion: '1.41', body: '{}', isUpgrade: true }
  const input = new PassThrough().end('POST /containers/create HTTP/1.1\r\n\r\n')
  const { output } = await node.open(engineCalls.attach, request, { input })
  await once(output.resume(), 'end')
  return received
}

test('the input of an exec reaches the engine only if that has hijacked the connection', async (context) => {
  const hijack = 'Content-Type: application/vnd.docker.raw-stream\r\n'
  for (const head of [
    `101 UPGRADED\r\n${hijack}Connection: Upgrade\r\nUpgrade: tcp\r\n`,
    `200 OK\r\n${hijack}`,
  ])
    assert.match(await sentToEngine(context, `HTTP/1.1 ${head}\r\n`), /containers\/create/)
  // Engines answer like this to a detached exec, and then read the next request.
  for (const rest of ['Content-Length: 0\r\n\r\n', 'Transfer-Encoding: chunked\r\n\r\n0\r\n\r\n'])
    assert.doesNotMatch(await sentToEngine(context, `HTTP/1.1 200 OK\r\n${rest}`), /containers\/create/)
})

test('a manager gets all output of a finished exec, and an error if the output is cut off', async (context) => {
  const { engine, node } = await start(context)
  const request = { method: 'POST', path: '/exec/aa/start', apiVersion: '1.41', body: '{}', isUpgrade: true }
  const outputIf = async (close: (socket: Duplex) => unknown) => {
    const hijacked = new Promise<Duplex>((resolve) => {
      engine.upgrade = (_request, socket) => {
        socket.write('HTTP/1.1 101 UPGRADED\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\n')
        resolve(socket)
      }
    })
    const { output } = await node.open(engineCalls.attach, request, { input: new PassThrough() })
    close(await hijacked)
    return text(output)
  }
  const broken = new Error('broken')
  assert.equal(await outputIf((socket) => socket.end('all', () => socket.destroy(broken))), 'all')
  for (const error of [undefined, broken])
    await assert.rejects(
      outputIf((socket) => socket.destroy(error)),
      /the engine did not finish its response/,
    )
})
