// The texts for a deployer of `shop` name nothing of the stack `zebra`. Those for an administrator do.
import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { createAllocatorLoop } from '../../../src/manager/allocator/allocator.js'
import { createDataSearchLoop } from '../../../src/manager/data/search-loop.js'
import { waitText } from '../../../src/manager/data/waits.js'
import { LoopRunner } from '../../../src/manager/loop/loop.js'
import { orchestratorLoops } from '../../../src/manager/orchestrator-loops.js'
import { createSchedulerLoop } from '../../../src/manager/scheduler/index.js'
import { getStackVisibility } from '../../../src/model/access/visibility.js'
import { stackLabel } from '../../../src/model/stacks/stack.js'
import { aNode, newObject } from '../../lib/fakes/builders.js'
import { unreachableCallee } from '../../lib/fakes/calls.js'
import { runFor } from '../../lib/fakes/run-for.js'
import { shopService, type Parts } from '../../lib/attacks/escapes.js'
import { ci, foreign, root, userApp } from './user-app.js'

const own = { [stackLabel]: 'shop' }
const port = (PublishMode: string) => ({
  EndpointSpec: { Ports: [{ TargetPort: 80, PublishedPort: 443, PublishMode }] },
})

async function twoStacks(t: TestContext) {
  const { app, env, store, control, callers, swarm } = await userApp(t)
  await control.createNetwork({ spec: { Name: 'ingress', Driver: 'overlay', Ingress: true } })
  await store.update((tx) => {
    tx.create('stacks', { id: 'shop', grants: ['port=443'], images: [] })
    tx.create('nodes', newObject(aNode({ id: 'one' })))
  })
  const search = createDataSearchLoop(async (_, names) => names.map(() => ({ isLocal: true, exists: false })))
  const loops = new LoopRunner(env, store, [
    ...orchestratorLoops,
    search,
    createAllocatorLoop,
    createSchedulerLoop,
  ])
  loops.start()
  t.after(() => loops.stop())

  /** Creates a service with one replica, and returns the IDs of both. */
  async function start(name: string, parts: Parts) {
    const { id } = await control.createService({
      spec: shopService(name, { ...parts, Mode: { Replicated: { Replicas: 1 } } }),
    })
    await runFor(env, 1000)
    return { id, taskId: store.view.tasks.by('service', id)[0]?.id ?? assert.fail('no task') }
  }

  /** Sends a request as each of the two, and checks that the deployer learns no name or ID of `zebra`. */
  async function ask(method: 'GET' | 'POST' | 'DELETE', url: string, payload?: object) {
    const send = async () => (await app.inject({ method, url, ...(payload && { payload }) })).body
    callers.caller = ci
    const deployer = await send()
    const others = store.view.services
      .by('stack', 'zebra')
      .flatMap((one) => [one, ...store.view.tasks.by('service', one.id)])
    assert.doesNotMatch(deployer, new RegExp(['zebra', ...others.map(({ id }) => id)].join('|')))
    callers.caller = root
    return { deployer, admin: await send() }
  }
  return { view: store.view, swarm, control, start, ask }
}

test('a word stays in a text although another stack has a service of that name', async (t) => {
  const { start, ask } = await twoStacks(t)
  for (const name of ['node', 'resources', 'port']) await start(name, { Labels: foreign })
  const { taskId } = await start('shop_web', { task: { Resources: { Reservations: { NanoCPUs: 1e12 } } } })
  for (const url of [`/tasks/${taskId}`, `/skep/v1/tasks/${taskId}/explain`]) {
    const { deployer, admin } = await ask('GET', url)
    assert.match(deployer, /no suitable node \(insufficient resources on 1 node\)/)
    assert.equal(deployer, admin)
  }
})

test('a refusal does not say who has a port, even to a request that guesses it', async (t) => {
  const { start, ask } = await twoStacks(t)
  await start('zebra_api', { Labels: foreign, ...port('ingress') })
  const spec = shopService('shop_api', { Labels: { guess: 'zebra_api' }, ...port('ingress') })
  for (const [url, body] of [
    ['/services/create', spec],
    ['/skep/v1/stacks/shop/specs/plan', { services: [spec] }],
  ] as const) {
    const { deployer, admin } = await ask('POST', url, body)
    assert.match(deployer, /port '443' is already in use by a service outside the stack/)
    assert.match(admin, /in use by service 'zebra_api'/)
  }
})

test('a refusal does not say which stack has a name', async (t) => {
  const { start, ask } = await twoStacks(t)
  await start('shop_web', { Labels: foreign })
  const { deployer, admin } = await ask('POST', '/skep/v1/stacks/shop/specs/plan', {
    services: [shopService('shop_web')],
  })
  assert.match(deployer, /belongs to another stack/)
  assert.match(admin, /belongs to stack zebra/)
})

test('a removal does not say who else uses a network or a secret', async (t) => {
  const { control, start, ask } = await twoStacks(t)
  await control.createNetwork({ spec: { Name: 'shop_net', Driver: 'overlay', Labels: own } })
  const secret = await control.createSecret({ spec: { Name: 'shop_key', Labels: own, Data: 'YQ==' } })
  const { id } = await start('zebra_api', {
    Labels: foreign,
    task: { Networks: [{ Target: 'shop_net' }] },
    container: { Secrets: [{ SecretID: secret.id, SecretName: 'shop_key', File: { Name: 'key' } }] },
  })
  for (const url of ['/networks/shop_net', '/secrets/shop_key', '/skep/v1/stacks/shop']) {
    const { deployer, admin } = await ask('DELETE', url)
    assert.match(deployer, /is in use by/)
    assert.match(admin, new RegExp(`zebra_api|${id}`))
  }
})

test("an explanation does not name the tasks that are in a task's way", async (t) => {
  const { start, ask } = await twoStacks(t)
  await start('zebra_api', { Labels: { ...foreign, 'skep.anti-affinity': 'shop_web' }, ...port('host') })
  const { taskId } = await start('shop_web', port('host'))
  const { deployer, admin } = await ask('GET', `/skep/v1/tasks/${taskId}/explain`)
  assert.match(deployer, /in use by a task outside the stack.*a service outside the stack, which keeps/)
  assert.match(admin, /in use by zebra_api\.1\..*zebra_api, which keeps/)
  const plan = await ask('POST', '/skep/v1/stacks/shop/specs/plan', { services: [shopService('shop_web')] })
  assert.match(plan.deployer, /a service outside the stack, which keeps/)
  assert.match(plan.admin, /zebra_api, which keeps/)
})

test("a task's error does not say with whom it shares a volume", async (t) => {
  const { start, ask } = await twoStacks(t)
  const container = { Mounts: [{ Type: 'volume', Source: 'shared', Target: '/data' }] }
  await start('zebra_db', { container, Labels: foreign })
  await start('shop_db', { container })
  assert.match((await ask('GET', '/tasks')).deployer, /shares a volume with a task outside the stack/)
})

test('only administrators read who else uses the data for which a task waits', async (t) => {
  const { view } = await twoStacks(t)
  const volume = { type: 'volume', source: 'shared' } as const
  const lock = {
    kind: 'undo',
    ownerId: 'move',
    target: 'one',
    obstacle: 'in use by container zebra_web.1.x',
  } as const
  for (const wait of [
    { kind: 'duplicate', volume, serviceName: 'zebra_web' },
    { kind: 'locked', volume, lock },
  ] as const) {
    assert.match(waitText(view, wait), /zebra_web/)
    assert.doesNotMatch(waitText(view, wait, getStackVisibility('shop')), /zebra/)
  }
})

test("only administrators read a node's error about its volumes", async (t) => {
  const { swarm, ask } = await twoStacks(t)
  t.mock.method(swarm, 'getCallee', (id: string) => unreachableCallee(id, 'cannot read zebra_data'))
  const { deployer, admin } = await ask('GET', '/skep/v1/volumes')
  assert.match(deployer, /did not list its volumes/)
  assert.match(admin, /zebra_data/)
})

test("only administrators read a volume's options", async (t) => {
  const { swarm, ask } = await twoStacks(t)
  const volume = { name: 'shop_data', driver: 'local', containers: [], options: { o: 'password=zebra' } }
  t.mock.method(swarm, 'getCallee', () => ({ call: async () => [volume] }))
  const { deployer, admin } = await ask('GET', '/skep/v1/volumes')
  assert.match(deployer, /shop_data/)
  assert.doesNotMatch(deployer, /password/)
  assert.match(admin, /password=zebra/)
})
