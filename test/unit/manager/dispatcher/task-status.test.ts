import assert from 'node:assert/strict'
import { test } from 'node:test'
import { reportedStatus } from '../../../../src/manager/dispatcher/task-status.js'
import { TaskState } from '../../../../src/model/task-state.js'
import { aTask } from '../../../lib/builders.js'

const applied = { atMs: 5, by: 'manager' }
const running = { state: TaskState.Running, timestampMs: 1, message: 'started' }
const stopped = { state: TaskState.Shutdown, timestampMs: 2, message: 'shutdown' }

test('8.9 the reason why the cluster stopped a task survives the reports of its node', () => {
  const reason = 'assigned node no longer meets constraints'
  const task = aTask({ id: 't', status: { ...running, err: reason }, stopReason: reason })
  assert.deepEqual(reportedStatus(task, stopped, applied), {
    ...stopped,
    err: reason,
    appliedAtMs: 5,
    appliedBy: 'manager',
  })
  assert.equal(reportedStatus(task, { ...stopped, err: '' }, applied)?.err, reason)
  const failed = { ...stopped, state: TaskState.Failed, err: 'task: non-zero exit (1)' }
  assert.equal(reportedStatus(task, failed, applied)?.err, 'task: non-zero exit (1)')
})

test('any other error is cleared by the next state', () => {
  const task = aTask({ id: 't', status: { ...running, err: 'pull failed' } })
  assert.equal(reportedStatus(task, stopped, applied)?.err, undefined)
  assert.equal(reportedStatus(task, { ...running, err: 'pull failed' }, applied), undefined)
  assert.equal(reportedStatus(task, { ...running, state: TaskState.Ready }, applied), undefined)
})

test('a container that begins to serve keeps the time of its start', () => {
  const task = aTask({
    id: 't',
    status: { ...running, serving: false, appliedAtMs: 3, appliedBy: 'another' },
  })
  assert.equal(reportedStatus(task, { ...running, serving: false }, applied), undefined)
  assert.deepEqual(reportedStatus(task, running, applied), {
    ...running,
    appliedAtMs: 3,
    appliedBy: 'another',
  })
})

test('managers learn that a container is portless', () => {
  const task = aTask({ id: 't', status: { ...running, serving: false } })
  assert.equal(reportedStatus(task, { ...running, portless: true }, applied)?.portless, true)
})

test('a node cannot report many more ports than the task has', () => {
  const ports = Array.from({ length: 1000 }, (_, TargetPort) => ({ TargetPort }))
  assert.equal(reportedStatus(aTask({ id: 't' }), { ...running, ports }, applied)?.ports?.length, 64)
})
