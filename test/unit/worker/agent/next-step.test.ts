import assert from 'node:assert/strict'
import { test } from 'node:test'
import { failedState, planNextStep, type Step } from '../../../../src/worker/agent/next-step.js'
import { TaskState } from '../../../../src/model/tasks/task-state.js'

function said(step: Step): string {
  return step.kind === 'act' ? step.action : step.kind === 'enter' ? `enter ${step.message}` : 'idle'
}

/** Returns all steps of a task that runs without errors. */
function way(desired: TaskState, from: TaskState = TaskState.Assigned): string[] {
  const steps: string[] = []
  let observed = from
  for (;;) {
    const step = planNextStep(observed, desired)
    if (step.kind === 'idle') return steps
    assert.ok(step.state > observed, 'states only grow')
    steps.push(said(step))
    observed = step.state
  }
}

test('a task goes step by step to its desired state', () => {
  const toReady = ['enter accepted', 'enter preparing', 'prepare']
  const toEnd = [...toReady, 'enter starting', 'start', 'wait']
  assert.deepEqual(way(TaskState.Running), toEnd)
  assert.deepEqual(way(TaskState.Complete), toEnd, 'jobs')
  assert.deepEqual(way(TaskState.Ready), toReady, 'parked')
  assert.deepEqual(way(TaskState.Running, TaskState.Ready), ['enter starting', 'start', 'wait'])
})

test('a task that must shut down is stopped once, whatever its state', () => {
  for (const desired of [TaskState.Shutdown, TaskState.Remove]) {
    for (const observed of Object.values(TaskState)) {
      const expected = observed < TaskState.Complete ? ['shutdown'] : []
      assert.deepEqual(way(desired, observed), expected, `${observed} to ${desired}`)
    }
  }
})

test('a task that has ended, or is past its desired state, stays as it is', () => {
  assert.deepEqual(way(TaskState.Ready, TaskState.Starting), [])
  assert.deepEqual(way(TaskState.Ready, TaskState.Running), [])
  for (const observed of Object.values(TaskState)) {
    if (observed > TaskState.Running) assert.deepEqual(way(TaskState.Running, observed), [])
  }
  assert.deepEqual(way(TaskState.Running, TaskState.Pending), [], 'not assigned yet')
})

test('a task that fails before STARTING is rejected', () => {
  assert.equal(failedState(TaskState.Assigned), TaskState.Rejected)
  assert.equal(failedState(TaskState.Ready), TaskState.Rejected)
  assert.equal(failedState(TaskState.Starting), TaskState.Failed)
  assert.equal(failedState(TaskState.Running), TaskState.Failed)
})
