import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createAllocatorLoop } from '../../../../src/manager/allocator/allocator.js'
import { orchestratorLoops } from '../../../../src/manager/orchestrator-loops.js'
import { computeServiceState } from '../../../../src/manager/orchestrator/index.js'
import { createSchedulerLoop } from '../../../../src/manager/scheduler/index.js'
import { nextRunMs } from '../../../../src/model/services/cron.js'
import { listCronRuns } from '../../../../src/routes/services/cron.js'
import type { ServiceSpec } from '../../../../src/model/spec/index.js'
import { TaskState } from '../../../../src/model/tasks/task-state.js'
import { addCronJob } from '../../../sim/orchestrator/cron-job.js'
import { Harness, withImage, type Behaviour } from '../../../sim/orchestrator/harness.js'

const minuteMs = 60_000
const succeeds = (endsAfterMs = 1000): Behaviour => ({ endsAfterMs, endState: TaskState.Complete })

/** Starts a cluster at midnight, with a job that runs every ten minutes. */
async function scheduled(
  behaviour: Behaviour,
  labels: Record<string, string> = {},
  more: ServiceSpec = {},
  h = new Harness(),
) {
  const midnightMs = h.env.nowMs()
  const { loops } = h
  const nodes = await h.addNodes(2)
  h.behaviours.set('job', behaviour)
  await addCronJob(h, 'backup', { 'skep.cron': '*/10 * * * *', ...labels }, more)
  const job = () => h.service('backup')
  const untilMinute = (minute: number) => h.run(midnightMs + minute * minuteMs - h.env.nowMs())
  return {
    h,
    nodes,
    job,
    untilMinute,
    /** The number of runs so far, and the result of the last one that has ended. */
    runs: () => [job().jobStatus?.iteration, job().cron?.lastRun?.result],
    running: () => h.tasks('backup').filter(({ status }) => status.state === TaskState.Running),
    nextMinute: () => (nextRunMs(job().cron?.handled ?? [], h.env.nowMs()) - midnightMs) / minuteMs,
    state: () => computeServiceState(h.store.view, job(), h.store.clock.nowMs()),
    /** Leaves the swarm without control loops until the given minute. */
    outageUntil: async (minute: number) => {
      h.loops = []
      await h.changeLeader()
      await untilMinute(minute)
      h.loops = loops
      await h.changeLeader()
    },
  }
}

test('creating, updating and rolling back start no run, and do not disturb one', async () => {
  const { h, untilMinute, runs, running, nextMinute, state } = await scheduled(succeeds(5 * minuteMs))
  await h.updateService('backup', withImage('other'))
  await h.rollbackService('backup')
  await untilMinute(9.9)
  assert.deepEqual([h.tasks('backup'), nextMinute(), state().state], [[], 10, 'scheduled'])
  await untilMinute(10.1)
  await h.updateService('backup', withImage('other'))
  await untilMinute(11)
  assert.deepEqual([running().length, nextMinute(), state().state], [1, 20, 'scheduled'])
  await untilMinute(19)
  assert.deepEqual([runs(), h.tasks('backup').length], [[1, 'succeeded'], 1])
})

test('a new schedule counts from now, and a job without one stays unstarted', async () => {
  const { h, untilMinute, runs, nextMinute } = await scheduled(succeeds())
  await untilMinute(7)
  await h.updateService('backup', (spec) => ({ ...spec, Labels: { 'skep.cron': '5,8 * * * *' } }))
  await untilMinute(7.9)
  assert.deepEqual([runs(), nextMinute()], [[0, undefined], 8])
  await h.updateService('backup', (spec) => ({ ...spec, Labels: {} }))
  await untilMinute(70)
  assert.deepEqual([runs(), h.tasks('backup')], [[0, undefined], []])
})

test('a run in progress ends normally if the job loses its schedule', async () => {
  const { h, untilMinute, runs } = await scheduled(succeeds(5 * minuteMs))
  await untilMinute(11)
  await h.updateService('backup', (spec) => ({ ...spec, Labels: {} }))
  await untilMinute(70)
  assert.deepEqual([runs(), h.tasks('backup').length], [[1, 'succeeded'], 1])
})

test('a run is skipped while the previous one is in progress', async () => {
  const { untilMinute, runs } = await scheduled(succeeds(15 * minuteMs))
  await untilMinute(29)
  assert.deepEqual(runs(), [1, 'succeeded'])
  await untilMinute(31)
  assert.deepEqual(runs(), [2, 'succeeded'])
})

test('the history has the last ten runs, with those that were skipped', async () => {
  const { job, untilMinute } = await scheduled(succeeds(15 * minuteMs))
  const history = () =>
    listCronRuns(job().cron ?? assert.fail()).map((run) => `${run.startedAt.slice(11, 16)} ${run.result}`)
  await untilMinute(31)
  assert.deepEqual(history(), ['00:30 running', '00:20 skipped', '00:10 succeeded'])
  await untilMinute(126)
  assert.deepEqual([history().length, history()[0], history()[9]], [10, '02:00 skipped', '00:30 succeeded'])
})

test('cluster version 1 stores no history, and lists the last run', async () => {
  const { h, job, untilMinute } = await scheduled(succeeds())
  // This cluster object has no version, which means 1.
  await h.cluster()
  await untilMinute(21)
  const cron = job().cron ?? assert.fail()
  assert.deepEqual([cron.recentRuns, listCronRuns(cron).map(({ iteration }) => iteration)], [undefined, [2]])
})

test('a run that replaces another one waits until that has stopped', async () => {
  const { h, untilMinute, runs, running } = await scheduled(
    { stopMs: 2 * minuteMs },
    { 'skep.cron.overlap': 'replace' },
  )
  await untilMinute(21)
  assert.deepEqual([runs(), h.tasks('backup').length], [[2, 'replaced'], 1])
  await untilMinute(23)
  assert.deepEqual(
    running().map(({ jobIteration }) => jobIteration),
    [2],
  )
})

test('the timeout stops a run, whatever the leader and its clock do', async () => {
  const { h, untilMinute, runs, running, state } = await scheduled({}, { 'skep.cron.timeout': '3m' })
  await untilMinute(11)
  h.stepClock(5 * minuteMs, 'follower')
  await h.changeLeader()
  await untilMinute(12.9)
  assert.equal(running().length, 1)
  await untilMinute(13.1)
  assert.deepEqual([runs(), running()], [[1, 'timed-out'], []])
  assert.equal(state().reason, 'run 1 did not succeed: it did not finish within 3m0s')
})

test('a failed task restarts only as often as its policy says, and the job fails until a run succeeds', async () => {
  for (const [RestartPolicy, tasks] of [
    [{}, 1],
    [{ MaxAttempts: 2, Window: 1 }, 3],
  ] as const) {
    const { h, untilMinute, runs, state } = await scheduled(
      { endsAfterMs: 10 },
      {},
      { TaskTemplate: { RestartPolicy } },
    )
    await untilMinute(19)
    assert.deepEqual([runs(), h.tasks('backup').length, state().state], [[1, 'failed'], tasks, 'failing'])
    h.behaviours.set('job', succeeds())
    await untilMinute(21)
    assert.deepEqual([runs(), state().state], [[2, 'succeeded'], 'scheduled'])
  }
})

test('the runs that an outage has missed become one, unless the window has passed', async () => {
  const { untilMinute, runs, outageUntil, nextMinute } = await scheduled(succeeds(), {
    'skep.cron.catch-up': '5m',
  })
  await outageUntil(44)
  await untilMinute(45)
  assert.deepEqual(runs(), [1, 'succeeded'])
  await outageUntil(56)
  await untilMinute(59)
  assert.deepEqual([runs(), nextMinute()], [[1, 'succeeded'], 60])
})

test('a run that ended during an outage neither times out nor blocks the next one', async () => {
  const { h, nodes, untilMinute, runs, outageUntil } = await scheduled(succeeds(5000), {
    'skep.cron.timeout': '5m',
  })
  for (const id of nodes) h.silent.add(id)
  await untilMinute(11)
  await outageUntil(25)
  h.silent.clear()
  for (const id of nodes) await h.setNodeState(id, 'ready')
  await h.until('the next run', () => runs()[0] === 2)
  assert.deepEqual(runs(), [2, 'succeeded'])
})

test('a run that no node fits makes the job pending', async () => {
  const { h, state, untilMinute, nodes } = await scheduled(succeeds())
  for (const id of nodes) await h.setAvailability(id, 'pause')
  await untilMinute(10.1)
  await h.write((tx) => {
    for (const { id, status } of tx.tasks.list())
      tx.update('tasks', id, { status: { ...status, err: 'no suitable node' } })
  })
  assert.deepEqual([state().state, state().reason], ['pending', 'backup.0: no suitable node'])
})

test('a global run waits for nodes that may return, and ignores those that join after its end', async () => {
  const { h, nodes, untilMinute, runs } = await scheduled(succeeds(), {}, { Mode: { GlobalJob: {} } })
  await h.setNodeState(nodes[1] ?? '', 'unknown')
  await untilMinute(11)
  assert.deepEqual(runs(), [1, undefined])
  await h.setNodeState(nodes[1] ?? '', 'ready')
  await untilMinute(12)
  await h.addNodes(1)
  await untilMinute(13)
  assert.deepEqual([runs(), h.tasks('backup').length], [[1, 'succeeded'], 2])
})

test('a global run fails if it loses a node, and a run without tasks fails too', async () => {
  const global = await scheduled(succeeds(minuteMs), {}, { Mode: { GlobalJob: {} } })
  await global.untilMinute(10.5)
  await global.h.setNodeState(global.nodes[0] ?? '', 'down')
  await global.untilMinute(12)
  assert.match(global.state().reason, /^run 1 did not succeed: its task was stopped, or lost its node$/)

  const empty = await scheduled(succeeds(), {}, { Mode: { ReplicatedJob: { TotalCompletions: 0 } } })
  await empty.untilMinute(11)
  assert.equal(empty.state().reason, 'run 1 did not succeed: the job has 0 replicas')
})

for (const Mode of [{ ReplicatedJob: {} }, { GlobalJob: {} }]) {
  test(`an update repairs a run of a ${Object.keys(Mode)[0]} that no node fits`, async () => {
    const Resources = { Reservations: { MemoryBytes: 2 ** 50 } }
    const { h, state, untilMinute, runs } = await scheduled(
      succeeds(),
      {},
      { Mode, TaskTemplate: { Resources } },
      new Harness({
        loops: [...orchestratorLoops, createAllocatorLoop, createSchedulerLoop],
        placement: false,
      }),
    )
    await untilMinute(11)
    assert.equal(state().state, 'pending')
    await h.updateService('backup', (spec) => ({
      ...spec,
      TaskTemplate: { ...spec.TaskTemplate, Resources: {} },
    }))
    await untilMinute(12)
    assert.deepEqual(runs(), [1, 'succeeded'])
  })
}

test('a job stays unstarted after a rollback that removes its schedule', async () => {
  const { h, state, untilMinute } = await scheduled(succeeds())
  await h.updateService('backup', (spec) => ({ ...spec, Labels: {} }))
  await h.rollbackService('backup')
  await h.rollbackService('backup')
  await untilMinute(30)
  assert.deepEqual([state().state, h.tasks('backup')], ['stopped', []])
})
