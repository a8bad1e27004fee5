import { clusterError, type SwarmError } from '../../model/errors.js'
import { formatLimit, limits, type InputLimit } from '../../model/limits.js'
import { joinedNetworks } from '../../model/networks/joined-networks.js'
import type { Service } from '../../model/objects.js'
import type { ServiceSpec } from '../../model/spec/index.js'
import type { View } from '../../store/store.js'
import { countSlots, describeOversize, sparedReplicas } from '../policy/service-size.js'

const countKeys = (labels: object = {}) => Object.keys(labels).length

/** Counts the parts of a spec that multiply work, and pairs each count with its limit. */
function countParts(spec: ServiceSpec): ReadonlyMap<string, readonly [number, InputLimit]> {
  const { ContainerSpec: container, Placement, Resources } = spec.TaskTemplate ?? {}
  const networks = joinedNetworks(spec)
  const items = (list: readonly unknown[] = []) => [list.length, limits.specItems] as const
  const pairs = (count = 0) => [count, limits.specPairs] as const
  return new Map<string, readonly [number, InputLimit]>([
    ['concurrent tasks', [spec.Mode?.ReplicatedJob?.MaxConcurrent ?? 0, limits.jobTasks]],
    ['variables', pairs(container?.Env?.length)],
    ['labels', pairs(countKeys(spec.Labels))],
    ['container labels', pairs(countKeys(container?.Labels))],
    ['mounts', items(container?.Mounts)],
    ['networks', items(networks)],
    ['aliases', items(networks.flatMap(({ Aliases = [] }) => Aliases))],
    ['secrets', items(container?.Secrets)],
    ['configs', items(container?.Configs)],
    ['constraints', items(Placement?.Constraints)],
    ['placement preferences', items(Placement?.Preferences)],
    ['generic resources', items(Resources?.Reservations?.GenericResources)],
  ])
}

/**
 * Refuses a written service that exceeds a limit on its size. One that an older skepd has stored may stay too large,
 * but not grow.
 * @param before the service's spec before the transaction. Undefined for a new service.
 * @throws {SwarmError} InvalidArgument.
 */
export function checkServiceSize(view: View, { spec }: Service, before: ServiceSpec | undefined): void {
  checkReplicas(view, spec, before)
  checkCounts(spec, before)
}

function checkCounts(spec: ServiceSpec, before: ServiceSpec = {}): void {
  for (const [name, [count, limit]] of countParts(spec)) {
    if (count <= limit.max || count <= (countParts(before).get(name)?.[0] ?? 0)) continue
    const text = `it has ${count} ${name}, and the limit is ${formatLimit(limit)}: lower the number, or split the service`
    throw tooLarge(spec, text)
  }
}

function checkReplicas(view: View, spec: ServiceSpec, before: ServiceSpec | undefined): void {
  const field = spec.Mode?.ReplicatedJob ? 'Mode.ReplicatedJob.TotalCompletions' : 'Mode.Replicated.Replicas'
  const oversize = describeOversize(spec)
  if (oversize !== undefined) {
    const wasAsLarge =
      before !== undefined && describeOversize(before) !== undefined && countSlots(before) >= countSlots(spec)
    if (wasAsLarge) return
    throw tooLarge(spec, oversize, field)
  }
  const slots = countSlots(spec)
  if (slots <= sparedReplicas || (before !== undefined && slots <= countSlots(before))) return
  const total = view.services.unsorted().reduce((sum, other) => sum + countAcceptedSlots(other.spec), 0)
  if (total <= limits.swarmReplicas.max) return
  throw tooLarge(
    spec,
    `the swarm would have ${total} replicas, and the limit is ${formatLimit(limits.swarmReplicas)}: lower the number, or scale other services down`,
    field,
  )
}

/** A stored service that is too large gets no further tasks, so it must not use up the swarm's limit. */
function countAcceptedSlots(spec: ServiceSpec): number {
  return describeOversize(spec) === undefined ? countSlots(spec) : 0
}

function tooLarge({ Name }: ServiceSpec, text: string, field?: string): SwarmError {
  const details = field === undefined ? {} : { field, text }
  return clusterError('InvalidArgument', `service ${Name} is too large: ${text}`, { details })
}
