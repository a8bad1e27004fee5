import type { Node } from './objects.js'

/** The extent of an orderly stop: only the daemon, also its engine with all containers, or the whole host. */
export type StopScope = 'daemon' | 'engine' | 'host'

/** How long a node without a session keeps its tasks if the evidence says that its containers run. */
export const restartGraceMs = 120_000

/** True if the node's containers must get no connections, whatever state their tasks last reported. */
export function isOutOfService(node: Node | undefined): boolean {
  return node?.status.state === 'down' || node?.status.evidence === 'engine-stopped'
}
