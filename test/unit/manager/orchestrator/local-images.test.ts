import assert from 'node:assert/strict'
import { test } from 'node:test'
import { allocatorLoop } from '../../../../src/manager/allocator/index.js'
import { orchestratorLoops } from '../../../../src/manager/orchestrator-loops.js'
import type { Node, NodeState } from '../../../../src/model/objects.js'
import type { ServiceSpec } from '../../../../src/model/spec/index.js'
import { serviceState } from '../../../../src/manager/orchestrator/index.js'
import { schedulerLoop } from '../../../../src/manager/scheduler/index.js'
import { recordImages, setHolder } from '../../../../src/store/local-images.js'
import { aNode, newObject } from '../../../lib/builders.js'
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
  const h = new Harness({ loops: [...orchestratorLoops, allocatorLoop, schedulerLoop], placement: false })
  await h.write((tx) => {
    for (const node of nodes) tx.create('nodes', newObject(node))
    recordImages(
      tx,
      [first, second].map((digest) => ({ digest, platform, nodeId: 'a' })),
    )
  })
  const id = await h.createService(specOf(first))
  const runs = (digest: string) =>
    h.running(id).filter(({ spec }) => spec.ContainerSpec?.Image === `app@${digest}`)
  await h.until('the first tasks', () => runs(first).length === 4)
  return { h, id, runs }
}

test('updates and rollbacks stop no task until all nodes that could run the service have the image', async () => {
  const { h, id, runs } = await deployed()
  assert.deepEqual(new Set(runs(first).map(({ nodeId }) => nodeId)), new Set(['a', 'b']))

  const setState = (state: NodeState) =>
    h.write((tx) => tx.update('nodes', 'b', { status: { state, message: '', addr: '' } }))

  async function expectWait(from: string, to: string, during: string, after: string): Promise<void> {
    const tasks = runs(from).map((task) => task.id)
    await h.run(10_000)
    await setState('unknown')
    await h.changeLeader()
    await h.run(1000)
    await setState('ready')
    await h.write((tx) => tx.update('localImages', to, { failures: { b: 'disk full' } }))
    await h.run(10_000)
    assert.deepEqual(new Set(h.live(id).map((task) => task.id)), new Set(tasks))
    assert.equal(h.service(id).updateStatus?.state, during)
    const { reason } = serviceState(h.store.view, h.service(id), h.store.clock.nowMs())
    assert.match(reason, /^0 of 4 .*; waits for its image to reach b \(disk full\)$/)
    await h.write((tx) => setHolder(tx, to, 'b', true))
    await h.until(after, () => runs(to).length === 4 && h.service(id).updateStatus?.state === after)
  }

  await h.updateService(id, () => specOf(second))
  await expectWait(first, second, 'updating', 'completed')
  await h.rollbackService(id)
  await expectWait(second, first, 'rollback_started', 'rollback_completed')
  await h.stop()
})

for (const [FailureAction, state, updated] of [
  ['pause', 'paused', 0],
  ['continue', 'completed', 4],
] as const) {
  test(`the deadline of an update with the action ${FailureAction} ends the wait for its image`, async () => {
    const { h, id, runs } = await deployed()
    const spec = specOf(second)
    const Labels = { ...spec.Labels, 'skep.update.deadline': '1m' }
    await h.updateService(id, () => ({ ...spec, Labels, UpdateConfig: { FailureAction, Parallelism: 1 } }))
    await h.run(59_000)
    assert.deepEqual([h.service(id).updateStatus?.state, runs(second).length], ['updating', 0])
    await h.run(1100)
    assert.match(
      h.service(id).updateStatus?.message ?? '',
      / after 1m without progress: web waits for its image to reach b$/,
    )
    await h.run(30_000)
    assert.deepEqual([h.service(id).updateStatus?.state, runs(second).length], [state, updated])
    await h.stop()
  })
}
