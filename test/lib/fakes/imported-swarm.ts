import assert from 'node:assert/strict'
import { writeToStore } from '../../../src/migrate/host/stage.js'
import { findIdleData } from '../../../src/migrate/plan/idle-data.js'
import { importObjects, type DockerSwarm } from '../../../src/migrate/plan/objects.js'
import type { Inventory } from '../../../src/migrate/protocol.js'
import { isRunning } from '../../../src/migrate/swarm-objects.js'
import { createAllocatorLoop } from '../../../src/manager/allocator/allocator.js'
import { orchestratorLoops } from '../../../src/manager/orchestrator-loops.js'
import { createSchedulerLoop } from '../../../src/manager/scheduler/index.js'
import { latestClusterVersion } from '../../../src/model/cluster/cluster-version.js'
import { TaskState } from '../../../src/model/tasks/task-state.js'
import { parseTime } from '../../../src/model/text/time.js'
import { LoopRunner } from '../../../src/manager/loop/loop.js'
import type { View } from '../../../src/store/store.js'
import { instantStore } from './instant-store.js'
import { runFor } from './run-for.js'
import { SimulatedEnv } from './simulated-env.js'

/** The inventory of a host that is ready to switch. */
export const anInventory = (fields: Partial<Inventory> = {}): Inventory => ({
  release: '1.0.0',
  clusterVersion: latestClusterVersion,
  certificatePem: '',
  hostname: 'host',
  genericResources: [],
  hasWireGuard: true,
  phase: 'docker',
  obstacles: [],
  warnings: [],
  networkFaults: [],
  taskContainers: [],
  volumes: [],
  paths: [],
  attachedContainers: [],
  lostContainers: [],
  ...fields,
})

/** A minute after the swarm was created. */
export const timeOf = ({ objects }: DockerSwarm): number => (parseTime(objects.swarm.CreatedAt) ?? 0) + 60_000

/** Imports a swarm, and runs the leader's control loops on it: for a minute without nodes, then with all of them. */
export async function takeOver(swarm: DockerSwarm): Promise<View> {
  const env = new SimulatedEnv(1, { startMs: timeOf(swarm) })
  const store = instantStore(env)
  await writeToStore(store, {
    objects: importObjects(swarm, env.nowMs()),
    idle: findIdleData(swarm.objects, swarm.inventories),
  })
  const loops = new LoopRunner(env, store, [...orchestratorLoops, createAllocatorLoop, createSchedulerLoop])
  loops.start()
  await runFor(env, 60_000)
  await store.update((tx) => {
    for (const { id, status } of tx.nodes.list())
      tx.update('nodes', id, { status: { ...status, state: 'ready' } })
  })
  await runFor(env, 60_000)
  await loops.stop()
  return store.view
}

/** Checks that Skep has Docker's tasks and no others, and starts exactly those that ran, with their addresses. */
export function assertKeepsTasks({ objects }: DockerSwarm, view: View): void {
  const nameOf = (serviceId = '') => view.services.get(serviceId)?.spec.Name
  assert.deepEqual(
    view.tasks
      .list()
      .map(({ id, serviceId }) => `${nameOf(serviceId)} ${id}`)
      .sort(),
    objects.tasks.map(({ ID, ServiceID }) => `${nameOf(ServiceID)} ${ID}`).sort(),
  )
  for (const before of objects.tasks) {
    const { status, desiredState, nodeId, networks } = view.tasks.get(before.ID) ?? assert.fail()
    const starts = status.state === TaskState.Assigned && desiredState === TaskState.Running
    assert.deepEqual([starts, nodeId], [isRunning(before), before.NodeID], nameOf(before.ServiceID))
    for (const { Network, Addresses = [] } of starts ? (before.NetworksAttachments ?? []) : []) {
      // In a dual-stack network, Docker 20.10 gives a task one address of either family. Skep adds the other.
      const { addresses = [] } = networks.find(({ networkId }) => networkId === Network.ID) ?? {}
      assert.deepEqual(
        addresses.filter((address) => Addresses.includes(address)),
        Addresses,
      )
    }
  }
}
