import assert from 'node:assert/strict'
import { test } from 'node:test'
import { addCrashes, hasCrashed, type Series } from '../../../../src/manager/orchestrator/crashes.js'
import type { Task } from '../../../../src/model/objects.js'
import { TaskState } from '../../../../src/model/tasks/task-state.js'
import { aTask } from '../../../lib/fakes/builders.js'

function crash(minute: number, exitCode = 1, more: Partial<Task> = {}): Task {
  const state = exitCode === 0 ? TaskState.Complete : TaskState.Failed
  const container = { containerId: 'c', pid: 0, exitCode }
  return aTask({
    id: `at-${minute}`,
    status: { state, message: '', timestampMs: minute * 60_000, container },
    ...more,
  })
}

/** Adds the crashes one at a time, each time with all earlier tasks. */
function summarize(tasks: readonly Task[]): readonly string[] {
  let known: readonly Series[] = []
  for (const index of tasks.keys()) known = addCrashes(known, 'web', tasks.slice(0, index + 1))
  return known.map(({ id, count }) => `${id} × ${count}`)
}

test('a leak that kills a service all night is one series, until an hour passes without a crash', () => {
  const night = Array.from({ length: 30 }, (_, index) => crash(20 * index, 137))
  assert.deepEqual(summarize([...night, crash(700, 137)]), ['at-0 × 30', 'at-700 × 1'])
})

test('another exit code or another release begins a series', () => {
  const tasks = [crash(0, 137), crash(1), crash(2), crash(3, 1, { specVersion: 9 }), crash(4, 137)]
  assert.deepEqual(summarize(tasks), ['at-1 × 2', 'at-3 × 1', 'at-0 × 2'])
})

test('a service keeps ten series', () => {
  const series = summarize(Array.from({ length: 12 }, (_, index) => crash(100 * index)))
  assert.deepEqual([series.length, series[0]], [10, 'at-200 × 1'])
})

test('exit code 0 is a crash only for a container that should always run', () => {
  assert.ok(hasCrashed(crash(0, 0)))
  assert.ok(!hasCrashed(crash(0, 0, { jobIteration: 0 })))
  assert.ok(!hasCrashed(crash(0, 0, { spec: { RestartPolicy: { Condition: 'on-failure' } } })))
})

test('crashes that are hours apart by the clock of their node are two series, whenever the leader hears of them', () => {
  const reportedAt = (atMs: number, task: Task): Task => ({
    ...task,
    status: { ...task.status, applied: { by: 'leader', atMs } },
  })
  assert.deepEqual(summarize([reportedAt(1000, crash(0)), reportedAt(2000, crash(180))]), [
    'at-0 × 1',
    'at-180 × 1',
  ])
})
