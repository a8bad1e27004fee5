import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Reporter } from '../../../../src/worker/agent/reporter.js'
import { TaskState, taskStateName } from '../../../../src/model/tasks/task-state.js'
import { encodeMessage, type AgentMessage } from '../../../../src/wire/index.js'
import { runFor } from '../../../lib/fakes/run-for.js'
import { SimulatedEnv } from '../../../lib/fakes/simulated-env.js'

const nextTurn = () => new Promise((resolve) => setImmediate(resolve))

test('many long statuses are split across several reports', async () => {
  const reporter = new Reporter(new SimulatedEnv(1))
  const text = '\u0001'.repeat(4000)
  const status = { state: TaskState.Failed, timestampMs: 0, message: text, err: text }
  for (let task = 0; task < 100; task++) reporter.update(`t${task}`, { ...status }, false)
  const told = new Set<string>()
  const send = (message: AgentMessage) => {
    assert.ok(message.type === 'status')
    assert.ok(encodeMessage(message).length < 1024 * 1024)
    for (const { taskId } of message.updates) told.add(taskId)
    reporter.acknowledged(message.report, [])
  }
  reporter.connected(send)
  for (let turn = 0; turn < 20; turn++) await nextTurn()
  assert.equal(told.size, 100)
})

test('statuses that arrive during a report are sent together in the next one', async () => {
  const reporter = new Reporter(new SimulatedEnv(1))
  const reports: number[] = []
  reporter.connected((message) => {
    assert.ok(message.type === 'status')
    reports.push(message.updates.length)
  })
  const update = async (from: number, to: number) => {
    for (let task = from; task < to; task++)
      reporter.update(`t${task}`, { state: TaskState.Running, timestampMs: 0, message: '' }, false)
    await nextTurn()
  }
  await update(0, 1)
  await update(1, 11)
  await update(11, 21)
  assert.deepEqual(reports, [1])
  reporter.acknowledged(1, [])
  await nextTurn()
  assert.deepEqual(reports, [1, 20])
  // The status of an ended task is sent without waiting for the acknowledgement.
  reporter.update('t1', { state: TaskState.Failed, timestampMs: 1, message: '', err: 'exit 1' }, false)
  await nextTurn()
  assert.deepEqual(reports, [1, 20, 1])
  // A full report is also sent without waiting.
  await update(21, 171)
  assert.deepEqual(reports, [1, 20, 1, 100])
})

test('while many tasks start, their statuses share reports, and the last ones wait for none', async () => {
  const env = new SimulatedEnv(1)
  const reporter = new Reporter(env)
  const reports: number[] = []
  reporter.connected((message) => {
    assert.ok(message.type === 'status')
    reports.push(message.updates.length)
    reporter.acknowledged(message.report, [])
  })
  const tasks = Array.from({ length: 22 }, (_, task) => `t${task}`)
  for (const id of tasks)
    reporter.update(id, { state: TaskState.Starting, timestampMs: 0, message: '' }, true)
  for (const id of tasks) {
    reporter.update(id, { state: TaskState.Running, timestampMs: 0, message: '' }, false)
    await runFor(env, 21)
  }
  assert.deepEqual(reports, [10, 3, 1, 1, 1, 1, 1, 1, 1, 1, 1])
})

test('a transient status is reported only if the task stays in it, or when the agent stops', async () => {
  const env = new SimulatedEnv(1)
  const reporter = new Reporter(env)
  const told: string[] = []
  reporter.connected((message) => {
    assert.ok(message.type === 'status')
    told.push(...message.updates.map(({ taskId, status }) => `${taskId} ${taskStateName(status.state)}`))
    reporter.acknowledged(message.report, [])
  })
  const status = (state: TaskState) => ({ state, timestampMs: 0, message: '' })
  for (const taskId of ['fast', 'slow']) reporter.update(taskId, status(TaskState.Preparing), true)
  await runFor(env, 300)
  reporter.update('fast', status(TaskState.Running), false)
  reporter.update('slow', status(TaskState.Starting), true)
  await runFor(env, 100)
  assert.deepEqual(told, ['fast running'])
  reporter.update('next', status(TaskState.Preparing), true)
  await runFor(env, 100)
  assert.deepEqual(told, ['fast running', 'slow starting'])
  await runFor(env, 399)
  assert.equal(told.length, 2)
  await runFor(env, 1)
  assert.deepEqual(told.splice(2), ['next preparing'])
  reporter.update('late', status(TaskState.Preparing), true)
  await reporter.idle(new AbortController().signal)
  assert.deepEqual(told.slice(2), ['late preparing'])
})

const running = { state: TaskState.Running, timestampMs: 0, message: '' }

test('at most four reports are in flight', async () => {
  const reporter = new Reporter(new SimulatedEnv(1))
  const reports: number[] = []
  reporter.connected((message) => {
    assert.ok(message.type === 'status')
    reports.push(message.report)
  })
  for (let task = 0; task < 1000; task++) reporter.update(`t${task}`, running, false)
  await nextTurn()
  assert.deepEqual(reports, [1, 2, 3, 4])
  reporter.acknowledged(2, [])
  await nextTurn()
  assert.deepEqual(reports, [1, 2, 3, 4, 5])
})

test('acknowledging an older status leaves the newer one pending', async () => {
  const reporter = new Reporter(new SimulatedEnv(1))
  const told: string[] = []
  reporter.connected((message) => {
    assert.ok(message.type === 'status')
    told.push(...message.updates.map(({ taskId, status }) => `${taskId} ${taskStateName(status.state)}`))
  })
  reporter.update('a', running, false)
  reporter.update('gone', running, false)
  reporter.forget('gone')
  await nextTurn()
  reporter.update('a', { ...running, state: TaskState.Failed }, false)
  reporter.acknowledged(1, [])
  await nextTurn()
  assert.deepEqual(told, ['a running', 'a failed'])
  let isIdle = false
  void reporter.idle(new AbortController().signal).then(() => {
    isIdle = true
  })
  await nextTurn()
  assert.equal(isIdle, false)
  reporter.acknowledged(2, [])
  await nextTurn()
  assert.equal(isIdle, true)
})

test('a status that is queued twice before its acknowledgement is not sent again', async () => {
  const reporter = new Reporter(new SimulatedEnv(1))
  const told: string[][] = []
  reporter.connected((message) => {
    assert.ok(message.type === 'status')
    told.push(message.updates.map(({ taskId }) => taskId))
  })
  reporter.update('a', running, false)
  await nextTurn()
  reporter.update('a', running, false)
  reporter.acknowledged(1, [])
  // This acknowledgement belongs to an earlier session.
  reporter.acknowledged(99, [{ taskId: 'a', reason: 'unknown' }])
  await nextTurn()
  assert.deepEqual(told, [['a']])
})

test('waiting for the last acknowledgement can be aborted', async () => {
  const reporter = new Reporter(new SimulatedEnv(1))
  reporter.update('a', running, false)
  const abort = new AbortController()
  const idle = reporter.idle(abort.signal)
  abort.abort()
  await idle
})

test('a status with more ports than fit into a report is sent alone', async () => {
  const reporter = new Reporter(new SimulatedEnv(1))
  const told: string[][] = []
  reporter.update('a', running, false)
  reporter.update('b', { ...running, ports: Array.from({ length: 5000 }, () => ({})) }, false)
  reporter.connected((message) => {
    assert.ok(message.type === 'status')
    told.push(message.updates.map(({ taskId }) => taskId))
    reporter.acknowledged(message.report, [])
  })
  await nextTurn()
  assert.deepEqual(told, [['a'], ['b']])
})

test('a new session gets no transient status, and no status of a removed task', async () => {
  const env = new SimulatedEnv(1)
  const reporter = new Reporter(env)
  const told: string[][] = []
  for (const taskId of ['a', 'gone']) reporter.update(taskId, running, true)
  reporter.forget('gone')
  reporter.connected((message) => {
    assert.ok(message.type === 'status')
    told.push(message.updates.map(({ taskId }) => taskId))
  })
  await runFor(env, 499)
  assert.deepEqual(told, [])
  await runFor(env, 1)
  await nextTurn()
  reporter.acknowledged(1, [])
  await nextTurn()
  assert.deepEqual(told, [['a']])
})
