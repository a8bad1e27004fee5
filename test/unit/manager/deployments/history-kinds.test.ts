import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { getDeploymentKind } from '../../../../src/manager/control/stack-history.js'
import { fails } from '../orchestrator/shop.js'
import { openStack, service } from './stack.js'

async function openShop(t: TestContext) {
  const shop = await openStack(t, { 'web:bad': fails })
  const release = (web: string, db = 'db:1') =>
    shop.deploy([service(web), service(db)], [], [], { rollsBack: true })
  await release('web:1')
  const kinds = () =>
    shop.history().map((entry) => [getDeploymentKind(entry), entry.restores ?? []].flat().join(' '))
  return { ...shop, release, kinds }
}

test('the retry of a failed file is a deployment, and each return an automatic rollback', async (t) => {
  const { release, kinds } = await openShop(t)
  for (const _ of [1, 2]) await release('web:bad')
  assert.deepEqual(kinds(), [
    'deployment',
    'deployment',
    'automatic-rollback',
    'deployment',
    'automatic-rollback',
  ])
})

test('only a rollback is called one, although a deployment can restore the same specs', async (t) => {
  const { release, rollBack, kinds } = await openShop(t)
  await release('web:2')
  await rollBack()
  await release('web:2')
  assert.deepEqual(kinds(), ['deployment', 'deployment', 'rollback 1', 'deployment'])
})

test('the rollback of one service is listed, and stays so after the next deployment', async (t) => {
  const { release, write, kinds } = await openShop(t)
  await release('web:2', 'db:2')
  await write((control) => control.rollbackService({ id: 'web', revision: 1 }))
  await release('web:3', 'db:2')
  assert.deepEqual(kinds(), ['deployment', 'deployment', 'rollback', 'deployment'])
})

test("an update and its rollback by Docker's CLI are both listed, and the history stays short", async (t) => {
  const { h, update, named, kinds, rollBack, running } = await openShop(t)
  async function updateAndReturn() {
    await update(service('web:2'))
    await h.run(20_000)
    await update(named('web').spec, 'previous')
    await h.run(20_000)
  }
  await updateAndReturn()
  assert.deepEqual(kinds(), ['deployment', 'update', 'rollback'])
  for (let round = 0; round < 12; round++) await updateAndReturn()
  assert.ok(kinds().length <= 11)
  assert.deepEqual([await rollBack(), running()], ['done', ['db:1', 'web:1']])
})
