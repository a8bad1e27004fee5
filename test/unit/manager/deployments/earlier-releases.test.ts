// Code outside the orchestrator must know that a slot may run an earlier release than its service's spec.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { listStackSpecs } from '../../../../src/routes/local-volumes/of-stack.js'
import { fails } from '../orchestrator/shop.js'
import { holdBack, openStack, service } from './stack.js'

const published = { EndpointSpec: { Ports: [{ PublishedPort: 9000, TargetPort: 8000 }] } }

// Behaviour: moby integration-cli TestSwarmIngressNetwork.
for (const pauseMs of [0, 10_000])
  test(`the ingress network can go as soon as no spec publishes a port, ${pauseMs} ms after the start`, async (t) => {
    const { h, create, update, write, running, named } = await openStack(t, { 'web:1': { pullMs: 1000 } })
    const removeIngress = () => write((control) => control.removeNetwork({ id: 'ingress' }))
    await create(service('web:1', published))
    await h.run(pauseMs)
    await assert.rejects(removeIngress, /ingress network cannot be removed because service/)
    await update(service('web:1'))
    await removeIngress()
    await h.run(20_000)
    assert.deepEqual([running(), named('web').updateStatus?.state], [['web:1'], 'completed'])
    await assert.rejects(update(service('web:1', published)), /no ingress network is present/)
  })

test('a failed update does not return to ports whose ingress network was removed', async (t) => {
  const { h, deploy, begin, write, named } = await openStack(t, { 'web:2': fails })
  await deploy([service('web:1', published)])
  const EndpointSpec = { Ports: [{ PublishedPort: 81, TargetPort: 80, PublishMode: 'host' }] }
  await begin([service('web:2', { EndpointSpec, UpdateConfig: { FailureAction: 'rollback' } })])
  await write((control) => control.removeNetwork({ id: 'ingress' }))
  await h.run(60_000)
  assert.match(named('web').updateStatus?.message ?? '', /not rolled back, because a network/)
})

test('the ingress network stays while a release that is held back needs it', async (t) => {
  const shop = await openStack(t)
  await holdBack(shop, (tag) => service(`web:${tag}`, tag === 1 ? published : {}))
  await assert.rejects(
    shop.write((control) => control.removeNetwork({ id: 'ingress' })),
    /cannot be removed/,
  )
})

test("a stack's volumes include those of the release that runs", async (t) => {
  const shop = await openStack(t)
  const Mounts = [{ Type: 'volume', Source: 'external', Target: '/files', ReadOnly: true }]
  const Labels = { 'skep.scratch': 'all' }
  await holdBack(shop, (tag) =>
    service(`web:${tag}`, tag === 1 ? { Labels, TaskTemplate: { ContainerSpec: { Mounts } } } : {}),
  )
  assert.ok(
    listStackSpecs(shop.h.store.view, 'shop').some((spec) => spec.TaskTemplate?.ContainerSpec?.Mounts),
  )
})

test('a start waits for the node with the anonymous volume of the release that it starts', async (t) => {
  const container = { containerId: 'c', pid: 1, exitCode: 0, volumes: [{ name: 'abc', target: '/data' }] }
  const shop = await openStack(t, { 'web:1': { reports: { container } } })
  await holdBack(shop, (tag) => service(`web:${tag}`))
  await shop.operate('stop')
  await shop.h.setAvailability('node001', 'drain')
  await assert.rejects(shop.operate('start'), /has its files in \/data/)
})
