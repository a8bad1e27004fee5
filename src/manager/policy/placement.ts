import { memoize } from '../../env/memoize.js'
import { ownValue } from '../../env/own.js'
import { constrainedValue } from '../../model/placement/constraint.js'
import type { AffinityTerm, ServiceSelector } from '../../model/labels/affinity.js'
import { readValidLabel, type LabelValue } from '../../model/labels/index.js'
import type { Node } from '../../model/objects.js'
import type { PlacementPreference } from '../../model/spec/index.js'
import { isActivePassive } from '../../model/services/active-passive.js'

/** How the eligible nodes of a task are ranked. */
export type Strategy = NonNullable<LabelValue<'skep.placement.strategy'>>

/** Placement of a service's tasks, from its `skep.*` labels. */
export interface PlacementLabels {
  readonly strategy: Strategy | undefined
  readonly rebalance: LabelValue<'skep.rebalance'>
  /** `one`: all tasks that mount a local volume run on one node. `per-node`: replicas spread, as in Docker. */
  readonly volumeCopies: LabelValue<'skep.volume-copies'>
  readonly affinity: readonly AffinityTerm[]
  readonly antiAffinity: readonly AffinityTerm[]
}

type Labels = Readonly<Record<string, string>>

const parsePlacement = memoize((labels: Labels): PlacementLabels => ({
  strategy: readValidLabel(labels, 'skep.placement.strategy'),
  rebalance: readValidLabel(labels, 'skep.rebalance'),
  volumeCopies: isActivePassive(labels) ? 'per-node' : readValidLabel(labels, 'skep.volume-copies'),
  affinity: readValidLabel(labels, 'skep.affinity') ?? [],
  antiAffinity: readValidLabel(labels, 'skep.anti-affinity') ?? [],
}))
const noLabels = {}

/** Parses the stored placement labels of a service or the swarm, with a cache. */
export const getPlacement = (labels: Labels = noLabels): PlacementLabels => parsePlacement(labels)

/** Whether any placement label is set. */
export const hasPlacementLabels = (labels: Labels | undefined): boolean =>
  Object.values(getPlacement(labels)).flat().some(Boolean)

/** Whether the selector matches a service with this name and these labels. */
export function selects(selector: ServiceSelector, name: string, labels: Labels | undefined): boolean {
  if ('name' in selector) return selector.name === name
  const value = ownValue(labels, selector.label)
  return value !== undefined && (selector.value === undefined || selector.value === value)
}

/**
 * Returns the labels in the spread preferences, such as `node.labels.dc`, in order of precedence. Like Docker, it
 * ignores anything other than node and engine labels.
 */
export function spreadDescriptors(
  preferences: readonly PlacementPreference[] | undefined,
): readonly string[] {
  return (preferences ?? [])
    .map(({ Spread }) => Spread?.SpreadDescriptor ?? '')
    .filter((descriptor) => /^(node|engine)\.labels\../i.test(descriptor))
}

/** Returns the node's value for the label in a spread preference, such as `node.labels.dc`, or '' if it is not set. */
export function spreadValue(descriptor: string, node: Node): string {
  return constrainedValue(descriptor, node) ?? ''
}
