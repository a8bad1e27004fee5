import { clusterOf } from './cluster-of.js'
import { parseDurationMs } from './duration.js'
import { SwarmError } from './errors.js'
import type { Cluster, Node } from './objects.js'
import { formatTime } from './time.js'

/**
 * The swarm label that delays rescheduling when more than a third of all nodes go down at once. Its value is a Go
 * duration; `0s` reschedules their tasks immediately.
 */
export const brakeDelayLabel = 'skep.brake.delay'
const defaultBrakeDelayMs = 60_000
const maxBrakeDelayMs = 24 * 60 * 60 * 1000

/** @throws {SwarmError} InvalidArgument for a malformed label. */
export function checkBrakeLabel(labels: Readonly<Record<string, string>>): void {
  readDelayMs(labels)
}

/** Returns the rescheduling delay from the swarm's label, or the default. */
export function brakeDelayMs(view: { readonly clusters: { list(): readonly Cluster[] } }): number {
  const cluster = clusterOf(view)
  return readDelayMs(cluster?.spec.Labels ?? {}) ?? defaultBrakeDelayMs
}

function readDelayMs(labels: Readonly<Record<string, string>>): number | undefined {
  const text = labels[brakeDelayLabel]
  if (text === undefined) return undefined
  try {
    const delayMs = parseDurationMs(text)
    if (delayMs >= 0 && delayMs <= maxBrakeDelayMs) return delayMs
  } catch {
    // Fall through to the error below, which explains the valid format.
  }
  throw new SwarmError(
    'InvalidArgument',
    `invalid label ${brakeDelayLabel}=${text}: must be a duration of at most 24h such as 90s or 5m, or 0s`,
  )
}

/** Returns the warning that `/info` shows while the rescheduling of tasks from down nodes is delayed. */
export function brakeWarnings(nodes: readonly Node[]): readonly string[] {
  const held = nodes.flatMap(({ status }) => status.tasksHeldUntilUnixMs ?? [])
  if (held.length === 0) return []
  const until = formatTime(Math.max(...held))
  return [
    `WARNING: ${held.length} of ${nodes.length} nodes vanished at once. Their tasks stay where they are until ${until} (swarm label ${brakeDelayLabel}); then they are moved to other nodes.`,
  ]
}
