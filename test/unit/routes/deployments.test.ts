import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { restrictedView } from '../../../src/manager/access/restricted-view.js'
import type { Spec } from '../../../src/model/spec/schema.js'
import type { DeploymentResponse } from '../../../src/routes/schema/types.js'
import type { WatchMessageSchema } from '../../../src/routes/schema/watch.js'
import { changeLines } from '../../../src/routes/watch/changes.js'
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
  return { ...tested, deploy, read, remove }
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

for (const isRestricted of [false, true]) {
  test(`the watch of ${isRestricted ? 'a deployer' : 'an administrator'} covers stacks and deployments`, async (t) => {
    const { env, swarm, store, post, deploy, remove } = await setUp(t)
    const user = store.view.users.get('ci') ?? assert.fail()
    const manager = {
      ...(await swarm.manager()),
      view: isRestricted ? restrictedView(user, store.view) : store.view,
    }
    const watch = async (since?: number) => {
      const lines = changeLines(env, manager, {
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
