import { receivesTraffic, isRunning } from '../../model/tasks/task-predicates.js'
import type { OverlapFacts, TaskMemory } from '../../wire/calls/overlap-call.js'
import { measurable, type Meter } from '../executor/meter.js'
import type { TaskManager } from './task-manager.js'

/** Answers `overlapCall`. @param managers those of all tasks on this node. */
export async function collectOverlapFacts(
  meter: Meter,
  managers: readonly TaskManager[],
  taskId: string,
  signal: AbortSignal,
): Promise<OverlapFacts> {
  const old = managers.find((manager) => manager.task.id === taskId && isRunning(manager))
  const isServer =
    old !== undefined && (receivesTraffic(old.task) || ((await old.resolve()?.listensNow?.(signal)) ?? true))
  const running = measurable(managers)
  const reading = await meter.measure(running)
  const tasks = managers.flatMap<TaskMemory>(({ task: { id }, lastMemoryBytes }) => {
    const memoryBytes = reading.tasks.get(id)?.memoryBytes
    if (lastMemoryBytes !== undefined) return { id, memoryBytes: memoryBytes ?? 0, lastMemoryBytes }
    return memoryBytes === undefined ? [] : { id, memoryBytes }
  })
  return { isServer, tasks, availableBytes: await meter.availableMemory(running) }
}
