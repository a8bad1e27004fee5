import assert from 'node:assert/strict'
import { test } from 'node:test'
import { judgeReplicas } from '../../../../src/manager/deployments/service-verdict.js'
import { pickWorst } from '../../../../src/manager/deployments/verdict.js'
import type { Dependency } from '../../../../src/model/stacks/dependencies.js'
import { isRunning, mayRun, stopTimeoutSeconds } from '../../../../src/model/tasks/task-predicates.js'
import { TaskState } from '../../../../src/model/tasks/task-state.js'
import { fails, once, succeeds } from '../orchestrator/shop.js'
import { openStack, service } from './stack.js'

type Stack = Awaited<ReturnType<typeof openStack>>

const three = { Mode: { Replicated: { Replicas: 3 } } }
const job = { Mode: { ReplicatedJob: {} } }
const dependsOn = (
  serviceName: string,
  dependsOn: string,
  condition: Dependency['condition'],
  restart = false,
) => ({ serviceName, dependsOn, condition, required: true, restart })
const tasksOf = ({ h, named }: Stack, name: string) => h.store.view.tasks.by('service', named(name).id)
const runningIds = (stack: Stack, name: string) =>
  tasksOf(stack, name)
    .filter(isRunning)
    .map(({ id }) => id)

const verdictOn = ({ h: { store } }: Stack) =>
  pickWorst(store.view.services.list().map((one) => judgeReplicas(store.view, one, store.clock.nowMs())))
    .state

/** Lets a minute pass, and returns the distinct values that `look` has had in a row. */
async function seen({ h }: Stack, look: () => unknown): Promise<readonly string[]> {
  const values = [String(look())]
  const unwatch = h.store.watch(() => void values.push(String(look())))
  await h.run(60_000)
  unwatch()
  return values.filter((value, at) => value !== values[at - 1])
}

for (const [kind, spec] of Object.entries({
  replicated: three,
  global: { Mode: { Global: {} } },
  'never restarted': { ...three, ...once },
})) {
  test(`a ${kind} service stops, starts and restarts with its spec and its history`, async (t) => {
    const stack = await openStack(t)
    const { h, deploy, operate, running, problems, history, named } = stack
    for (const image of ['web:1', 'web:2']) assert.equal(await deploy([service(image, spec)]), 'done')
    const facts = () => [running(), named('web').spec, named('web').previousSpec, history(), problems()]
    const before = facts()
    await operate('stop')
    await h.changeLeader()
    await h.run(60_000)
    assert.deepEqual(facts(), before.with(0, []))
    await operate('start')
    await h.run(60_000)
    assert.deepEqual(facts(), before)

    const ids = runningIds(stack, 'web')
    await operate('start')
    assert.deepEqual(await seen(stack, () => runningIds(stack, 'web')), [String(ids)])
    await operate('restart')
    await h.changeLeader()
    const counts = await seen(stack, () => runningIds(stack, 'web').length)
    assert.equal(Math.min(...counts.map(Number)), ids.length - 1)
    assert.deepEqual([facts(), runningIds(stack, 'web').filter((id) => ids.includes(id))], [before, []])
  })
}

test('the time of a stop or a restart applies only to the tasks that it ends', async (t) => {
  const stack = await openStack(t)
  const { h, deploy, operate } = stack
  const seconds = () => tasksOf(stack, 'web').filter(isRunning).map(stopTimeoutSeconds)
  await deploy([service('web:1', three)])
  await operate('restart', 'web', false, 60)
  assert.ok(seconds().includes(60))
  await h.run(60_000)
  assert.deepEqual(seconds(), [10, 10, 10])
  const ids = runningIds(stack, 'web')
  await Promise.all([operate('stop', 'web', false, 0), operate('start')])
  await h.run(60_000)
  assert.deepEqual([seconds(), runningIds(stack, 'web')], [[10, 10, 10], ids])
})

test('a start is refused while the node with its anonymous volume takes no tasks', async (t) => {
  const stack = await openStack(t)
  const { h, deploy, operate, running } = stack
  const ContainerSpec = { Mounts: [{ Type: 'volume', Source: 'named', Target: '/named' }] }
  await deploy([service('db:1'), service('named:1', { TaskTemplate: { ContainerSpec } }), service('web:1')])
  await operate('stop')
  await h.run(60_000)
  const container = { containerId: 'c', pid: 0, exitCode: 0, volumes: [{ name: 'v', target: '/db' }] }
  const change = (Availability: 'drain' | 'active') =>
    Promise.all([
      h.store.update((tx) => {
        for (const { id, status } of ['db', 'named'].flatMap((name) => tasksOf(stack, name)))
          if (status.state === TaskState.Shutdown)
            tx.update('tasks', id, { status: { ...status, container } })
        for (const { id, spec } of tx.nodes.list())
          tx.update('nodes', id, { spec: { ...spec, Availability } })
      }),
      h.run(5),
    ])
  await change('drain')
  await assert.rejects(operate('start'), /db has its files in \/db on \S+, which takes no tasks/)
  for (const name of ['named', 'web']) await operate('start', name)
  await change('active')
  await operate('start')
  await h.run(60_000)
  assert.deepEqual(running(), ['db:1', 'named:1', 'web:1'])
})

test('services stop and start in the order of their dependencies, and a migration does not run again', async (t) => {
  const stack = await openStack(t, {
    'migrate:1': succeeds,
    'db:1': { startMs: 3000 },
    'web:1': { stopMs: 3000 },
  })
  const services = [service('db:1'), service('migrate:1', once), service('web:1')]
  const order = [dependsOn('migrate', 'db', 'healthy'), dependsOn('web', 'migrate', 'completed')]
  assert.equal(await stack.deploy(services, order), 'done')
  const up = () => ['db', 'migrate', 'web'].filter((name) => runningIds(stack, name).length > 0)
  for (const start of [
    () => stack.operate('start'),
    () => stack.operate('start', 'web'),
    () => stack.operate('restart'),
    () => stack.begin(services, order),
  ]) {
    await stack.operate('stop')
    assert.deepEqual(await seen(stack, up), ['db,web', 'db', ''])
    await start()
    assert.deepEqual(await seen(stack, up), ['', 'db', 'db,web'])
    assert.deepEqual([stack.problems(), stack.history().length], [[], 1])
  }
})

test('a start keeps that order after a stop during the watch, unless a release is gone', async (t) => {
  const stack = await openStack(t, { 'db:1': { startMs: 3000 } })
  const up = () => ['db', 'web'].filter((name) => runningIds(stack, name).length > 0)
  await stack.begin([service('db:1'), service('web:1')], [dependsOn('web', 'db', 'healthy')])
  await stack.h.until('both services', () => up().length === 2)
  await stack.operate('stop')
  await stack.h.run(60_000)
  await stack.operate('start')
  await stack.h.until('a service', () => up().length > 0)
  assert.deepEqual(up(), ['db'])

  await stack.h.until('both services', () => up().length === 2)
  await stack.operate('stop')
  await stack.h.run(60_000)
  const [{ id, spec }, { TaskTemplate = {} }] = [stack.named('db'), service('db:2')]
  await Promise.all([
    stack.h.store.update((tx) => tx.update('services', id, { spec: { ...spec, TaskTemplate } })),
    stack.h.run(5),
  ])
  await stack.operate('start')
  assert.equal((await seen(stack, up)).at(-1), 'db,web')
})

test('a restart spares the other replicas while a new task fails, and keeps the update delay', async (t) => {
  const stack = await openStack(t)
  const { h } = stack
  await stack.deploy([service('web:1', { ...three, UpdateConfig: { Parallelism: 1, Delay: 20e9 } })])
  const old = runningIds(stack, 'web')
  const spared = () => runningIds(stack, 'web').filter((id) => old.includes(id)).length
  h.behaviours.set('web:1', { refuses: 'failed' })
  await stack.operate('restart')
  assert.deepEqual(await seen(stack, spared), ['3', '2'])
  await h.changeLeader()
  await h.run(10_000)
  h.behaviours.delete('web:1')
  await h.until('the recovery', () => stack.running().length === 3)
  await h.run(15_000)
  assert.deepEqual(await seen(stack, spared), ['2', '1', '0'])
  assert.deepEqual([stack.running().length, stack.problems()], [3, []])
})

test('a restart takes along the dependents that ask for it, afterwards', async (t) => {
  const stack = await openStack(t, { 'db:1': { startMs: 3000 } })
  const names = ['db', 'web', 'other']
  await stack.deploy(
    names.map((name) => service(`${name}:1`)),
    [dependsOn('web', 'db', 'healthy', true), dependsOn('other', 'db', 'healthy')],
  )
  const old = names.flatMap((name) => runningIds(stack, name))
  await stack.operate('restart', 'db')
  const renewed = () => names.filter((name) => runningIds(stack, name).some((id) => !old.includes(id)))
  assert.deepEqual(await seen(stack, renewed), ['', 'db', 'db,web'])
})

test('a failed release is no problem while it is stopped, and a start brings back what ran', async (t) => {
  const stack = await openStack(t, { 'migrate:1': succeeds, 'migrate:2': fails })
  const deploy = (n: number) =>
    stack.deploy(
      [service(`migrate:${n}`, once), service(`web:${n}`)],
      [dependsOn('web', 'migrate', 'completed')],
    )
  await deploy(1)
  assert.match(await deploy(2), /^failed/)
  await stack.operate('stop')
  await stack.h.run(60_000)
  assert.deepEqual(stack.problems(), [])
  await stack.operate('start')
  assert.deepEqual(await seen(stack, stack.running), ['', 'web:1'])
  assert.deepEqual(
    stack.problems().map(({ kind }) => kind),
    ['deployment'],
  )
})

for (const [kind, images, more] of [
  ['a failed migration', ['migrate:2', 'web:3'], {}],
  ['a paused update', ['migrate:1', 'web:2'], {}],
  ['an automatic rollback', ['migrate:1', 'web:2'], { UpdateConfig: { FailureAction: 'rollback' } }],
] as const) {
  test(`after ${kind}, a start and a restart are done when new tasks run`, async (t) => {
    const stack = await openStack(t, {
      'migrate:1': succeeds,
      'migrate:2': fails,
      'web:2': { refuses: 'rejected' },
    })
    const deploy = ([migrate, web]: readonly [string, string]) =>
      stack.deploy(
        [service(migrate, once), service(web, { ...three, ...more })],
        [dependsOn('web', 'migrate', 'completed')],
      )
    await deploy(['migrate:1', 'web:1'])
    assert.match(await deploy(images), /^failed/)
    for (const action of ['stop', 'start', 'restart'] as const) {
      const old = runningIds(stack, 'web')
      await stack.operate(action)
      await stack.h.until(action, () => verdictOn(stack) !== 'running')
      const areNew = runningIds(stack, 'web').map((id) => !old.includes(id))
      assert.deepEqual(
        [verdictOn(stack), areNew],
        ['done', action === 'stop' ? [] : [true, true, true]],
        action,
      )
    }
  })
}

test('a start fails if a failed migration holds back the only release', async (t) => {
  const stack = await openStack(t, { 'migrate:1': fails })
  await stack.deploy(
    [service('migrate:1', once), service('web:1')],
    [dependsOn('web', 'migrate', 'completed')],
  )
  await stack.operate('start')
  assert.equal(verdictOn(stack), 'failed')
})

test('a restart is not blamed for the crashes before it', async (t) => {
  const stack = await openStack(t, { 'web:1': fails })
  assert.equal(await stack.deploy([service('web:1')]), 'failed crashed web')
  await stack.h.until('a crash', () => verdictOn(stack) === 'failed')
  stack.h.behaviours.delete('web:1')
  await stack.operate('restart')
  await stack.h.until('a verdict', () => verdictOn(stack) !== 'running')
  assert.equal(verdictOn(stack), 'done')
})

test('the old release of a stopped service does not run during the next migration', async (t) => {
  const stack = await openStack(t, { 'migrate:1': succeeds, 'migrate:2': { ...succeeds, endsAfterMs: 9000 } })
  const release = (n: number) =>
    [
      [service(`migrate:${n}`, once), service(`web:${n}`)],
      [dependsOn('web', 'migrate', 'completed')],
    ] as const
  await stack.deploy(...release(1))
  await stack.h.run(60_000)
  await stack.operate('stop', 'web')
  await stack.h.run(1000)
  await stack.begin(...release(2))
  assert.deepEqual(await seen(stack, stack.running), ['', 'migrate:2', '', 'web:2'])
})

test('a stop supersedes a running deployment, and an updated slot starts with the new release', async (t) => {
  const stack = await openStack(t)
  await stack.deploy([service('web:1')])
  await stack.begin([service('web:2')])
  await stack.h.until('the update', () => stack.running().join() === 'web:2')
  await stack.operate('stop')
  assert.equal(await stack.verdict(), 'superseded stopped web')
  await stack.h.run(1000)
  await stack.operate('start')
  assert.deepEqual(await seen(stack, stack.running), ['', 'web:2'])
  assert.deepEqual([stack.problems(), stack.named('web').updateStatus?.state], [[], 'completed'])
})

test('an interrupted job runs again after its old task has ended, and a finished one does not', async (t) => {
  const stack = await openStack(t, { 'job:1': { ...succeeds, endsAfterMs: 20_000, stopMs: 3000 } })
  await stack.begin([service('job:1', { ...job, ...once })])
  await stack.h.run(1000)
  for (const counts of [['1', '0', '1', '0'], ['0']]) {
    await stack.operate('stop')
    await stack.h.run(500)
    await stack.operate('start')
    assert.deepEqual(await seen(stack, () => tasksOf(stack, 'job').filter(mayRun).length), counts)
  }
  await assert.rejects(stack.operate('restart', 'job'), /is meant to end/)
})

test('a stopped cron job leaves its runs out, and does not make up for them', async (t) => {
  const stack = await openStack(t, { 'report:1': succeeds })
  await stack.deploy([service('report:1', { ...job, Labels: { 'skep.cron': '0 * * * *' } })])
  await stack.operate('stop')
  await stack.h.run(2.5 * 3600_000)
  await stack.operate('start')
  await stack.h.run(1000)
  assert.deepEqual([tasksOf(stack, 'report'), stack.problems()], [[], []])
  await stack.h.run(3600_000)
  assert.equal(tasksOf(stack, 'report').length, 1)
})

test("an update through Docker's API starts a stopped service", async (t) => {
  const { h, deploy, operate, update, running } = await openStack(t)
  await deploy([service('web:1')])
  await operate('stop')
  await update(service('web:1', three))
  await h.until('three replicas', () => running().length === 3)
})

test('a restart replaces replicas without a restart policy one at a time', async (t) => {
  const stack = await openStack(t, { 'web:1': { startMs: 300 } })
  await stack.deploy([service('web:1', { ...three, ...once })])
  const old = runningIds(stack, 'web')
  await stack.operate('restart')
  await stack.h.watch(
    'three new tasks',
    () => runningIds(stack, 'web').filter((id) => !old.includes(id)).length === 3,
    () => assert.ok(stack.running().length >= 2),
  )
})

/** Ends the running tasks of `web` with an error. */
async function crash(stack: Stack): Promise<void> {
  for (const id of runningIds(stack, 'web')) await stack.h.report(id, TaskState.Failed)
}

const pasts: Readonly<Record<string, (stack: Stack) => Promise<unknown>>> = {
  'a crashing release and its rollback': async ({ deploy }) => {
    assert.match(await deploy([service('web:2', { UpdateConfig: { FailureAction: 'rollback' } })]), /^failed/)
    assert.equal(await deploy([service('web:1')]), 'done')
  },
  'a crash': crash,
}

const commands: Readonly<Record<string, (stack: Stack) => Promise<unknown>>> = {
  'a restart': ({ operate }) => operate('restart', 'web'),
  'a restart whose first task crashes': async (stack) => {
    const [old] = runningIds(stack, 'web')
    await stack.operate('restart', 'web')
    await stack.h.until('a new task', () => runningIds(stack, 'web').some((id) => id !== old))
    await crash(stack)
  },
  'a stop and a start': async ({ h, operate }) => {
    await operate('stop')
    await h.run(10_000)
    await operate('start')
  },
  'a move to another node': async ({ h }) => {
    const [node] = h.store.view.nodes.list()
    await h.addNodes(1)
    await h.setAvailability(node?.id ?? '', 'drain')
  },
}

for (const [past, happen] of Object.entries(pasts))
  for (const [command, run] of Object.entries(commands))
    test(`the verdict on ${command} ignores ${past}`, async (t) => {
      const stack = await openStack(t, { 'web:1': { pullMs: 1000 }, 'web:2': fails })
      await stack.deploy([service('web:1')])
      await happen(stack)
      await stack.h.run(3_600_000)
      await run(stack)
      const verdicts = await seen(stack, () => verdictOn(stack))
      assert.deepEqual([verdicts.filter((one) => one !== 'done'), verdictOn(stack)], [['running'], 'done'])
    })
