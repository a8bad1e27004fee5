import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { restrictedView } from '../../../src/manager/access/restricted-view.js'
import type { Spec } from '../../../src/model/spec/schema.js'
import type { SwarmError } from '../../../src/model/errors.js'
import type { DeploymentResponse, StackHistory } from '../../../src/routes/schema/types.js'
import type { WatchMessageSchema } from '../../../src/routes/schema/watch.js'
import { streamChangeLines } from '../../../src/routes/watch/changes.js'
import { shopService } from '../../lib/attacks/escapes.js'
import { runFor } from '../../lib/fakes/run-for.js'
import { foreign, root, userApp } from './user-app.js'

/** Returns an app without control loops, so that no deployment gets a verdict by itself. */
async function setUp(t: TestContext) {
  const tested = await userApp(t)
  tested.callers.caller = root
  const deploy = async (Image: string) => {
    const services = [shopService('shop_web', { container: { Image } })]
    const response = await tested.post('/skep/v1/stacks/shop/specs', { services })
    assert.equal(response.statusCode, 200, response.body)
    return response.json<DeploymentResponse>().deploymentId
  }
  const read = (id: string) => tested.app.inject(`/skep/v1/deployments/${id}?wait=true`)
  const remove = () => tested.control.removeStack({ name: 'shop', dryRun: false, withVolumes: false })
  const rollBack = (from: string, to: string) =>
    tested.post(`/skep/v1/stacks/shop/rollback?from=${from}&to=${to}`, {})
  const findWeb = () => tested.store.view.services.by('name', 'shop_web')[0]
  /** Changes the service as `docker service update` does. */
  const update = async (change: Parameters<typeof shopService>[1]) => {
    const { id, version } = findWeb() ?? assert.fail()
    const response = await tested.post(
      `/services/${id}/update?version=${version}`,
      shopService('shop_web', change),
    )
    assert.equal(response.statusCode, 200, response.body)
  }
  const readImage = () => findWeb()?.spec.TaskTemplate?.ContainerSpec?.Image
  return { ...tested, deploy, read, remove, rollBack, update, readImage }
}

test('a deployment that another has replaced is superseded, and advises no rollback', async (t) => {
  const { deploy, read } = await setUp(t)
  await deploy('web:1')
  const replaced = await deploy('web:2')
  assert.equal(await deploy('web:2'), replaced, 'the same release joins a running deployment')
  await deploy('web:3')
  const response = await read(replaced)
  assert.equal(response.json<DeploymentResponse>().status, 'superseded')
  assert.doesNotMatch(response.body, /rollbackTo|failed/)
})

test('an ID names no deployment of a later stack with the same name', async (t) => {
  const { deploy, read, remove } = await setUp(t)
  const first = await deploy('web:1')
  await remove()
  assert.notEqual(await deploy('web:1'), first)
  assert.equal((await read(first)).statusCode, 404)
})

type Refusal = Pick<SwarmError, 'details'>

for (const how of ['deployment', 'update of one service']) {
  test(`a rollback does not undo a colleague's ${how}`, async (t) => {
    const { deploy, update, rollBack, readImage } = await setUp(t)
    const [good, failed] = [await deploy('web:1'), await deploy('web:2')]
    await (how === 'deployment' ? deploy('web:3') : update({ container: { Image: 'web:3' } }))
    const response = await rollBack(failed, good)
    assert.deepEqual(
      [response.statusCode, response.json<Refusal>().details.reason, readImage()],
      [409, 'outdated', 'web:3'],
    )
  })
}

test('scaling does not prevent a rollback', async (t) => {
  const { deploy, update, rollBack, readImage } = await setUp(t)
  const [good, failed] = [await deploy('web:1'), await deploy('web:2')]
  await update({ container: { Image: 'web:2' }, Mode: { Replicated: { Replicas: 7 } } })
  assert.deepEqual([(await rollBack(failed, good)).statusCode, readImage()], [200, 'web:1'])
})

test('every route accepts the ID of a change that was made service by service', async (t) => {
  const { app, deploy, update, read, rollBack, readImage } = await setUp(t)
  const first = await deploy('web:1')
  await update({ container: { Image: 'web:2' } })
  const { deployments } = (await app.inject('/skep/v1/stacks/shop/history')).json<StackHistory>()
  const id = deployments[0]?.deploymentId ?? assert.fail()
  assert.equal((await read(id)).json<DeploymentResponse>().status, 'untracked')
  const back = (await rollBack(id, first)).json<DeploymentResponse>().deploymentId
  assert.deepEqual([(await rollBack(back, id)).statusCode, readImage()], [200, 'web:2'])
})

test("a rollback does not take the ID of another stack's deployment", async (t) => {
  const { post, deploy, rollBack } = await setUp(t)
  const other = await post('/skep/v1/stacks/zebra/specs', {
    services: [shopService('zebra_db', { Labels: foreign })],
  })
  const response = await rollBack(await deploy('web:1'), other.json<DeploymentResponse>().deploymentId)
  assert.equal(response.statusCode, 404)
})

test('a removal with an outdated basis removes nothing', async (t) => {
  const { app, post, deploy, readImage } = await setUp(t)
  const plan = async () =>
    (await post('/skep/v1/stacks/shop/remove/plan', {})).json<{ basis: string }>().basis
  const remove = async (basis: string) =>
    (await app.inject({ method: 'DELETE', url: `/skep/v1/stacks/shop?basis=${basis}` })).statusCode
  await deploy('web:1')
  const outdated = await plan()
  await deploy('web:2')
  assert.deepEqual([await remove(outdated), await remove(''), readImage()], [409, 409, 'web:2'])
  assert.deepEqual([await remove(await plan()), readImage()], [200, undefined])
})

for (const isRestricted of [false, true]) {
  test(`the watch of ${isRestricted ? 'a deployer' : 'an administrator'} covers stacks and deployments`, async (t) => {
    const { env, swarm, store, post, deploy, remove } = await setUp(t)
    const user = store.view.users.get('ci') ?? assert.fail()
    const manager = {
      ...(await swarm.manager()),
      view: isRestricted ? restrictedView(user, store.view) : store.view,
    }
    const watch = async (since?: number) => {
      const lines = streamChangeLines(env, manager, {
        since,
        signal: t.signal,
        isCurrent: () => true,
        isRestricted,
      })
      await lines.next()
      return async () => {
        const [{ value }] = await Promise.all([lines.next(), runFor(env, 6000)])
        return (JSON.parse(String(value)) as Spec<typeof WatchMessageSchema>).changes
          .filter(({ kind }) => kind !== 'service')
          .map(({ id, stack, deployment }) => `${id} ${stack?.deploymentId ?? deployment?.status ?? 'gone'}`)
      }
    }
    const next = await watch()
    const [a, b] = [await deploy('web:1'), await deploy('web:2')]
    assert.deepEqual((await next()).sort(), [`shop ${b}`, `${a} superseded`, `${b} running`])

    const { version } = manager.changes
    await remove()
    const gone = ['shop gone', `${a} gone`, `${b} gone`]
    assert.deepEqual((await next()).sort(), gone)
    if (!isRestricted) assert.deepEqual((await (await watch(version))()).sort(), gone)

    await post('/skep/v1/stacks/zebra/specs', { services: [shopService('zebra_db', { Labels: foreign })] })
    assert.equal((await next()).length, isRestricted ? 0 : 2)
  })
}
