import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import type { ServiceSpec } from '../../../../src/model/spec/index.js'
import { ms } from '../../../sim/orchestrator/harness.js'
import { fails } from '../orchestrator/shop.js'
import { openStack, service } from './stack.js'

const minuteMs = 60_000
const fitsNoNode = service('gpu:1', {
  TaskTemplate: { Placement: { Constraints: ['node.labels.gpu==true'] } },
})

async function openShop(t: TestContext) {
  const shop = await openStack(t, { 'worker:2': fails })
  const { h, named } = shop
  return {
    ...shop,
    release: (...services: ServiceSpec[]) => shop.begin(services, [], [], { rollsBack: true }),
    /** Crashes an image four times in a row. It works again afterwards. */
    async crashLoop(name: string, image: string) {
      const find = () => h.running(named(name).id).filter(({ spec }) => spec.ContainerSpec?.Image === image)
      for (let crashes = 0; crashes < 4; crashes++) {
        await h.until(image, () => find().length > 0)
        await h.fail(find())
      }
      await h.run(minuteMs)
    },
  }
}

for (const afterMs of [10_000, 5 * minuteMs])
  test(`a release that crashes ${afterMs} ms into a deployment that stays open is only restarted`, async (t) => {
    const shop = await openShop(t)
    await shop.release(service('web:1')).then(shop.verdict)
    await shop.release(service('web:2'), fitsNoNode)
    await shop.h.run(afterMs)
    await shop.crashLoop('web', 'web:2')
    assert.deepEqual(shop.running(), ['web:2'])
  })

for (const afterMs of [10_000, 2 * minuteMs])
  test(`a crash after ${afterMs} ms does not stop the services that an open deployment has started`, async (t) => {
    const shop = await openShop(t)
    await shop.release(service('db:1'), service('web:1')).then(shop.verdict)
    await shop.operate('stop')
    await shop.h.run(1000)
    await shop.release(service('db:1'), service('new:1'), service('web:2'), fitsNoNode)
    await shop.h.run(afterMs)
    await shop.h.changeLeader()
    await shop.crashLoop('new', 'new:1')
    await shop.crashLoop('web', 'web:2')
    assert.deepEqual(shop.running(), ['db:1', 'new:1', 'web:2'])
  })

test('a late crash does not roll back an update that the failure of another service has paused', async (t) => {
  const shop = await openShop(t)
  const slow = {
    Mode: { Replicated: { Replicas: 2 } },
    UpdateConfig: { Parallelism: 1, Delay: minuteMs * ms },
  }
  for (const tag of [1, 2])
    await shop.release(service(`web:${tag}`, slow), service(`worker:${tag}`)).then(shop.verdict)
  await shop.h.run(2 * minuteMs)
  await shop.crashLoop('web', 'web:2')
  assert.deepEqual(shop.running(), ['web:1', 'web:2', 'worker:1'])
})
