import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fails } from '../orchestrator/shop.js'
import { openStack, service } from './stack.js'

test('a failed deployment returns a stopped stack to its stop', async (t) => {
  const shop = await openStack(t, { 'web:2': fails })
  const deploy = (image: string) =>
    shop.deploy([service('db:1'), service(image)], [], [], { rollsBack: true })
  await deploy('web:1')
  await shop.operate('stop')
  await shop.h.run(1000)
  const tasks = () =>
    shop.h.tasks(shop.named('web').id).filter(({ spec }) => spec.ContainerSpec?.Image === 'web:1')
  const before = tasks().map(({ id }) => id)
  assert.equal(await deploy('web:2'), 'failed rolled-back web')
  await shop.h.run(60_000)
  assert.deepEqual([shop.running(), tasks().filter(({ id }) => !before.includes(id))], [[], []])
  await shop.operate('start')
  await shop.h.run(60_000)
  assert.deepEqual(shop.running(), ['db:1', 'web:1'])
})
