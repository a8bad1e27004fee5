// The simulated engine runs no real containers. A container's `skep.sim.*` labels say how it should seem to behave, for
// example when it exits or becomes healthy. This file parses those labels.
import { fieldGroup } from '../../model/field-group.js'
import { checkLabels, readLabel } from '../../model/labels/index.js'

/**
 * How a simulated container behaves. The pull, start and stop delays are the durations of those operations. All other
 * times are measured from when the container starts.
 */
export interface SimBehaviour {
  readonly pull: { readonly delayMs: number } | 'fail'
  readonly start: { readonly delayMs: number } | 'fail'
  /** If absent, the container runs until it is stopped. */
  readonly exit?: { readonly code: number; readonly afterMs: number }
  /** The changes of the health status, in time order. */
  readonly health: readonly { readonly status: 'healthy' | 'unhealthy'; readonly afterMs: number }[]
  /** How long the process takes to end after the stop signal. */
  readonly stopMs: number
  readonly log?: { readonly line: string; readonly intervalMs: number }
}

export const defaultSimBehaviour: SimBehaviour = {
  pull: { delayMs: 0 },
  start: { delayMs: 50 },
  health: [{ status: 'healthy', afterMs: 0 }],
  stopMs: 0,
}

/**
 * Parses the `skep.sim.*` labels of a container, and ignores other labels. Settings without a label are omitted.
 * @throws {SwarmError} InvalidArgument for an unknown `skep.sim.*` label or an invalid value.
 */
export function parseSimLabels(labels: Readonly<Record<string, string>>): Partial<SimBehaviour> {
  checkLabels(
    'container',
    Object.fromEntries(Object.entries(labels).filter(([name]) => name.startsWith('skep.sim.'))),
  )
  const settings = {
    pull: readLabel(labels, 'skep.sim.pull'),
    start: readLabel(labels, 'skep.sim.start'),
    exit: readLabel(labels, 'skep.sim.exit'),
    health: readLabel(labels, 'skep.sim.health'),
    stopMs: readLabel(labels, 'skep.sim.stop'),
    log: readLabel(labels, 'skep.sim.log'),
  } satisfies { readonly [Name in keyof SimBehaviour]: SimBehaviour[Name] | undefined }
  return fieldGroup(settings) ?? {}
}
