import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import type { ServiceSpec } from '../../../../src/model/spec/index.js'
import { TaskState } from '../../../../src/model/tasks/task-state.js'
import type { Behaviour } from '../../../sim/orchestrator/harness.js'
import { openStack, service } from './stack.js'

const always = (Delay?: number) => ({
  TaskTemplate: { RestartPolicy: { Condition: 'any', ...(Delay && { Delay }) } },
})
const exitsAfter = (endsAfterMs: number) => ({ endsAfterMs, endState: TaskState.Complete })

/** Deploys a worker, and returns the distinct problems that it has in its sixth to tenth minute. */
async function watch(t: TestContext, behaviour: Behaviour, more: ServiceSpec) {
  const shop = await openStack(t, { 'worker:1': behaviour })
  await shop.deploy([service('worker:1', more)])
  await shop.h.run(300_000)
  const seen = new Set<string>()
  for (let step = 0; step < 40; step++) {
    await shop.h.run(7000)
    seen.add(
      shop
        .problems()
        .map(({ text }) => text)
        .join(),
    )
  }
  return { shop, seen: [...seen] }
}

for (const [what, behaviour] of Object.entries({
  'crashes every 70 s': { endsAfterMs: 70_000 },
  'exits with 0 at once': exitsAfter(50),
}))
  test(`a worker that ${what} is a problem at all times, until it stays up`, async (t) => {
    const { shop, seen } = await watch(t, behaviour, always())
    for (const text of seen) assert.match(text, /^service worker is failing: worker\.1 .*again and again/)
    shop.h.behaviours.set('worker:1', {})
    await shop.h.run(300_000)
    assert.deepEqual(shop.problems(), [])
  })

for (const [what, behaviour, more] of [
  ['exits after each batch', exitsAfter(20_000), always()],
  ['runs briefly once a minute', exitsAfter(50), always(60e9)],
] as const)
  test(`a worker that ${what} is no problem`, async (t) => {
    assert.deepEqual((await watch(t, behaviour, more)).seen, [''])
  })

test('a worker that keeps exiting at once does not hold up a deployment', async (t) => {
  const shop = await openStack(t, { 'worker:1': exitsAfter(50), 'web:1': { startMs: 30_000 } })
  assert.equal(await shop.deploy([service('worker:1', always()), service('web:1')]), 'done')
  assert.equal(shop.problems().length, 1)
})

test('two crashes are no series', async (t) => {
  const { h, deploy, named, problems } = await openStack(t)
  await deploy([service('web:1')])
  for (const _ of [1, 2]) {
    await h.run(100_000)
    await h.fail(h.running(named('web').id))
  }
  await h.run(20_000)
  assert.deepEqual(problems(), [])
})
