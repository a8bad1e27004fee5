import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { Duplex } from 'node:stream'
import { test } from 'node:test'
import { sleep } from '../../../../src/env/env.js'
import { discover } from '../../../../src/features/discovery/manager/discover.js'
import { SwarmError } from '../../../../src/model/errors.js'
import type { Task } from '../../../../src/model/objects.js'
import { TaskState } from '../../../../src/model/tasks/task-state.js'
import { discoverCall, pageLength, type DiscoveryRequest } from '../../../../src/features/discovery/calls.js'
import { DiscoveryCache } from '../../../../src/features/discovery/worker/cache.js'
import type { Callers } from '../../../../src/routes/access/access-check.js'
import { aNetwork, aNode, aService, aTask, newObject } from '../../../lib/fakes/builders.js'
import { documented } from '../../../lib/api/documented-responses.js'
import { runFor } from '../../../lib/fakes/run-for.js'
import { settle, SimulatedEnv } from '../../../lib/fakes/simulated-env.js'
import { testApp } from '../../routes/fake-backend.js'
import { managersReplying } from '../../../lib/fakes/calls.js'

const hidden = 'HIDDEN'
const running = { state: TaskState.Running, timestampMs: 0, message: '' }
const proxyTask = aTask({
  id: 'proxy1',
  serviceId: 'proxy',
  nodeId: 'worker',
  status: running,
  serviceAnnotations: { name: 'proxy', labels: { 'skep.api': 'discover' } },
})

/** Adds a field of a later release to every object within `value`, except to maps of labels. */
function withNewFields<T>(value: T): T {
  const add = (name: string, part: unknown) =>
    typeof part !== 'object' || part === null || Array.isArray(part) || name === 'Labels'
      ? part
      : { ...part, later: hidden }
  return JSON.parse(JSON.stringify(value), add) as T
}

/** The discovery socket of the node `worker`, and a manager whose objects have `hidden` wherever a secret can be. */
async function setUp() {
  const env = new SimulatedEnv()
  const callers: Callers = new WeakMap()
  const { app, store, swarm, engine } = testApp(env, { callers })
  const urls: string[] = []
  app.addHook('onRoute', ({ url }) => void urls.push(url))
  await app.ready()
  const ports = [{ Protocol: 'tcp', TargetPort: 80, PublishedPort: 8080, PublishMode: 'ingress' }]
  const TaskTemplate = {
    ContainerSpec: {
      Image: 'nginx',
      Labels: { tier: 'front' },
      Env: [`PASSWORD=${hidden}`],
      Command: [hidden],
      Args: [hidden],
      Healthcheck: { Test: ['CMD', hidden] },
      Secrets: [{ SecretID: hidden, SecretName: hidden }],
      Mounts: [{ Type: 'volume', VolumeOptions: { DriverConfig: { Options: { o: hidden } } } }],
    },
    LogDriver: { Options: { token: hidden } },
  }
  const spec = {
    Name: 'web',
    Labels: { rule: 'shop', 'skep.pre-stop': `[{"command":["${hidden}"]}]` },
    TaskTemplate,
    Mode: { Replicated: { Replicas: 1 } },
    EndpointSpec: { Mode: 'vip', Ports: ports },
  }
  const service = aService({
    id: 'web',
    spec,
    previousSpec: { ...spec, Labels: { hash: hidden } },
    registryAuth: hidden,
    updateStatus: { state: 'paused', message: hidden },
    endpoint: { spec: spec.EndpointSpec, ports, virtualIPs: [{ networkId: 'net', addr: '10.0.1.2/24' }] },
  })
  const task = aTask({
    id: 'web1',
    serviceId: 'web',
    nodeId: 'manager',
    spec: TaskTemplate,
    serviceAnnotations: { name: 'web', labels: { hash: hidden } },
    registryAuth: hidden,
    networks: [{ networkId: 'net', addresses: ['10.0.1.3/24'], aliases: [hidden] }],
    status: {
      ...running,
      message: hidden,
      err: hidden,
      ports,
      container: { containerId: 'c', pid: 7, exitCode: 0 },
    },
  })
  const network = aNetwork({
    id: 'net',
    spec: { Name: 'net', Driver: 'overlay', Options: { key: hidden }, IPAM: { Options: { key: hidden } } },
    driverState: { name: 'overlay', options: { key: hidden } },
  })
  const certificate = { role: 'manager', status: 'issued', csrPem: hidden } as const
  await store.update((tx) => {
    tx.create(
      'nodes',
      newObject(
        withNewFields(aNode({ id: 'manager', role: 'manager', managerAddr: '10.99.0.2:2377', certificate })),
      ),
    )
    tx.create('nodes', newObject(aNode({ id: 'worker' })))
    tx.create('networks', newObject(withNewFields(network)))
    tx.create('secrets', { id: hidden, spec: { Name: hidden, Data: hidden } })
    tx.create('services', newObject(withNewFields(service)))
    tx.create('tasks', newObject(withNewFields(task)))
    tx.create(
      'tasks',
      newObject(aTask({ id: 'standalone', spec: { NetworkAttachmentSpec: { ContainerID: hidden } } })),
    )
    tx.create('tasks', newObject(proxyTask))
  })
  const manager = await swarm.manager()
  const link = {
    /** The manager's responses, as JSON. */
    sent: [] as string[],
    fault: undefined as (() => Promise<never>) | undefined,
    async call(_name: string, args: unknown): Promise<unknown> {
      await link.fault?.()
      const text = JSON.stringify(discover(manager, 'worker', args as DiscoveryRequest))
      link.sent.push(text)
      return JSON.parse(text)
    },
  }
  const copy = new DiscoveryCache(
    env,
    managersReplying((name, args) => link.call(name, args)),
  )

  /** Sends bytes on a new connection, and returns all that the server sends until it closes the connection. */
  function exchange(bytes: string, taskId = 'task'): Promise<string> {
    let received = ''
    const socket = new Duplex({
      read: () => undefined,
      write(chunk: Buffer, _encoding, done) {
        received += chunk.toString()
        done()
      },
    })
    Object.defineProperty(socket, 'bytesWritten', { get: () => received.length })
    callers.set(socket, { taskId, read: () => copy.read() })
    app.server.emit('connection', socket)
    socket.push(bytes)
    socket.push(null)
    // Leave the task's turn, which would pay for the time that the test skips next.
    return new Promise((resolve) => socket.once('close', () => setImmediate(resolve, received)))
  }
  async function send(line: string, ...headers: string[]) {
    const text = await exchange([`${line} HTTP/1.0`, ...headers, '\r\n'].join('\r\n'))
    return { status: Number(text.split(' ')[1]), text: text.slice(text.indexOf('\r\n\r\n') + 4) }
  }
  async function ids(path: string, filters: object = {}): Promise<readonly string[]> {
    const { status, text } = await send(`GET ${path}?filters=${encodeURIComponent(JSON.stringify(filters))}`)
    assert.equal(status, 200, text)
    return (JSON.parse(text) as { ID?: string; Id?: string }[]).map(({ ID, Id }) => ID ?? Id ?? '')
  }
  return { env, urls, engine, store, manager, link, exchange, send, ids }
}

const open = [
  'GET /_ping',
  'HEAD /_ping',
  'GET /version',
  'GET /services',
  'GET /tasks',
  'GET /networks',
  'GET /nodes',
  'GET /nodes/worker',
]

test('every route of the API is closed, with every method and as an upgrade, except the reads for discovery', async () => {
  const { env, urls, engine, send } = await setUp()
  // The document has the engine's operations, and the app has those that the document hides.
  const { paths } = JSON.parse(readFileSync('openapi/openapi.json', 'utf8')) as { paths: object }
  urls.push(...Object.keys(paths), '/ui', '/skep/v1/exec/:id/ws')
  assert.ok(urls.includes('/grpc') && urls.includes('/containers/{id}/archive'))
  const served: string[] = []
  for (const path of new Set(urls.map((url) => url.replaceAll(/\{\w+\}|:\w+|\*/g, 'worker')))) {
    for (const method of ['GET', 'HEAD', 'POST', 'PUT', 'DELETE', 'OPTIONS']) {
      const line = `${method} ${path}`
      const { status } = await send(line)
      if (status !== 403) served.push(`${line}: ${status}`)
      assert.equal((await send(`${method} /v1.44${path}`)).status, status, line)
    }
    for (const [method, protocol] of [
      ['GET', 'websocket'],
      ['POST', 'tcp'],
      ['POST', 'h2c'],
    ]) {
      const { status } = await send(`${method} ${path}`, 'Connection: Upgrade', `Upgrade: ${protocol}`)
      assert.equal(status, 403, `${path} as ${protocol}`)
    }
    env.advance(100)
  }
  assert.deepEqual(served.sort(), open.map((line) => `${line}: 200`).sort())
  assert.deepEqual([engine.calls, engine.passed, engine.upgraded], [[], [], []])
})

test('other spellings of a path open nothing more, and requests behind a body or an upgrade are closed', async () => {
  const { send, exchange } = await setUp()
  const paths = [
    '/services/../secrets',
    '/nodes/worker/update',
    '/services/',
    '//services',
    '/Services',
    '/services;a',
    '/v1.44/v1.44/services',
    '/swarm?/services',
    '*',
  ]
  for (const path of paths) assert.equal((await send(`GET ${path}`)).status, 403, path)
  for (const path of ['/nodes/..', '/nodes/%2e%2e%2fswarm', '/nodes/'])
    assert.equal((await send(`GET ${path}`)).status, 404, path)
  for (const path of ['/%73ervices', '/services#a', 'http://a/services'])
    assert.deepEqual(await send(`GET ${path}`), await send('GET /services'), path)
  for (const path of ['/v9.9/services', '/v../services'])
    assert.equal((await send(`GET ${path}`)).status, 400)
  const statuses = async (bytes: string) => (await exchange(bytes)).match(/(?<=HTTP\/1.1 )\d+/g) ?? []
  const get = (path: string, more = '') => `GET ${path} HTTP/1.1\r\nHost: a\r\n${more}\r\n`
  assert.deepEqual(await statuses(get('/_ping') + get('/swarm')), ['200', '403'])
  for (const more of [
    'Content-Length: 1\r\n\r\na',
    'Transfer-Encoding: chunked\r\n\r\n0\r\n',
    'Connection: Upgrade\r\nUpgrade: tcp\r\n',
  ])
    assert.deepEqual(await statuses(get('/services', more) + get('/_ping')), ['403'], more)
  assert.deepEqual(await statuses('CONNECT a:80 HTTP/1.1\r\nHost: a\r\n\r\n'), [])
  assert.deepEqual(await statuses(get('/services').repeat(1000)), [])
})

test('a manager sends only the allowed fields, in lists and in changes', async () => {
  const { env, store, link, send } = await setUp()
  const shown = async (path: string) => {
    const response = await send(`GET ${path}`)
    assert.doesNotMatch(response.text, new RegExp(hidden))
    documented('GET', path, { ...response, headers: { 'content-type': 'application/json' } })
    return response.text
  }
  assert.match(await shown('/services'), /"Labels":\{"rule":"shop"\}.*"Image":"nginx".*"Addr":"10.0.1.2\/24"/)
  assert.match(await shown('/tasks'), /"tier":"front".*"PublishedPort":8080.*"Addresses":\["10.0.1.3\/24"\]/)
  assert.match(await shown('/services?status=true'), /"RunningTasks":1/)
  assert.match(await shown('/networks'), /"Name":"net".*"Scope":"swarm","Driver":"overlay"/)
  assert.match(await shown('/nodes/manager'), /"Addr":"10.99.0.2"\},"ManagerStatus":\{"Leader":true/)
  await store.update((tx) => {
    tx.update('services', 'web', { specVersion: 2 })
    tx.update('tasks', 'web1', { slot: 2 })
    tx.update('tasks', 'standalone', { slot: 2 })
    tx.update('secrets', hidden, { spec: { Name: hidden, Data: `${hidden}2` } })
  })
  env.advance(1000)
  assert.match(await shown('/tasks'), /"Slot":2/)
  assert.doesNotMatch(link.sent.join(), new RegExp(hidden))
})

test('filters select as in the API, but cannot see hidden fields or run for long', async () => {
  const { send, ids } = await setUp()
  assert.deepEqual(await ids('/tasks', { service: ['web'], 'desired-state': ['running'] }), ['web1'])
  assert.deepEqual(await ids('/tasks', { label: ['rule=shop'] }), ['web1'])
  assert.deepEqual(await ids('/tasks', { label: [`hash=${hidden}`] }), [])
  assert.deepEqual(await ids('/services', { name: ['db'] }), [])
  assert.deepEqual(await ids('/networks', { scope: ['swarm'] }), ['net'])
  assert.deepEqual(await ids('/nodes', { role: ['worker'], name: ['w'] }), ['worker'])
  const many = JSON.stringify(Array.from({ length: 17 }, (_, at) => `label${at}`))
  for (const url of [
    '/tasks?filters={"_up-to-date":["true"]}',
    '/networks?filters={"name":["(a*)*b"]}',
    '/networks#filters={"name":["(a*)*b"]}',
    `/tasks?filters={"label":${many}}`,
  ])
    assert.equal((await send(`GET ${url}`)).status, 400, url)
})

test('a manager serves a node only while it should run a task with the label', async () => {
  const { store, manager, send } = await setUp()
  const denied = { code: 'PermissionDenied' }
  assert.throws(() => discover(manager, 'manager', { since: 0 }), denied)
  assert.equal(discoverCall.request.validate({ table: 'secrets', afterId: '' }), false)
  const change = (fields: Partial<Task>) =>
    store.update((tx) => void tx.update('tasks', proxyTask.id, { ...newObject(proxyTask), ...fields }))
  await change({ desiredState: TaskState.Complete })
  discover(manager, 'worker', { since: 0 })
  const inState = (state: TaskState) => ({ status: { ...running, state } })
  for (const fields of [
    { desiredState: TaskState.Shutdown },
    inState(TaskState.Pending),
    inState(TaskState.Failed),
  ]) {
    await change(fields)
    assert.throws(() => discover(manager, 'worker', { since: 0 }), denied)
  }
  assert.equal((await send('GET /services')).status, 403)
})

test('the copy follows the swarm, in pages if many objects have changed', async () => {
  const { env, store, link, ids } = await setUp()
  const callsToFollow = async (change: Parameters<typeof store.update>[0]) => {
    await store.update(change)
    env.advance(1000)
    link.sent.length = 0
    const expected = store.view.tasks.list().filter(({ serviceId }) => serviceId !== undefined)
    assert.deepEqual(
      await ids('/tasks'),
      expected.map(({ id }) => id),
    )
    return link.sent.length
  }
  await ids('/tasks')
  assert.equal(await callsToFollow((tx) => tx.remove('tasks', 'web1')), 1)
  const create = (from: number) =>
    store.update((tx) => {
      for (let at = from; at < from + 100; at++)
        tx.create('tasks', newObject(aTask({ id: `t${at}`, serviceId: 'web' })))
    })
  for (let from = 0; from < 2 * pageLength; from += 100) await create(from)
  // One call for the changes, one for each small table, and three for the tasks.
  assert.equal(await callsToFollow((tx) => tx.remove('tasks', 't1')), 7)
})

test('a flood of requests is slowed down, and never reaches a manager', async () => {
  const { env, link, send } = await setUp()
  await send('GET /tasks')
  const calls = link.sent.length
  let served = 0
  const flood = async () => {
    for (; env.monotonicMs() === 0 && served < 10_000; served++) await send('GET /tasks')
  }
  const flooding = flood()
  // Time stands still, so the flood stops when it has used up its share.
  const hasStopped = () => env.nextDueMs() !== undefined || served === 10_000
  while (!hasStopped()) await settle()
  assert.ok(served < 10_000)
  assert.equal(link.sent.length, calls)
  await runFor(env, 10)
  await flooding
})

test("one task's flood neither blocks nor outwaits another task", async () => {
  const { env, exchange, send } = await setUp()
  await send('GET /tasks')
  const order: string[] = []
  const ask = async (taskId: string) => {
    if ((await exchange('GET /tasks HTTP/1.0\r\n\r\n', taskId)).includes(' 200 ')) order.push(taskId)
  }
  const asked = [...Array.from({ length: 300 }, () => ask('hostile')), ask('other')]
  await runFor(env, 1000)
  await Promise.all(asked)
  assert.ok(order.slice(0, 3).includes('other'), order.join())
})

test('without managers, a read waits for the first copy, and later gets the last one', async () => {
  const { env, store, link, send, ids } = await setUp()
  const down = () => Promise.reject(new SwarmError('Unavailable', 'no leader'))
  link.fault = down
  const tooEarly = send('GET /services')
  await runFor(env, 15_000)
  const inTime = ids('/services')
  await runFor(env, 6000)
  assert.equal((await tooEarly).status, 503)
  link.fault = undefined
  await runFor(env, 1200)
  assert.deepEqual(await inTime, ['web'])

  await store.update((tx) => tx.remove('services', 'web'))
  for (link.fault of [down, () => new Promise<never>(() => undefined)]) {
    env.advance(1000)
    const old = ids('/services')
    await runFor(env, 1000)
    assert.deepEqual(await old, ['web'])
  }
})

test('a read waits for a slow manager, and does not repeat an earlier refusal', async () => {
  const { env, link, send } = await setUp()
  link.fault = () => Promise.reject(new SwarmError('PermissionDenied', 'no task'))
  assert.equal((await send('GET /services')).status, 403)
  link.fault = () => sleep(env, 5000).then(() => Promise.reject(new SwarmError('Unavailable', 'timeout')))
  env.advance(1000)
  const read = send('GET /services')
  await runFor(env, 2000)
  link.fault = undefined
  await runFor(env, 5000)
  assert.equal((await read).status, 200)
})

test('a task that has ended shows no labels, because they may be those of a previous spec', async () => {
  const { store, send } = await setUp()
  const spec = { ContainerSpec: { Image: 'nginx', Labels: { hash: hidden } } }
  const status = { ...running, state: TaskState.Shutdown }
  await store.update(
    (tx) => void tx.create('tasks', newObject(aTask({ id: 'old', serviceId: 'web', spec, status }))),
  )
  const { text } = await send('GET /tasks')
  assert.match(text, /"ID":"old".*"tier":"front"/)
  assert.doesNotMatch(text, new RegExp(hidden))
})
