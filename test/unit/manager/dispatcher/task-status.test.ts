import assert from 'node:assert/strict'
import { test } from 'node:test'
import { mergeReportedStatus } from '../../../../src/manager/dispatcher/task-status.js'
import { TaskState } from '../../../../src/model/tasks/task-state.js'
import { decodeAgentMessage } from '../../../../src/wire/codec.js'
import { aTask } from '../../../lib/fakes/builders.js'

const applied = { atMs: 5, by: 'manager' }
const running = { state: TaskState.Running, timestampMs: 1, message: 'started' }
const stopped = { state: TaskState.Shutdown, timestampMs: 2, message: 'shutdown' }

test('the reason why the cluster stopped a task survives the reports of its node', () => {
  const reason = 'assigned node no longer meets constraints'
  const task = aTask({ id: 't', status: { ...running, err: reason }, requested: { stopReason: reason } })
  assert.deepEqual(mergeReportedStatus(task, stopped, applied), {
    ...stopped,
    err: reason,
    applied: { atMs: 5, by: 'manager' },
  })
  assert.equal(mergeReportedStatus(task, { ...stopped, err: '' }, applied)?.err, reason)
  const failed = { ...stopped, state: TaskState.Failed, err: 'task: non-zero exit (1)' }
  assert.equal(mergeReportedStatus(task, failed, applied)?.err, 'task: non-zero exit (1)')
})

test('any other error is cleared by the next state', () => {
  const task = aTask({ id: 't', status: { ...running, err: 'pull failed' } })
  assert.equal(mergeReportedStatus(task, stopped, applied)?.err, undefined)
  assert.equal(mergeReportedStatus(task, { ...running, err: 'pull failed' }, applied), undefined)
  assert.equal(mergeReportedStatus(task, { ...running, state: TaskState.Ready }, applied), undefined)
})

test('a container that begins to serve keeps the time of its start', () => {
  const task = aTask({
    id: 't',
    status: { ...running, portWait: { kind: 'starting' }, applied: { atMs: 3, by: 'another' } },
  })
  assert.equal(mergeReportedStatus(task, { ...running, portWait: { kind: 'starting' } }, applied), undefined)
  assert.deepEqual(mergeReportedStatus(task, running, applied), {
    ...running,
    applied: { atMs: 3, by: 'another' },
  })
})

test('managers learn that a container is portless', () => {
  const task = aTask({ id: 't', status: { ...running, portWait: { kind: 'starting' } } })
  assert.equal(
    mergeReportedStatus(task, { ...running, portWait: { kind: 'timed-out' } }, applied)?.portWait?.kind,
    'timed-out',
  )
})

test('a node cannot report many more ports than the task has', () => {
  const ports = Array.from({ length: 1000 }, (_, TargetPort) => ({ TargetPort }))
  assert.equal(mergeReportedStatus(aTask({ id: 't' }), { ...running, ports }, applied)?.ports?.length, 64)
})

test("a node can report neither the managers' fields nor a mix of two kinds of waits", () => {
  const decoded = (fields: object) => {
    const updates = [{ taskId: 't', status: { ...running, ...fields } }]
    const message = decodeAgentMessage(JSON.stringify({ type: 'status', report: 1, updates }))
    return message?.type === 'status' && message.updates[0]?.status
  }
  const fault = { text: 'closed' }
  assert.deepEqual(decoded({ applied, dataWait: { kind: 'locked' } }), running)
  assert.deepEqual(decoded({ portWait: { kind: 'starting', fault } }), {
    ...running,
    portWait: { kind: 'starting' },
  })
  assert.deepEqual(
    decoded({ portWait: { kind: 'timed-out', namesNoPort: true, fault: { ...fault, stray: 1 } } }),
    { ...running, portWait: { kind: 'timed-out', fault } },
  )
  assert.throws(() => decoded({ portWait: { kind: 'other' } }), /portWait/)
})
