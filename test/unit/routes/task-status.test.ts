import assert from 'node:assert/strict'
import { test } from 'node:test'
import { TaskState } from '../../../src/model/tasks/task-state.js'
import { encodeTask } from '../../../src/routes/convert/task.js'
import { aTask } from '../../lib/fakes/builders.js'

/** Returns the `ContainerStatus` that the API shows for a task without a container. */
function containerStatus(state: TaskState, nodeId?: string): unknown {
  const status = { state, timestampMs: 0, message: '' }
  const task = aTask({ id: 'task1', status, ...(nodeId !== undefined && { nodeId }) })
  const shown = JSON.parse(encodeTask(task, () => undefined).toString()) as {
    Status: { ContainerStatus?: unknown }
  }
  return shown.Status.ContainerStatus
}

test('a task that ended on a node without a container has an empty ContainerStatus, as in Docker', () => {
  assert.deepEqual(containerStatus(TaskState.Rejected, 'node1'), { ContainerID: '', PID: 0, ExitCode: 0 })
  assert.equal(containerStatus(TaskState.Preparing, 'node1'), undefined)
  assert.equal(containerStatus(TaskState.Shutdown), undefined)
})
