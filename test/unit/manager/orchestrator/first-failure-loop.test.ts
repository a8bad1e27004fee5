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

for (const clusterVersion of [1, 2])
  test(`with cluster version ${clusterVersion}, a crash ${clusterVersion === 1 ? 'is not recorded' : 'outlives its task'}`, async (t) => {
    const h = releaseHarness(1, [
      createFirstFailureLoop(async function* ({ taskIds: [taskId = ''] }) {
        const source = { nodeId: '', serviceId: '', taskId, stream: 'stdout', attrs: {} } as const
        yield { messages: [{ source, timestampNs: 0n, data: Buffer.from(`end of ${taskId}\n`) }] }
      }),
    ])
    t.after(() => h.stop())
    await h.cluster()
    await h.write((tx) => void tx.update('clusters', 'cluster', { clusterVersion }))
    await h.addNodes(1)
    const id = await h.createService(replicated('web', 1))
    await h.run(1000)
    const [first = assert.fail()] = h.running(id)
    for (let count = 0; count < 8; count++) {
      await h.run(300_000)
      await h.fail(h.running(id), 'memory')
      // A new leader neither misses a crash, nor counts one twice.
      if (count % 2 === 0) await h.changeLeader()
    }
    await h.run(10_000)
    assert.equal(h.store.view.tasks.get(first.id), undefined)
    assert.deepEqual(
      h.store.view.crashes.list().map(({ failure, count, lastLines }) => ({ failure, count, lastLines })),
      clusterVersion === 1 ? [] : [{ failure: 'memory', count: 8, lastLines: [`end of ${first.id}`] }],
    )
  })
