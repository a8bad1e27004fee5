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
 * @param waiting the number of the service's tasks that have no node.
 */
export function suggestRemedies(
  { nodes }: Pick<Explanation, 'nodes'>,
  service: Pick<Service, 'Spec'>,
  findNode: (id: string) => Node | undefined,
  waiting: number,
): readonly PlacementRemedy[] {
  if (nodes.some(({ fits }) => fits)) return []
  const listRejectedOnlyBy = (filter: string) =>
    nodes.filter(({ reasons }) => reasons.every((reason) => reason.filter === filter))

  const suggestions: PlacementRemedy[] = []
  for (const { nodeId } of listRejectedOnlyBy('ready')) {
    const node = findNode(nodeId)
    const isPausedOrDrained = node?.Status.State === 'ready' && node.Spec.Availability !== 'active'
    if (isPausedOrDrained) suggestions.push({ kind: 'activate', nodeId })
  }

  for (const { nodeId } of listRejectedOnlyBy('constraints')) {
    const [missing, ...others] = findMissingLabels(findNode(nodeId), service)
    if (missing !== undefined && others.length === 0) suggestions.push({ kind: 'label', nodeId, ...missing })
  }

  const reservation = findSmallerReservation(listRejectedOnlyBy('resources'), service, waiting)
  if (reservation !== undefined) suggestions.push({ kind: 'reserve', ...reservation })
  return suggestions
}

/** Returns the labels that a node lacks for constraints such as `node.labels.disk==ssd`. */
function findMissingLabels(node: Node | undefined, { Spec }: Pick<Service, 'Spec'>) {
  const labels = node?.Spec.Labels ?? {}
  const constraints = Spec.TaskTemplate?.Placement?.Constraints ?? []
  const missing: { label: string; value: string }[] = []
  for (const constraint of constraints.map(parseConstraint)) {
    if (constraint.operator !== '==') continue
    const label = labelInKey(constraint.key, 'node')
    if (label === undefined) continue
    if (!valueSatisfies(constraint, ownValue(labels, label) ?? ''))
      missing.push({ label, value: constraint.value })
  }
  return missing
}

interface Reservation {
  readonly nanoCpus: number
  readonly memoryBytes: number
}

/** The search multiplies the reservation by this factor, until the tasks fit or `smallestShare` of it is left. */
const shrinkFactor = 0.97
const smallestShare = 0.01

/** Finds the largest reservation with which all waiting tasks fit on the nodes. It leaves generic resources alone. */
function findSmallerReservation(
  nodes: readonly NodeVerdict[],
  { Spec }: Pick<Service, 'Spec'>,
  waiting: number,
): Reservation | undefined {
  const { NanoCPUs = 0, MemoryBytes = 0 } = Spec.TaskTemplate?.Resources?.Reservations ?? {}
  const current = { nanoCpus: NanoCPUs, memoryBytes: MemoryBytes }
  const allTasksFit = (reservation: Reservation) => {
    let count = 0
    for (const node of nodes) count += countTasksThatFit(node, reservation)
    return count >= waiting
  }
  if (nodes.length === 0 || allTasksFit(current)) return undefined

  // If only one resource is scarce, reduce that. Otherwise reduce both.
  const isCpuScarce = !allTasksFit({ ...current, memoryBytes: 0 })
  const isMemoryScarce = !allTasksFit({ ...current, nanoCpus: 0 })
  const reducesCpu = isCpuScarce || !isMemoryScarce
  const reducesMemory = isMemoryScarce || !isCpuScarce
  for (let share = shrinkFactor; share > smallestShare; share *= shrinkFactor) {
    const smaller = {
      nanoCpus: reducesCpu ? roundDown(NanoCPUs * share, 1e7) : NanoCPUs,
      memoryBytes: reducesMemory ? roundDown(MemoryBytes * share, 2 ** 20) : MemoryBytes,
    }
    if (allTasksFit(smaller)) return smaller
  }
  return undefined
}

function countTasksThatFit({ nanoCpus, memoryBytes }: NodeVerdict, wanted: Reservation): number {
  const byCpu = countPortions(nanoCpus.free, wanted.nanoCpus)
  const byMemory = countPortions(memoryBytes.free, wanted.memoryBytes)
  return Math.min(byCpu, byMemory)
}

function countPortions(free: number, portion: number): number {
  if (portion === 0) return Infinity
  return Math.max(0, Math.floor(free / portion))
}

const roundDown = (amount: number, unit: number) => Math.floor(amount / unit) * unit
