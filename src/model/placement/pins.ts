import type { Constraint } from './parse-constraint.js'
import { readValidLabel } from '../labels/index.js'
import type { PinCause } from '../labels/pins.js'
import type { ServiceSpec } from '../spec/index.js'

/** The service label in which `skep deploy` records why it has added constraints on `node.id`. */
export const pinnedLabel = 'skep.pinned'

const ownConstraint = 'To move it, give it your own deploy.placement.constraints, and deploy again'

/** For each cause: the operator of its constraints, the reason, and the remedy. */
const causes: Readonly<Record<PinCause, readonly [Constraint['operator'], string, string]>> = {
  socket: ['==', "it mounts the engine's socket", ownConstraint],
  proxy: ['==', "another service finds it through the engine's socket", ownConstraint],
  'host-network': ['==', "it uses the host's network", ownConstraint],
  'memory-volume': ['==', 'it shares a volume that is in memory', ownConstraint],
  'missing-path': ['!=', 'a path that it mounts is missing there', 'Create the path, and deploy again'],
}

/** Describes why a service is pinned, as a clause to put after "because". */
export function pinReason(cause: PinCause): string {
  return causes[cause][1]
}

/** Whether `skep deploy` has chosen one node for the service. */
export function isPinnedToHost({ Labels }: ServiceSpec): boolean {
  return (readValidLabel(Labels, pinnedLabel) ?? []).some((cause) => causes[cause][0] === '==')
}

/** Adds constraints on `node.id` to a service, and records their cause. */
export function withPin(spec: ServiceSpec, cause: PinCause, constraints: readonly string[]): ServiceSpec {
  if (constraints.length === 0) return spec
  const { Labels, TaskTemplate: task } = spec
  const all = new Set([...(readValidLabel(Labels, pinnedLabel) ?? []), cause])
  const Constraints = [...new Set([...(task?.Placement?.Constraints ?? []), ...constraints])]
  return {
    ...spec,
    Labels: { ...Labels, [pinnedLabel]: [...all].join() },
    TaskTemplate: { ...task, Placement: { ...task?.Placement, Constraints } },
  }
}

/** Explains the constraints that `withPin` has added and that the service still has: a reason and a remedy for each. */
export function pinTexts(
  labels: Readonly<Record<string, string>>,
  constraints: readonly Constraint[],
  hostnameOf: (nodeId: string) => string,
): readonly string[] {
  return (readValidLabel(labels, pinnedLabel) ?? []).flatMap((cause) => {
    const [operator, reason, remedy] = causes[cause]
    const nodes = constraints.filter(
      (constraint) => constraint.key === 'node.id' && constraint.operator === operator,
    )
    if (nodes.length === 0) return []
    const where = `${operator === '==' ? 'on' : 'off'} ${nodes.map(({ value }) => hostnameOf(value)).join(', ')}`
    return `skep deploy keeps it ${where}, because ${reason}. ${remedy}`
  })
}
