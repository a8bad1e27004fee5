// A release does not start without its migration, and nothing but a stop ends a migration that runs.
import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { judgeMigrations, judgeReplicas } from '../../../../src/manager/deployments/service-verdict.js'
import type { ServiceSpec, TaskSpec } from '../../../../src/model/spec/index.js'
import { hasCompleted, isRunning } from '../../../../src/model/tasks/task-predicates.js'
import { fails, once, succeeds } from '../orchestrator/shop.js'
import { openStack, service } from './stack.js'

const needs = {
  serviceName: 'web',
  dependsOn: 'migrate',
  condition: 'completed',
  required: true,
  restart: false,
} as const

const kinds: Readonly<Record<string, ServiceSpec>> = {
  'a pre_start hook': { ...once, Labels: { 'skep.pre-start': 'web' }, Mode: { ReplicatedJob: {} } },
  'a service that must complete': once,
}
const slow = { endsAfterMs: 200_000 }

async function openShop(t: TestContext, migration: ServiceSpec, second: typeof fails) {
  const shop = await openStack(t, { 'migrate:1': succeeds, 'migrate:2': second, 'migrate:3': succeeds })
  const release = (tag: number) =>
    shop.begin([service(`migrate:${tag}`, migration), service(`web:${tag}`)], [needs], [], {
      rollsBack: true,
    })
  await release(1)
  assert.equal(await shop.verdict(), 'done')
  await release(2)
  await shop.h.run(20_000)
  function edit(name: string, changes: TaskSpec) {
    const { spec } = shop.named(name)
    const ContainerSpec = { ...spec.TaskTemplate?.ContainerSpec, ...changes.ContainerSpec }
    return shop.update({ ...spec, TaskTemplate: { ...spec.TaskTemplate, ...changes, ContainerSpec } })
  }
  const completed = () =>
    shop.h
      .tasks(shop.named('migrate').id)
      .filter(hasCompleted)
      .map(({ spec }) => spec.ContainerSpec?.Image)
  const running = () =>
    shop.h.store.view.tasks
      .list()
      .filter(isRunning)
      .map(({ spec }) => spec.ContainerSpec?.Image ?? '')
      .sort()
  return { ...shop, running, release, edit, completed }
}

const debug = { ContainerSpec: { Env: ['LOG=debug'] } }

for (const [kind, migration] of Object.entries(kinds)) {
  for (const [when, second] of Object.entries({ after: fails, before: { ...fails, ...slow } }))
    test(`an edit ${when} the failure of ${kind} pauses, and the next deployment goes on`, async (t) => {
      const { h, edit, running, named, release, verdict } = await openShop(t, migration, second)
      await edit('web', debug)
      await h.run(300_000)
      assert.deepEqual(running(), ['web:1'])
      // Docker's CLI would otherwise wait forever.
      assert.equal(named('web').updateStatus?.state, 'paused')
      assert.match(named('web').updateStatus?.message ?? '', /migrate has failed/)
      await release(3)
      assert.deepEqual([await verdict(), running()], ['done', ['web:3']])
    })

  test(`an edit during ${kind} starts after it`, async (t) => {
    const { h, edit, running, named } = await openShop(t, migration, { ...succeeds, ...slow })
    await edit('web', debug)
    await h.run(60_000)
    assert.deepEqual(running(), ['migrate:2', 'web:1'])
    await h.run(200_000)
    assert.deepEqual(
      h.running(named('web').id).map(({ spec }) => [spec.ContainerSpec?.Image, spec.ContainerSpec?.Env]),
      [['web:2', ['LOG=debug']]],
    )
  })

  test(`--force skips ${kind} that has failed only once it is corrected`, async (t) => {
    const { h, edit, running } = await openShop(t, migration, fails)
    await assert.rejects(edit('web', { ForceUpdate: 1 }), /web waits for migrate to complete/)
    await edit('migrate', { ContainerSpec: { Image: 'migrate:3' } })
    await h.run(20_000)
    await edit('web', { ForceUpdate: 1 })
    await h.run(20_000)
    assert.deepEqual(running(), ['web:2'])
  })

  test(`a start reports ${kind} that has failed, until a rollback`, async (t) => {
    const { h, operate, running, named, rollBack } = await openShop(t, migration, fails)
    const judge = () => judgeMigrations(h.store.view, [named('web')], h.store.clock.nowMs())
    for (const action of ['stop', 'start'] as const) await operate(action).then(() => h.run(20_000))
    const verdict = judge()
    assert.deepEqual([running(), 'cause' in verdict && verdict.cause.serviceName], [['web:1'], 'migrate'])
    await rollBack()
    assert.equal(judge().state, 'done')
  })

  test(`a second rollback does not skip ${kind} that has failed`, async (t) => {
    const { h, update, running, named } = await openShop(t, migration, fails)
    const rollBack = () => update(named('web').spec, 'previous').then(() => h.run(20_000))
    await rollBack()
    await assert.rejects(rollBack(), /does not have a previous spec/)
    assert.deepEqual(running(), ['web:1'])
  })

  test(`a second deployment waits for ${kind}`, async (t) => {
    const { h, release, running, verdict, completed } = await openShop(t, migration, { ...succeeds, ...slow })
    await release(3)
    await h.changeLeader()
    await h.run(150_000)
    assert.deepEqual(running(), ['migrate:2', 'web:1'])
    assert.deepEqual([await verdict(), running()], ['done', ['web:3']])
    assert.ok(completed().includes('migrate:2') && completed().includes('migrate:3'))
  })

  test(`a second deployment outlives ${kind} that fails meanwhile`, async (t) => {
    const { h, release, running, verdict } = await openShop(t, migration, { ...fails, ...slow })
    await release(3)
    await h.run(150_000)
    assert.deepEqual([await verdict(), running()], ['done', ['web:3']])
  })

  test(`a rollback lets ${kind} end`, async (t) => {
    const { h, rollBack, running, completed } = await openShop(t, migration, { ...succeeds, ...slow })
    assert.equal(await rollBack(), 'done')
    await h.run(200_000)
    assert.deepEqual([running(), completed().includes('migrate:2')], [['web:1'], true])
  })

  test(`a stop ends ${kind} that hangs`, async (t) => {
    const { h, release, operate, running, verdict } = await openShop(t, migration, {})
    await release(3)
    await operate('stop', 'migrate')
    await h.run(20_000)
    await release(3)
    assert.deepEqual([await verdict(), running()], ['done', ['web:3']])
  })
}

/** Deploys `web:2` with a migration that fails, while no earlier release runs. */
async function openDownShop(t: TestContext, migration: ServiceSpec, before: 'nothing' | 'a stop') {
  const shop = await openStack(t, { 'migrate:1': succeeds, 'migrate:2': fails })
  const deploy = (tag: number) =>
    shop.deploy([service(`migrate:${tag}`, migration), service(`web:${tag}`)], [needs])
  if (before === 'a stop') await deploy(1).then(() => shop.operate('stop'))
  assert.match(await deploy(2), /^failed/)
  for (const action of ['stop', 'start'] as const) await shop.operate(action).then(() => shop.h.run(10_000))
  return shop
}

const laterEdits: Readonly<Record<string, ServiceSpec>> = {
  'a scaling': { Mode: { Replicated: { Replicas: 2 } } },
  'a new variable': { TaskTemplate: { ContainerSpec: { Env: ['LOG=debug'] } } },
}

for (const [kind, migration] of Object.entries(kinds))
  for (const before of ['nothing', 'a stop'] as const)
    for (const [what, edit] of Object.entries(laterEdits))
      test(`${what} starts no release without ${kind}, which has failed after ${before}`, async (t) => {
        const { h, update, running, named } = await openDownShop(t, migration, before)
        await update(service('web:2', edit))
        await h.changeLeader()
        await h.run(20_000)
        assert.deepEqual(running(), [])
        const target = named('web').previousSpec?.TaskTemplate?.ContainerSpec?.Image
        assert.equal(target, before === 'a stop' ? 'web:1' : undefined)
      })

test('a start of one service does not wait for a migration that has failed in the first deployment', async (t) => {
  const { h, named } = await openDownShop(t, once, 'nothing')
  assert.equal(judgeReplicas(h.store.view, named('web'), h.store.clock.nowMs()).state, 'failed')
})
