// No automatic rollback starts an older image on files that the new image has changed.
import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import type { DeploymentCheck } from '../../../../src/manager/deployments/check.js'
import type { Dependency } from '../../../../src/model/stacks/dependencies.js'
import type { Mount, ServiceSpec } from '../../../../src/model/spec/index.js'
import { TaskState } from '../../../../src/model/tasks/task-state.js'
import { isRollback } from '../../../../src/model/services/update-state.js'
import type { Behaviour } from '../../../sim/orchestrator/harness.js'
import { once, succeeds } from '../orchestrator/shop.js'
import { openStack, service } from './stack.js'

const volume: Mount = { Type: 'volume', Source: 'files', Target: '/data' }
const works: Behaviour = { localMounts: [0], files: 'changed' }
const crashes = (files: NonNullable<Behaviour['files']>): Behaviour => ({
  localMounts: [0],
  endsAfterMs: 100,
  endState: TaskState.Failed,
  files,
})

function withData(image: string, more: ServiceSpec = {}, mount = volume): ServiceSpec {
  const ContainerSpec = { ...more.TaskTemplate?.ContainerSpec, Mounts: [mount] }
  return service(image, { ...more, TaskTemplate: { ...more.TaskTemplate, ContainerSpec } })
}

/** Fails the release `db:500` while its task runs, as the check of a site does. */
const rejectSite: DeploymentCheck = ({ service: { spec } }) => {
  const isBroken = spec.TaskTemplate?.ContainerSpec?.Image === 'db:500'
  const cause = { kind: 'site', serviceName: 'db', text: 'it answers with 500' } as const
  return isBroken ? { cause, isFinal: true } : undefined
}

async function openShop(t: TestContext, behaviours: Readonly<Record<string, Behaviour>>) {
  const shop = await openStack(t, { 'db:1': works, ...behaviours }, [rejectSite])
  const deploy = (services: readonly ServiceSpec[], dependencies: readonly Dependency[] = []) =>
    shop.deploy(services, dependencies, [], { rollsBack: true })
  const image = () => shop.named('db').spec.TaskTemplate?.ContainerSpec?.Image
  return { ...shop, deploy, image }
}

for (const [files, text] of [
  ['changed', /the new image has changed volume files: 'skep rollback shop' would start the old image/],
  ['unknown', /the new image may have changed volume files/],
] as const)
  test(`a release stays if its files are ${files}, and so does a later one that touches nothing`, async (t) => {
    const shop = await openShop(t, { 'db:2': crashes(files), 'db:3': crashes('unchanged') })
    await shop.deploy([withData('db:1')])
    for (const image of ['db:2', 'db:3']) {
      assert.equal(await shop.deploy([withData(image)]), 'failed paused db')
      assert.match(shop.attempt().cause?.text ?? '', text)
      await shop.h.run(120_000)
      assert.equal(shop.image(), image)
      assert.ok(!shop.running().includes('db:1'))
    }
    assert.deepEqual([await shop.rollBack(), shop.running()], ['done', ['db:1']])
    assert.equal(await shop.deploy([withData('db:3')]), 'failed rolled-back db')
  })

for (const [name, first, next, files] of [
  ['has not touched its files', withData('db:1'), withData('db:2'), 'unchanged'],
  [
    'asks for it in its file',
    withData('db:1'),
    withData('db:2', { UpdateConfig: { FailureAction: 'rollback' } }),
    'changed',
  ],
  ['has changed only a volume that it has added', service('db:1'), withData('db:2'), 'changed'],
] as const)
  test(`a release is rolled back if it ${name}`, async (t) => {
    const shop = await openShop(t, { 'db:2': crashes(files) })
    await shop.deploy([first])
    assert.deepEqual([await shop.deploy([next]), shop.running()], ['failed rolled-back db', ['db:1']])
  })

test('a release with the same image is rolled back, whatever it has written', async (t) => {
  const shop = await openShop(t, {})
  await shop.deploy([withData('db:1')])
  shop.h.behaviours.set('db:1', crashes('changed'))
  const typo = withData('db:1', { TaskTemplate: { ContainerSpec: { Env: ['A=typo'] } } })
  await shop.begin([typo], [], [], { rollsBack: true })
  await shop.h.until('the rollback', () => isRollback(shop.named('db')))
})

test('a job that has migrated the files keeps the service from going back', async (t) => {
  const job = { ...succeeds, ...works }
  const shop = await openShop(t, { 'migrate:1': job, 'migrate:2': job, 'db:2': crashes('unchanged') })
  const needs = {
    serviceName: 'db',
    dependsOn: 'migrate',
    condition: 'completed',
    required: true,
    restart: false,
  } as const
  const release = (tag: number) =>
    shop.deploy([withData(`migrate:${tag}`, once), withData(`db:${tag}`)], [needs])
  assert.equal(await release(1), 'done')
  assert.equal(await release(2), 'failed paused db')
})

test('no node checks a volume on NFS, so a release stays once it has started', async (t) => {
  const remote = { ...volume, VolumeOptions: { DriverConfig: { Options: { type: 'nfs' } } } }
  const { localMounts: _, ...crash } = crashes('unchanged')
  const shop = await openShop(t, { 'db:1': {}, 'db:typo': { refuses: 'start' }, 'db:2': crash })
  const release = (image: string) =>
    shop.deploy([withData(image, { UpdateConfig: { Order: 'stop-first' } }, remote)])
  await release('db:1')
  assert.equal(await release('db:typo'), 'failed rolled-back db')
  assert.equal(await release('db:2'), 'failed paused db')
  assert.match(shop.attempt().cause?.text ?? '', /may have changed files, which is not on a node's disk/)
})

const site = { Labels: { 'skep.http': 'shop.test:80' } }
const stopFirst = { UpdateConfig: { Order: 'stop-first' }, RollbackConfig: { Order: 'stop-first' } }

for (const [files, verdict, image] of [
  ['unchanged', 'failed rolled-back db', 'db:1'],
  ['changed', 'failed paused db', 'db:500'],
] as const)
  test(`a rollback stops a running release, finds its files ${files}, and then starts ${image}`, async (t) => {
    const shop = await openShop(t, { 'db:500': { localMounts: [0], files } })
    await shop.deploy([withData('db:1', { ...site, ...stopFirst })])
    const started = new Set<string | undefined>()
    shop.h.store.watch(({ changes }) => {
      for (const { table, before, after } of changes)
        if (
          table === 'tasks' &&
          before?.desiredState !== TaskState.Running &&
          after?.desiredState === TaskState.Running
        )
          started.add(after.spec.ContainerSpec?.Image)
    })
    assert.equal(await shop.deploy([withData('db:500', { ...site, ...stopFirst })]), verdict)
    await shop.h.run(60_000)
    assert.deepEqual(
      [shop.running(), started.has('db:1'), shop.h.violations],
      [[image], image === 'db:1', []],
    )
  })

for (const [how, behaviour] of Object.entries<Behaviour>({
  'at its start': { refuses: 'failed' },
  'soon after its start': { ...crashes('unchanged'), endsAfterMs: 2000 },
}))
  test(`if the old release fails too, ${how}, the new one comes back and can recover`, async (t) => {
    const shop = await openShop(t, { 'db:2': crashes('unchanged') })
    await shop.deploy([withData('db:1', stopFirst)])
    shop.h.behaviours.set('db:1', behaviour)
    await shop.deploy([withData('db:2', stopFirst)])
    await shop.h.changeLeader()
    await shop.h.run(60_000)
    assert.match(shop.problems()[0]?.text ?? '', /its previous release fails too, so the new one is back/)
    shop.h.behaviours.set('db:2', works)
    await shop.h.run(120_000)
    assert.deepEqual(shop.running(), ['db:2'])
    assert.deepEqual([await shop.deploy([withData('db:2', stopFirst)]), shop.problems()], ['done', []])
  })

test('the failed release does not come back once the old one has been healthy', async (t) => {
  const shop = await openShop(t, { 'db:2': crashes('unchanged') })
  await shop.deploy([withData('db:1', stopFirst)])
  assert.equal(await shop.deploy([withData('db:2', stopFirst)]), 'failed rolled-back db')
  await shop.h.run(10_000)
  shop.h.behaviours.set('db:1', crashes('unchanged'))
  await shop.h.fail(shop.h.running(shop.named('db').id))
  await shop.h.run(120_000)
  assert.equal(shop.image(), 'db:1')
})
