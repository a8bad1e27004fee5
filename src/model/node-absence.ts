import type { Node, Task } from './objects.js'
import { TaskState } from './task-state.js'

/** The extent of a graceful shutdown: only the daemon, also the engine with its containers, or the whole host. */
export type StopScope = 'daemon' | 'engine' | 'host'

/** How long a disconnected node keeps its tasks if there is evidence that its containers still run. */
export const restartGraceMs = 120_000

/**
 * True if no traffic may be routed to the node's containers, regardless of the state that their tasks last reported.
 */
export function isOutOfService(node: Node | undefined): boolean {
  return node?.status.state === 'down' || node?.status.evidence === 'engine-stopped'
}

/**
 * Whether the task is waiting for its host to be migrated from Docker's swarm mode. Its node is then never marked as
 * down, because the task would start elsewhere without its data, while its old container may still run.
 */
export function awaitsMigration({ migrated, status, desiredState }: Task): boolean {
  return migrated !== undefined && status.state < TaskState.Running && desiredState <= TaskState.Complete
}
