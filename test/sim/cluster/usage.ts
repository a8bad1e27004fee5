import assert from 'node:assert/strict'
import { TaskState } from '../../../src/model/tasks/task-state.js'
import type { Cluster } from './cluster.js'
import type { Machine } from './machine.js'
import { pause } from './world.js'

/** The usage that the simulated engine reports for a task without reservations. */
const ofTask = { nanoCpus: 1e7, memoryBytes: 16 * 2 ** 20 }
/** Longer than a node reuses a reading. */
const freshMs = 2500

/** Runs `skep usage web` on a manager. Values may be missing, but none is wrong, whatever the clocks do. */
export async function readUsage(cluster: Cluster, { name, node, build, env }: Machine) {
  if (node?.status().controlAvailable !== true || env === undefined) return undefined
  const outcome = await cluster.attempt(`usage on ${name}`, async () => {
    const { view } = await node.manager()
    return build.collectUsage(node, view, { serviceIds: view.services.list().map(({ id }) => id) })
  })
  for (const { taskName, nanoCpus, memoryBytes } of outcome?.result.tasks ?? []) {
    const { used = ofTask.nanoCpus } = nanoCpus
    assert.equal(used, ofTask.nanoCpus, `${taskName} has a wrong use of CPUs`)
    assert.equal(
      memoryBytes.used ?? ofTask.memoryBytes,
      ofTask.memoryBytes,
      `${taskName} has a wrong use of memory`,
    )
    if (memoryBytes.used !== undefined) cluster.world.count('measured tasks')
  }
  return outcome?.result
}

/** In a swarm that has converged, a manager knows the use of every running task. */
export async function checkUsage(cluster: Cluster): Promise<void> {
  await pause(cluster.world, freshMs)
  const machine = cluster.world.chance.pick(cluster.machines.filter(({ manager }) => manager))
  const usage = await readUsage(cluster, machine)
  const view = machine.manager?.view
  const expected = view?.tasks.list().filter(({ nodeId = '', status }) => {
    const node = view.nodes.get(nodeId)
    return status.state === TaskState.Running && node !== undefined
  })
  // A scheduled job may start or end between a node's reading and this check.
  const isLasting = (id: string) => view?.tasks.get(id)?.jobIteration === undefined
  assert.deepEqual(
    usage?.tasks
      .flatMap(({ taskId, memoryBytes }) => (memoryBytes.used === undefined ? [] : taskId))
      .filter(isLasting)
      .sort(),
    expected
      ?.map(({ id }) => id)
      .filter(isLasting)
      .sort(),
    `${machine.name} lacks the use of a task: ${usage?.warnings.join('; ')}`,
  )
}
