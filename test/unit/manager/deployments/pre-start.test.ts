import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import type { ServiceSpec } from '../../../../src/model/spec/index.js'
import { fails, succeeds } from '../orchestrator/shop.js'
import { openStack, service } from './stack.js'

const hook = service('hook:1', {
  Labels: { 'skep.pre-start': 'web' },
  Mode: { ReplicatedJob: {} },
  TaskTemplate: { RestartPolicy: { Condition: 'none' } },
})
const needs = {
  serviceName: 'web',
  dependsOn: 'hook',
  condition: 'completed',
  required: true,
  restart: false,
} as const

async function openShop(t: TestContext) {
  const shop = await openStack(t, { 'hook:1': succeeds })
  const deploy = (image: string, more?: ServiceSpec) => shop.deploy([service(image, more), hook], [needs])
  assert.equal(await deploy('web:1'), 'done')
  return { ...shop, deploy, countRuns: () => shop.h.tasks(shop.named('hook').id).length }
}

test('pre_start runs again if a deployment replaces all replicas, and not for a scaling or a restart', async (t) => {
  const { h, deploy, operate, countRuns } = await openShop(t)
  await deploy('web:1')
  await deploy('web:1', { Mode: { Replicated: { Replicas: 2 } } })
  await operate('restart')
  await h.run(20_000)
  assert.equal(countRuns(), 1)
  assert.equal(await deploy('web:2'), 'done')
  assert.equal(countRuns(), 2)
})

test('if pre_start fails, the old release keeps running', async (t) => {
  const { h, deploy, running } = await openShop(t)
  h.behaviours.set('hook:1', fails)
  assert.match(await deploy('web:2'), /^failed .* hook$/)
  assert.deepEqual(running(), ['web:1'])
  h.behaviours.set('hook:1', succeeds)
  assert.equal(await deploy('web:2'), 'done')
  assert.deepEqual(running(), ['web:2'])
})

for (const name of ['web', undefined])
  test(`a stopped ${name ? 'service' : 'stack'} starts only after pre_start has succeeded again`, async (t) => {
    const { h, operate, running, countRuns } = await openShop(t)
    const act = async (action: 'stop' | 'start') => {
      await operate(action, name)
      await h.run(20_000)
      return [countRuns(), ...running()]
    }
    assert.deepEqual(await act('start'), [1, 'web:1'])
    assert.deepEqual(await act('stop'), [1])
    h.behaviours.set('hook:1', fails)
    assert.deepEqual(await act('start'), [2])
    h.behaviours.set('hook:1', succeeds)
    assert.deepEqual(await act('start'), [3, 'web:1'])
  })

test('a rollback does not run pre_start', async (t) => {
  const { deploy, rollBack, running, countRuns } = await openShop(t)
  await deploy('web:2')
  assert.equal(await rollBack(), 'done')
  assert.deepEqual([countRuns(), running()], [2, ['web:1']])
})

test('a deployer can use pre_start', async (t) => {
  const shop = await openStack(t, { 'hook:1': succeeds })
  const job = { ...hook, Name: 'shop_hook', Labels: { ...hook.Labels, 'skep.pre-start': 'shop_web' } }
  const dependency = { ...needs, serviceName: 'shop_web', dependsOn: 'shop_hook' }
  await shop.asDeployer([], async () => {
    for (const image of ['shop_web:1', 'shop_web:2'])
      assert.equal(await shop.deploy([service(image), job], [dependency]), 'done')
  })
  assert.equal(shop.h.tasks(shop.named('shop_hook').id).length, 2)
})
