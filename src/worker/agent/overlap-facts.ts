import { receivesTraffic, isRunning } from '../../model/tasks/task-predicates.js'
import type { OverlapFacts, TaskMemory } from '../../wire/calls/overlap-call.js'
import { measurable, type Meter } from '../executor/meter.js'
import type { TaskManager } from './task-manager.js'

/**
 * Handles `overlapCall`. During an update, the leader decides whether an old task keeps running while its replacement
 * starts. For that, it asks whether the old task accepts connections, and how much memory the node uses and has left.
 * @param managers the `TaskManager` of every task on this node.
 * @param taskId the old task.
 */
export async function collectOverlapFacts(
  meter: Meter,
  managers: readonly TaskManager[],
  taskId: string,
  signal: AbortSignal,
): Promise<OverlapFacts> {
  const old = managers.find((manager) => manager.task.id === taskId && isRunning(manager))
  // If the executor cannot list the container's sockets, assume that the task is a server.
  const isServer =
    old !== undefined && (receivesTraffic(old.task) || ((await old.resolve()?.listensNow?.(signal)) ?? true))
  const running = measurable(managers)
  const reading = await meter.measure(running)
  const tasks = managers.flatMap<TaskMemory>(({ task: { id }, hooks }) => {
    const { lastMemoryBytes } = hooks.usage
    const memoryBytes = reading.tasks.get(id)?.memoryBytes
    // A task that was told to stop also reports its earlier usage, because its replacement will probably need as much.
    if (lastMemoryBytes !== undefined) return { id, memoryBytes: memoryBytes ?? 0, lastMemoryBytes }
    return memoryBytes === undefined ? [] : { id, memoryBytes }
  })
  return { isServer, tasks, availableBytes: await meter.availableMemory(running) }
}
