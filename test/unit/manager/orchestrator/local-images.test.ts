import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createAllocatorLoop } from '../../../../src/manager/allocator/allocator.js'
import { orchestratorLoops } from '../../../../src/manager/orchestrator-loops.js'
import type { Node } from '../../../../src/model/objects.js'
import type { ServiceSpec } from '../../../../src/model/spec/index.js'
import { computeServiceState } from '../../../../src/manager/orchestrator/index.js'
import { createSchedulerLoop } from '../../../../src/manager/scheduler/index.js'
import { recordImages, setPresence } from '../../../../src/manager/policy/local-images.js'
import { aNode, newObject } from '../../../lib/fakes/builders.js'
import { Harness } from '../../../sim/orchestrator/harness.js'

const platform = { Architecture: 'amd64', OS: 'linux' }
const [first, second] = ['sha256:1', 'sha256:2']

const specOf = (digest: string): ServiceSpec => ({
  Name: 'web',
  Labels: { 'skep.image': 'local' },
  Mode: { Replicated: { Replicas: 4 } },
  TaskTemplate: {
    ContainerSpec: { Image: `app@${digest}` },
    Placement: { Platforms: [platform], Constraints: ['node.hostname!=excluded'] },
  },
})

/** Only a and b can run the service. */
const nodes: readonly Node[] = [
  aNode({ id: 'a' }),
  aNode({ id: 'b' }),
  aNode({ id: 'excluded' }),
  aNode({ id: 'arm', description: { Platform: { Architecture: 'aarch64', OS: 'linux' } } }),
  aNode({ id: 'down', status: { state: 'down', message: '', addr: '' } }),
  aNode({ id: 'drained', spec: { Availability: 'drain' } }),
]

/** Runs the first image. Only node a has the second one. */
async function deployed() {
  const h = new Harness({
    loops: [...orchestratorLoops, createAllocatorLoop, createSchedulerLoop],
    placement: false,
  })
  await h.write((tx) => {
    for (const node of nodes) tx.create('nodes', newObject(node))
    recordImages(
      tx,
      [first, second].map((digest) => ({ digest, platform, manifest: 'm', nodeId: 'a' })),
    )
  })
  const id = await h.createService(specOf(first))
  const runs = (digest: string) =>
    h.running(id).filter(({ spec }) => spec.ContainerSpec?.Image === `app@${digest}`)
  await h.until('the first tasks', () => runs(first).length === 4)
  return { h, id, runs }
}

test('updates and rollbacks stop no task while the image travels, and the status says so', async () => {
  const { h, id, runs } = await deployed()

  async function expectWait(from: string, to: string, during: string, after: string): Promise<void> {
    const tasks = runs(from)
    await h.run(10_000)
    await h.changeLeader()
    await h.write((tx) => tx.update('localImages', to, { failures: { b: 'disk full' } }))
    await h.run(10_000)
    assert.deepEqual(runs(from), tasks)
    assert.equal(h.service(id).updateStatus?.state, during)
    const { reason } = computeServiceState(h.store.view, h.service(id), h.store.clock.nowMs())
    assert.match(
      reason,
      /^4 replicas left to (update|roll back); waits for its image to reach b \(disk full\)$/,
    )
    await h.write((tx) => setPresence(tx, to, 'cachedOn', 'b', true))
    h.behaviours.clear()
    await h.until(after, () => runs(to).length === 4 && h.service(id).updateStatus?.state === after)
  }

  h.behaviours.set(`app@${second}`, { pullMs: 60_000 })
  await h.updateService(id, () => specOf(second))
  await expectWait(first, second, 'updating', 'completed')
  h.behaviours.set(`app@${first}`, { pullMs: 60_000 })
  await h.rollbackService(id)
  await expectWait(second, first, 'rollback_started', 'rollback_completed')
  await h.stop()
})

test('the new task goes to the node that was given the image, not to an emptier one', async () => {
  const { h, id, runs } = await deployed()
  const withOne = (digest: string) => ({ ...specOf(digest), Mode: { Replicated: { Replicas: 1 } } })
  await h.updateService(id, () => withOne(first))
  await h.run(10_000)
  const nodeId = runs(first)[0]?.nodeId ?? ''
  const TaskTemplate = {
    ContainerSpec: { Image: 'other' },
    Placement: { Constraints: [`node.id==${nodeId}`] },
  }
  await h.createService({ Name: 'other', Mode: { Replicated: { Replicas: 3 } }, TaskTemplate })
  await h.write((tx) => tx.update('localImages', second, { cachedOn: ['a', 'b'] }))
  await h.updateService(id, () => withOne(second))
  await h.until('the new task', () => runs(second).length === 1)
  assert.equal(runs(second)[0]?.nodeId, nodeId)
  await h.stop()
})

for (const [FailureAction, state] of [
  ['pause', 'paused'],
  ['continue', 'updating'],
] as const) {
  test(`the deadline of an update with the action ${FailureAction} names the image, and stops no task`, async () => {
    const { h, id, runs } = await deployed()
    const spec = specOf(second)
    const Labels = { ...spec.Labels, 'skep.update.deadline': '1m' }
    h.behaviours.set(`app@${second}`, { pullMs: 3600_000 })
    await h.updateService(id, () => ({ ...spec, Labels, UpdateConfig: { FailureAction, Parallelism: 1 } }))
    await h.run(64_000)
    assert.match(
      h.service(id).updateStatus?.message ?? '',
      / after 1m without progress: web waits for its image to reach b$/,
    )
    await h.run(30_000)
    assert.deepEqual([h.service(id).updateStatus?.state, runs(first).length], [state, 4])
    await h.stop()
  })
}
