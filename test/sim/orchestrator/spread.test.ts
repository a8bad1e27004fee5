import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createAllocatorLoop } from '../../../src/manager/allocator/allocator.js'
import { orchestratorLoops } from '../../../src/manager/orchestrator-loops.js'
import { createSchedulerLoop } from '../../../src/manager/scheduler/index.js'
import { Harness, replicated, withImage } from './harness.js'

const loops = [...orchestratorLoops, createAllocatorLoop, createSchedulerLoop]

for (const Order of ['stop-first', 'start-first']) {
  for (const [unit, Preferences] of [
    ['nodes', []],
    ['zones', [{ Spread: { SpreadDescriptor: 'node.labels.zone' } }]],
  ] as const) {
    test(`a ${Order} update keeps the replicas spread over two ${unit}`, async () => {
      for (const [replicas, Parallelism] of [
        [2, 1],
        [3, 1],
        [4, 1],
        [6, 2],
      ] as const) {
        const world = new Harness({ placement: false, loops })
        await world.cluster()
        const [first] = await world.addNodes(1, { Labels: { zone: 'a' } })
        const other = await world.createService(replicated('other', 3))
        await world.until('the load of the first node', () => world.running(other).length === 3)
        await world.addNodes(1, { Labels: { zone: 'b' } })
        const { TaskTemplate, ...spec } = replicated('web', replicas, {
          UpdateConfig: { Order, Parallelism },
        })
        const id = await world.createService({
          ...spec,
          TaskTemplate: { ...TaskTemplate, Placement: { Preferences } },
        })
        await world.until('the replicas', () => world.running(id).length === replicas)
        for (const image of ['web:2', 'web:3', 'web:4']) {
          await world.updateService(id, withImage(image))
          await world.until(image, () => world.service(id).updateStatus?.state === 'completed')
          const onFirst = world.live(id).filter(({ nodeId }) => nodeId === first).length
          assert.ok(
            Math.abs(2 * onFirst - replicas) <= 1,
            `${onFirst} of ${replicas} are on one node after ${image}`,
          )
        }
        await world.stop()
      }
    })
  }
}
