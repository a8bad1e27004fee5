import assert from 'node:assert/strict'
import { test } from 'node:test'
import { TaskState } from '../../../../src/model/tasks/task-state.js'
import { aTask, newObject } from '../../../lib/fakes/builders.js'
import { aSpec, Fixture } from './fixture.js'

const daily = { 'skep.cron': '0 3 * * *' }
const aJob = (Labels: Record<string, string>) => aSpec({ Labels, Mode: { ReplicatedJob: {} } })

test('a bad cron label is refused with an example, and changes nothing', async () => {
  const fixture = new Fixture()
  const job = await fixture.addService(aJob(daily))
  const schedules = [
    '',
    '3am',
    '0 3 * *',
    '0 0 3 * * *',
    '60 * * * *',
    '0 0 30 2 *',
    '@reboot',
    '2030-01-01T03:00:00',
  ]
  for (const [name, values, example] of [
    ['skep.cron', schedules, '"0 3 \\* \\* \\*"'],
    ['skep.cron.timezone', ['', 'Berlin'], 'Europe/Berlin'],
    ['skep.cron.overlap', ['allow'], 'skip or replace'],
    ['skep.cron.catch-up', ['0s', '1y'], '10m'],
    ['skep.cron.timeout', ['0', '-1h'], '10m'],
  ] as const) {
    for (const value of values) {
      const refusal = { code: 'InvalidArgument', message: new RegExp(`^invalid label ${name}=.*${example}`) }
      await assert.rejects(
        fixture.update(job, aJob({ ...daily, [name]: value })),
        refusal,
        `${name}=${value}`,
      )
    }
  }
  await assert.rejects(fixture.update(job, aJob({ 'skep.cron.timeout': '1h' })), /timeout needs a schedule/)
  await assert.rejects(fixture.addService(aSpec({ Name: 'other', Labels: daily })), /skep.cron needs a job/)
  assert.deepEqual(fixture.store.view.services.list(), [job])
})

test('an update keeps a run that is due, unless it changes the times', async () => {
  const fixture = new Fixture()
  const job = await fixture.addService(aJob(daily))
  const nextRun = () => fixture.service(job.id).cron?.handled.at(-1)?.untilMs
  fixture.env.advance(3 * 3600_000)
  await fixture.update(job, aJob({ ...daily, 'skep.cron.timeout': '1h' }))
  assert.equal(nextRun(), Date.UTC(2026, 0, 1, 3))
  await fixture.update(job, aJob({ ...daily, 'skep.cron.timezone': 'Europe/Berlin' }))
  assert.equal(nextRun(), Date.UTC(2026, 0, 2, 2))
})

test('a manual run needs a cron job, and obeys its overlap policy', async () => {
  const fixture = new Fixture()
  const job = await fixture.addService(aJob({}))
  const run = () => fixture.control.runJob({ id: 'web' })
  await assert.rejects(run(), { code: 'FailedPrecondition', message: /web has no label skep.cron/ })
  await fixture.update(job, aJob(daily))
  assert.deepEqual(await run(), { iteration: 1 })
  await assert.rejects(run(), { code: 'AlreadyExists', message: /run 1 of web is still in progress/ })
  await fixture.update(job, aJob({ ...daily, 'skep.cron.overlap': 'replace' }))
  assert.deepEqual(await run(), { iteration: 2 })
  assert.equal(fixture.service(job.id).cron?.lastRun?.result, 'replaced')
})

test('deploying the same stack leaves a failed cron job alone', async () => {
  const fixture = new Fixture()
  const services = [aJob({ ...daily, 'com.docker.stack.namespace': 'shop' })]
  const stack = { networks: [], configs: [], secrets: [], services, dependencies: [] }
  const deploy = () => fixture.control.deployStack({ name: 'shop', stack, prune: false, dryRun: false })
  await deploy()
  const serviceId = fixture.store.view.services.list()[0]?.id ?? ''
  const status = { state: TaskState.Failed, timestampMs: 0, message: '' }
  const failed = aTask({ id: 't', serviceId, jobIteration: 0, status, desiredState: TaskState.Shutdown })
  await fixture.write((tx) => tx.create('tasks', newObject(failed)))
  assert.equal((await deploy()).changes[0]?.action, 'keep')
})

test('a job that loses its schedule runs only on request', async () => {
  const fixture = new Fixture()
  const job = await fixture.addService(aJob(daily))
  const runs = () => {
    const { cron, jobStatus } = fixture.service(job.id)
    return { iteration: jobStatus?.iteration, mayStart: cron === undefined || cron.run !== undefined }
  }
  const forced = (ForceUpdate: number) => aSpec({ Mode: { ReplicatedJob: {} } }, {}, { ForceUpdate })
  const rollBack = () => fixture.update(job, aJob(daily), { rollback: 'previous' })
  const edits = [
    () => fixture.update(job, aJob({})),
    rollBack,
    rollBack,
    () => fixture.update(job, aJob({ team: 'a' })),
    () => fixture.update(job, aSpec({ Mode: { ReplicatedJob: {} } }, { Image: 'alpine' })),
    () => fixture.control.operateService({ id: 'web', action: 'stop' }),
    () => fixture.control.operateService({ id: 'web', action: 'start' }),
    () => fixture.update(job, aJob(daily)),
    () => fixture.update(job, forced(1)),
  ]
  for (const edit of edits) {
    await edit()
    assert.deepEqual(runs(), { iteration: 0, mayStart: false }, String(edit))
  }
  assert.deepEqual(await fixture.control.runJob({ id: 'web' }), { iteration: 1 })
  await fixture.update(job, forced(2))
  assert.deepEqual(runs(), { iteration: 2, mayStart: true })
  assert.equal(fixture.service(job.id).cron, undefined)
})

test('a deployment that recreates all services does not run a job that has lost its schedule', async () => {
  const fixture = new Fixture()
  const deploy = (labels: Record<string, string>, ForceUpdate: number) => {
    const Labels = { ...labels, 'com.docker.stack.namespace': 'shop' }
    const services = [aSpec({ Labels, Mode: { ReplicatedJob: {} } }, {}, { ForceUpdate })]
    const stack = { networks: [], configs: [], secrets: [], services, dependencies: [] }
    return fixture.control.deployStack({ name: 'shop', stack, prune: false, dryRun: false })
  }
  await deploy(daily, 0)
  await deploy({}, 0)
  await deploy({}, 1)
  const { cron, jobStatus } = fixture.store.view.services.list()[0] ?? assert.fail()
  assert.deepEqual([jobStatus?.iteration, cron !== undefined, cron?.run], [0, true, undefined])
})
