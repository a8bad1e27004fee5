import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Task } from '../../../dashboard/src/api/types.js'
import { markOfSlot } from '../../../dashboard/src/model/marks.js'
import { groupBySlot } from '../../../dashboard/src/model/slots.js'

const task = (
  ID: string,
  Slot: number,
  State: Task['DesiredState'],
  DesiredState: Task['DesiredState'],
): Task => ({
  ID,
  Slot,
  NodeID: 'node',
  Version: { Index: 1 },
  Labels: {},
  Volumes: null,
  // In these tests, IDs sort in time order.
  CreatedAt: ID,
  UpdatedAt: '',
  Spec: {},
  Status: { State, Timestamp: '', PortStatus: {} },
  DesiredState,
})

const summary = (tasks: readonly Task[]) =>
  groupBySlot(tasks, {}).map(
    (slot) => `${slot.key}: ${slot.current.ID} ${markOfSlot(slot)}, ${slot.earlier.length} before`,
  )

test('a slot shows the task that runs, also while its successor starts', () => {
  const tasks = [task('1', 1, 'running', 'running'), task('2', 1, 'starting', 'running')]
  assert.deepEqual(summary(tasks), ['1: 1 ok, 1 before'])
})

test('a slot whose tasks crash is failing, though the next one is about to start', () => {
  const tasks = [task('1', 2, 'failed', 'shutdown'), task('2', 2, 'ready', 'ready')]
  assert.deepEqual(summary(tasks), ['2: 2 fail, 1 before'])
})

test('slots that are no longer desired disappear, and completed ones stay', () => {
  const tasks = [
    task('1', 1, 'shutdown', 'shutdown'),
    task('2', 2, 'complete', 'complete'),
    task('3', 10, 'failed', 'shutdown'),
  ]
  assert.deepEqual(summary(tasks), ['2: 2 done, 0 before', '10: 3 fail, 0 before'])
})

test('the runs of a job with one replica share a slot, whichever node they ran on', () => {
  const tasks = ['a', 'b'].map((NodeID) => {
    const { Slot: _omitted, ...run } = task(NodeID, 0, 'complete', 'complete')
    return { ...run, NodeID }
  })
  assert.equal(groupBySlot(tasks, { ReplicatedJob: {} }).length, 1)
  assert.equal(groupBySlot(tasks, { GlobalJob: {} }).length, 2)
})

test('a task that runs after a crash is not green until its service has recovered', () => {
  const slots = groupBySlot([task('1', 1, 'failed', 'shutdown'), task('2', 1, 'running', 'running')], {})
  const marks = (['failing', 'converged'] as const).flatMap((state) =>
    slots.map((slot) => markOfSlot(slot, state)),
  )
  assert.deepEqual(marks, ['fail', 'ok'])
})

test('the old task that outlives a paused update stays green', () => {
  const slots = groupBySlot([task('1', 1, 'running', 'running'), task('2', 1, 'failed', 'shutdown')], {})
  assert.deepEqual(
    slots.map((slot) => markOfSlot(slot, 'paused')),
    ['ok'],
  )
})
