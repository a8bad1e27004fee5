import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createFirstFailureLoop } from '../../../../src/manager/orchestrator/first-failure-loop.js'
import { TaskState } from '../../../../src/model/tasks/task-state.js'
import { replicated } from '../../../sim/orchestrator/harness.js'
import { releaseHarness } from '../../../sim/orchestrator/releases.js'

for (const isLost of [false, true])
  test(`the leader ${isLost ? 'leaves the log of a lost' : 'reads the log of a crashed'} container`, async (t) => {
    const asked: string[] = []
    const h = releaseHarness(1, [
      createFirstFailureLoop(async function* ({ taskIds }) {
        asked.push(...taskIds)
        const source = { nodeId: '', serviceId: '', taskId: '', stream: 'stdout', attrs: {} } as const
        yield {
          messages: ['one ', 'line\n'].map((text) => ({ source, timestampNs: 0n, data: Buffer.from(text) })),
        }
      }),
    ])
    t.after(() => h.stop())
    await h.cluster()
    await h.addNodes(1)
    const id = await h.createService(replicated('web', 1))
    await h.run(1000)
    const [task = assert.fail()] = h.running(id)
    const status = { ...task.status, state: TaskState.Failed, ...(isLost && { failure: 'lost' as const }) }
    await h.write((tx) => void tx.update('tasks', task.id, { status }))
    await h.run(10_000)
    assert.deepEqual(asked, isLost ? [] : [task.id])
    assert.deepEqual(h.store.view.tasks.get(task.id)?.lastLines, isLost ? undefined : ['one line'])
  })
