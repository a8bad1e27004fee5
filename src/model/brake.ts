import { clusterOf } from './cluster-of.js'
import { readLabel } from './labels/index.js'
import type { Cluster, Node } from './objects.js'
import { formatTime } from './time.js'

/** Returns how long rescheduling waits when more than a third of all nodes go down at once. */
export function brakeDelayMs(view: { readonly clusters: { list(): readonly Cluster[] } }): number {
  return readLabel(clusterOf(view)?.spec.Labels, 'skep.brake.delay')
}

/** Returns the warning that `/info` shows while the rescheduling of tasks from down nodes is delayed. */
export function brakeWarnings(nodes: readonly Node[]): readonly string[] {
  const held = nodes.flatMap(({ status }) => status.tasksHeldUntilUnixMs ?? [])
  if (held.length === 0) return []
  const until = formatTime(Math.max(...held))
  return [
    `WARNING: ${held.length} of ${nodes.length} nodes vanished at once. Their tasks stay where they are until ${until} (swarm label skep.brake.delay); then they are moved to other nodes.`,
  ]
}
