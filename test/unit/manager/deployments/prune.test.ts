import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fails, succeeds } from '../orchestrator/shop.js'
import { openStack, service } from './stack.js'

test('a renamed service and its network stay until the new one works', async (t) => {
  const shop = await openStack(t, { 'new:1': fails })
  await shop.deploy([service('old:1', { TaskTemplate: { Networks: [{ Target: 'shop_back' }] } })])
  const { id } = shop.named('old')
  assert.equal(await shop.deploy([service('new:1')]), 'failed crashed new')
  assert.deepEqual([shop.h.running(id).length, shop.history().length], [1, 2])
  assert.equal(await shop.followRemedy(), 'done')
  assert.deepEqual(
    shop.h.store.view.services.list().map((one) => one.id),
    [id],
  )
  await shop.begin([service('new:2')])
  await shop.h.changeLeader()
  await shop.h.run(3000)
  assert.deepEqual(shop.running(), ['new:2', 'old:1'])
  assert.deepEqual(
    [await shop.verdict(), shop.running(), shop.h.store.view.networks.countBy('stack', 'shop')],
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
  'port 8004/tcp': { EndpointSpec: { Ports: [{ PublishedPort: 8004, TargetPort: 80 }] } },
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

  for (const image of ['new:crashes', 'new:missing'])
    test(`a service takes its ${needed} back from ${image}, unless that has started on its data`, async (t) => {
      const hasData = 'TaskTemplate' in spec
      const shop = await openStack(t, {
        'new:crashes': { refuses: 'failed', ...(hasData && { localMounts: [0] }) },
        'new:missing': { refuses: 'rejected' },
      })
      await shop.deploy([service('old:1', spec)])
      const before = shop.named('old')
      assert.equal(
        await shop.deploy([service(image, spec)]),
        `failed ${image === 'new:missing' ? 'start-failed' : 'crashed'} new`,
      )
      await shop.h.run(7000)
      if (hasData && image === 'new:crashes') return assert.deepEqual(shop.running(), [])
      const after = shop.named('old')
      assert.deepEqual(
        [shop.running(), after.spec, after.endpoint?.ports],
        [['old:1'], before.spec, before.endpoint?.ports],
      )
      if (image === 'new:crashes') assert.equal(await shop.followRemedy(), 'done')
      assert.deepEqual([await shop.deploy([service('new:2', spec)]), shop.running()], ['done', ['new:2']])
    })
}

const site = { Labels: { 'skep.http': 'a.test:80' } }

test('a renamed site returns after a failed migration, and the next deployment replaces it', async (t) => {
  const { h, deploy, running, problems } = await openStack(t, { 'migrate:1': fails, 'migrate:2': succeeds })
  const job = { Mode: { ReplicatedJob: {} }, TaskTemplate: { RestartPolicy: { Condition: 'none' } } }
  const renameAfter = (image: string) =>
    deploy(
      [service(image, job), service('new:1', site)],
      [{ serviceName: 'new', dependsOn: 'migrate', condition: 'completed', required: true, restart: false }],
    )
  await deploy([service('old:1', site)])
  assert.equal(await renameAfter('migrate:1'), 'failed job-failed migrate')
  await h.run(7000)
  assert.deepEqual([running(), problems().map(({ kind }) => kind)], [['old:1'], ['deployment']])
  assert.deepEqual([await renameAfter('migrate:2'), running()], ['done', ['new:1']])
})

for (const [before, after] of [
  [undefined, '192.0.2.1'],
  ['192.0.2.1', '0.0.0.0/0'],
])
  test(`a renamed site returns with the stricter of the allow lists ${before} and ${after}`, async (t) => {
    const { h, deploy, named } = await openStack(t, { 'new:1': { refuses: 'failed' } })
    const allowing = (list?: string) => ({
      Labels: { ...site.Labels, ...(list && { 'skep.http.allow': list }) },
    })
    await deploy([service('old:1', allowing(before))])
    await deploy([service('new:1', allowing(after))])
    await h.run(7000)
    assert.equal(named('old').spec.Labels?.['skep.http.allow'], '192.0.2.1')
  })

for (const [obstacle, old, routes] of [
  ['a further public route', { Labels: { 'skep.http': 'a.test:80,b.test:80' } }, 'a.test:80'],
  [
    'a published port',
    { ...site, EndpointSpec: { Ports: [{ PublishedPort: 81, TargetPort: 80 }] } },
    'a.test:80',
  ],
  ['a path that a public site would get', site, 'a.test:80,c.test/admin:80'],
] as const)
  test(`a renamed site stays down if its new protection does not fit: ${obstacle}`, async (t) => {
    const { h, deploy, running } = await openStack(t, { 'new:1': { refuses: 'failed' } })
    const other = service('other:1', { Labels: { 'skep.http': 'c.test:80' } })
    await deploy([other, service('old:1', old)])
    await deploy([
      other,
      service('new:1', { Labels: { 'skep.http': routes, 'skep.http.allow': '192.0.2.1' } }),
    ])
    await h.run(7000)
    assert.deepEqual(running(), ['other:1'])
  })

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
