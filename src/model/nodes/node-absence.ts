import type { Node, Task } from '../objects.js'
import { isDesired } from '../tasks/task-predicates.js'
import { TaskState } from '../tasks/task-state.js'

/** The scope of a graceful shutdown: just the daemon, also the engine and its containers, or the whole host. */
export type StopScope = 'daemon' | 'engine' | 'host'

/**
 * How long a disconnected node may keep its tasks while its containers are probably still running: the daemon announced
 * that it was stopping, or the host still responds to probes. It never shortens the normal heartbeat timeout.
 */
export const restartGraceMs = 120_000

/** True if the node's containers must get no new connections, whatever state their tasks last reported. */
export function isOutOfService(node: Node | undefined): boolean {
  return node?.status.state === 'down' || node?.status.evidence === 'engine-stopped'
}

/** Returns since when a node is disconnected or down, in cluster time. */
export function getAwaySinceMs(node: Node | undefined): number | undefined {
  const { state, sinceMs = 0, disconnectedAtMs = sinceMs } = node?.status ?? {}
  return state === 'down' || state === 'disconnected' ? disconnectedAtMs : undefined
}

/**
 * Whether the task was imported from Docker's swarm mode and is waiting for its host to be migrated to Skep. Such a
 * host is never marked as down: the task would restart elsewhere without its data, while its old container might still
 * be running.
 */
export function awaitsMigration(task: Task): boolean {
  return task.migrated !== undefined && task.status.state < TaskState.Running && isDesired(task)
}

/** Whether the node is removed or down, and so cannot report that its tasks have stopped. */
export function isLostNode(node: Node | undefined): boolean {
  return node === undefined || node.status.state === 'down'
}

/** Whether the node is ready and active, so that it may get new tasks. */
export function acceptsTasks(node: Node): boolean {
  return node.status.state === 'ready' && (node.spec.Availability ?? 'active') === 'active'
}
