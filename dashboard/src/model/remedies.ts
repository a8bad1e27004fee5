import { ownValue } from '../../../src/env/own.js'
import { labelInKey, parseConstraint, valueSatisfies } from '../../../src/model/placement/parse-constraint.js'
import type { Explanation, Node, NodeVerdict, Service } from '../api/types.js'

/** Changes that would let a waiting task run. */
export type PlacementRemedy =
  | { readonly kind: 'activate'; readonly nodeId: string }
  | { readonly kind: 'label'; readonly nodeId: string; readonly label: string; readonly value: string }
  | { readonly kind: 'reserve'; readonly nanoCpus: number; readonly memoryBytes: number }

/**
 * Returns the changes that would each be enough to let the tasks run. There are none if every node has several
 * obstacles.
 * @param waiting the service's tasks that have no node.
 */
export function remedies(
  { nodes }: Pick<Explanation, 'nodes'>,
  service: Pick<Service, 'Spec'>,
  nodeOf: (id: string) => Node | undefined,
  waiting: number,
): readonly PlacementRemedy[] {
  if (nodes.some(({ fits }) => fits)) return []
  const only = (filter: string) =>
    nodes.filter(({ reasons }) => reasons.every((reason) => reason.filter === filter))
  return [
    ...only('ready').flatMap(({ nodeId }): readonly PlacementRemedy[] => {
      const node = nodeOf(nodeId)
      const isOff = node?.Status.State === 'ready' && node.Spec.Availability !== 'active'
      return isOff ? [{ kind: 'activate', nodeId }] : []
    }),
    ...only('constraints').flatMap((verdict) => missingLabel(verdict, service, nodeOf)),
    ...smallerReservation(only('resources'), service, waiting),
  ]
}

function missingLabel(
  { nodeId }: NodeVerdict,
  { Spec }: Pick<Service, 'Spec'>,
  nodeOf: (id: string) => Node | undefined,
): readonly PlacementRemedy[] {
  const labels = nodeOf(nodeId)?.Spec.Labels ?? {}
  const constraints = Spec.TaskTemplate?.Placement?.Constraints ?? []
  const unmet = constraints.map(parseConstraint).flatMap((constraint) => {
    const label = constraint.operator === '==' ? labelInKey(constraint.key, 'node') : undefined
    if (label === undefined || valueSatisfies(constraint, ownValue(labels, label) ?? '')) return []
    return { label, value: constraint.value }
  })
  const [first, ...others] = unmet
  return first === undefined || others.length > 0 ? [] : [{ kind: 'label', nodeId, ...first }]
}

interface Reservation {
  readonly nanoCpus: number
  readonly memoryBytes: number
}

const step = 0.97
const smallest = 0.01

/** Finds the largest reservation with which all waiting tasks fit on a node. */
function smallerReservation(
  nodes: readonly NodeVerdict[],
  { Spec }: Pick<Service, 'Spec'>,
  waiting: number,
): readonly PlacementRemedy[] {
  const { NanoCPUs = 0, MemoryBytes = 0 } = Spec.TaskTemplate?.Resources?.Reservations ?? {}
  const now = { nanoCpus: NanoCPUs, memoryBytes: MemoryBytes }
  const fit = (reservation: Reservation) =>
    nodes.reduce((sum, node) => sum + tasksThatFit(node, reservation), 0) >= waiting
  // Reduce only the resource that is scarce. Generic resources are never changed.
  const isCpuScarce = !fit({ ...now, memoryBytes: 0 })
  const isMemoryScarce = !fit({ ...now, nanoCpus: 0 })
  if (nodes.length === 0 || fit(now)) return []
  const isEither = isCpuScarce === isMemoryScarce
  for (let share = step; share > smallest; share *= step) {
    const offer = {
      nanoCpus: isCpuScarce || isEither ? round(NanoCPUs * share, 1e7) : NanoCPUs,
      memoryBytes: isMemoryScarce || isEither ? round(MemoryBytes * share, 2 ** 20) : MemoryBytes,
    }
    if (fit(offer)) return [{ kind: 'reserve', ...offer }]
  }
  return []
}

function tasksThatFit({ nanoCpus, memoryBytes }: NodeVerdict, wanted: Reservation): number {
  const fitting = (free: number, each: number) =>
    each === 0 ? Infinity : Math.max(0, Math.floor(free / each))
  return Math.min(fitting(nanoCpus.free, wanted.nanoCpus), fitting(memoryBytes.free, wanted.memoryBytes))
}

const round = (amount: number, unit: number) => Math.floor(amount / unit) * unit
