import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { judgeReplicas, judgeService } from '../../../../src/manager/deployments/service-verdict.js'
import type { ServiceSpec } from '../../../../src/model/spec/index.js'
import { fails } from '../orchestrator/shop.js'
import { openStack, service } from './stack.js'

const exitsAfterTwoSeconds = { endsAfterMs: 2000 }

/** Deploys `web:1` and `web:2`. */
async function openShop(t: TestContext, more: ServiceSpec = {}) {
  const shop = await openStack(t, { 'web:crash': fails })
  const release = (image: string) => shop.deploy([service(image, more)], [], [], { rollsBack: true })
  for (const image of ['web:1', 'web:2']) assert.equal(await release(image), 'done')
  return {
    ...shop,
    release,
    /** Returns the first final verdict, as a command does that waits for `web`. */
    async awaitVerdict(judge: typeof judgeReplicas) {
      const read = () => judge(shop.h.store.view, shop.named('web'), shop.h.store.clock.nowMs()).state
      await shop.h.until('a verdict', () => read() !== 'running')
      return read()
    },
  }
}

type Shop = Awaited<ReturnType<typeof openShop>>

const pasts: Readonly<Record<string, (shop: Shop) => Promise<unknown>>> = {
  'a working deployment': () => Promise.resolve(),
  'a failed deployment': async (shop) =>
    assert.equal(await shop.release('web:crash'), 'failed rolled-back web'),
}

for (const Order of ['stop-first', 'start-first'])
  for (const Replicas of [1, 3])
    test(`a stack's rollback to a release that now crashes fails: ${Replicas} ${Order}`, async (t) => {
      const UpdateConfig = { Order, Parallelism: 1 }
      const shop = await openShop(t, { Mode: { Replicated: { Replicas } }, UpdateConfig })
      shop.h.behaviours.set('web:1', exitsAfterTwoSeconds)
      assert.equal(await shop.rollBack(), 'failed rolled-back web')
      assert.deepEqual(shop.running(), Array(Replicas).fill('web:2'))
    })

for (const [past, happen] of Object.entries(pasts)) {
  test(`after ${past}, a service's rollback to a release that now crashes pauses at the first crash`, async (t) => {
    const shop = await openShop(t)
    await happen(shop)
    shop.h.behaviours.set('web:1', exitsAfterTwoSeconds)
    await shop.write((api) => api.rollbackService({ id: 'web', revision: 1, dryRun: false }))
    assert.equal(await shop.awaitVerdict(judgeService), 'failed')
    const { updateStatus, id } = shop.named('web')
    const crashes = shop.h
      .tasks(id)
      .filter(
        ({ verdict, specVersion }) => verdict === 'failed' && specVersion === shop.named('web').specVersion,
      )
    assert.deepEqual([updateStatus?.state, crashes.length], ['rollback_paused', 1])
  })

  const commands: Readonly<Record<string, (shop: Shop) => Promise<unknown>>> = {
    start: async ({ h, operate }) => {
      await operate('stop')
      await h.run(1000)
      await operate('start')
    },
    restart: ({ operate }) => operate('restart'),
    scaling: ({ update, named }) => update({ ...named('web').spec, Mode: { Replicated: { Replicas: 2 } } }),
  }
  for (const [command, run] of Object.entries(commands))
    for (const [behaviour, expected] of [
      [exitsAfterTwoSeconds, 'failed'],
      [{}, 'done'],
    ] as const)
      test(`after ${past}, a ${command} is ${expected} if the release now ${expected === 'done' ? 'works' : 'crashes'}`, async (t) => {
        const shop = await openShop(t)
        await happen(shop)
        shop.h.behaviours.set('web:2', behaviour)
        await run(shop)
        assert.equal(await shop.awaitVerdict(judgeReplicas), expected)
      })
}

test('a deployment does not report that it has rolled back to a release that now crashes', async (t) => {
  const shop = await openShop(t, { UpdateConfig: { Order: 'stop-first' } })
  shop.h.behaviours.set('web:2', exitsAfterTwoSeconds)
  assert.equal(await shop.release('web:crash'), 'failed paused web')
  assert.match(shop.attempt().cause?.text ?? '', /its previous release fails too/)
})
