import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fails } from '../orchestrator/shop.js'
import { openStack, service } from './stack.js'

test('a renamed service and its network stay until the new one works', async (t) => {
  const shop = await openStack(t, { 'new:1': fails })
  await shop.deploy([service('old:1', { TaskTemplate: { Networks: [{ Target: 'shop_back' }] } })])
  const { id } = shop.named('old')
  assert.equal(await shop.deploy([service('new:1')]), 'failed crashing new')
  assert.deepEqual([shop.h.running(id).length, shop.history().length], [1, 2])
  assert.equal(await shop.followAdvice(), 'done')
  assert.deepEqual(
    shop.h.store.view.services.list().map((one) => one.id),
    [id],
  )
  await shop.begin([service('new:2')])
  await shop.h.changeLeader()
  await shop.h.run(3000)
  assert.deepEqual(shop.running(), ['new:2', 'old:1'])
  assert.deepEqual(
    [await shop.verdict(), shop.running(), shop.h.store.view.networks.size],
    ['done', ['new:2'], 0],
  )
})

test('removing the failed service repairs the stack, and prunes nothing', async (t) => {
  const { h, deploy, remove, running, problems } = await openStack(t, { 'new:1': fails })
  for (const image of ['old:1', 'new:1']) await deploy([service(image)])
  await remove('new')
  await h.run(1000)
  assert.deepEqual([running(), problems()], [['old:1'], []])
})

for (const [needed, spec] of Object.entries({
  'port 8003/tcp': {
    EndpointSpec: { Ports: [{ PublishedPort: 8003, TargetPort: 80, PublishMode: 'host' }] },
  },
  'route a.test': { Labels: { 'skep.http': 'a.test:80' } },
  'data in files': {
    TaskTemplate: { ContainerSpec: { Mounts: [{ Type: 'volume', Source: 'files', Target: '/data' }] } },
  },
})) {
  test(`a service goes first if a new one needs its ${needed}`, async (t) => {
    const { h, begin } = await openStack(t)
    await begin([service('old:1', spec)])
    await h.run(10_000)
    const { changes } = await begin([service('new:1', spec)])
    assert.deepEqual(
      [changes.at(-1)?.note, h.store.view.services.size],
      [`removed first, because new needs its ${needed}`, 1],
    )
  })
}

test('a service makes room for a new one only if that helps', async (t) => {
  const { h, begin, running } = await openStack(t)
  const gibibyte = 2 ** 30
  await h.updateNode('node001', {
    description: {
      ...h.store.view.nodes.get('node001')?.description,
      Resources: { MemoryBytes: 4 * gibibyte },
    },
  })
  const runningWith = async (image: string, size: number, ...others: string[]) => {
    const Resources = { Reservations: { MemoryBytes: size * gibibyte } }
    await begin([service(image, { TaskTemplate: { Resources } }), ...others.map((one) => service(one))])
    await h.run(4000)
    return running()
  }
  await runningWith('old:1', 3, 'small:1')
  assert.deepEqual(await runningWith('new:1', 30), ['old:1', 'small:1'])
  assert.deepEqual(await runningWith('new:1', 3), ['new:1', 'small:1'])
})
