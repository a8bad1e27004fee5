// Counts and allocates Docker's generic resources, such as GPUs. A node offers each kind either as a count (`gpu=2`) or
// as a list of names (`gpu=UUID1`, `gpu=UUID2`).
import type { GenericResource } from '../../model/spec/index.js'

/** A node's free generic resources, by kind. Each kind is either a count or a list of names, never both. */
export type GenericPool = ReadonlyMap<string, number | readonly string[]>

/** Generic resources of a node, by kind. */
export function buildPool(resources: readonly GenericResource[]): GenericPool {
  const pool = new Map<string, number | string[]>()
  for (const { NamedResourceSpec: named, DiscreteResourceSpec: discrete } of resources) {
    if (named?.Kind !== undefined) {
      const names = pool.get(named.Kind)
      if (Array.isArray(names)) names.push(named.Value ?? '')
      else pool.set(named.Kind, [named.Value ?? ''])
    } else if (discrete?.Kind !== undefined) {
      const count = pool.get(discrete.Kind) ?? 0
      if (typeof count === 'number') pool.set(discrete.Kind, count + (discrete.Value ?? 0))
    }
  }
  return pool
}

/** Returns the number of free resources of a kind. */
export function genericCount(pool: GenericPool, kind: string): number {
  const left = pool.get(kind) ?? 0
  return typeof left === 'number' ? left : left.length
}

/**
 * Chooses generic resources from `pool` for a task. For a named kind, it picks the first names.
 * @returns the resources in the form that the task stores; undefined if there are not enough.
 * Behaviour: moby/swarmkit api/genericresource/resource_management.go.
 */
export function claimGenerics(
  pool: GenericPool,
  requirements: ReadonlyMap<string, number>,
): readonly GenericResource[] | undefined {
  const claimed: GenericResource[] = []
  for (const [kind, count] of requirements) {
    if (genericCount(pool, kind) < count) return undefined
    const left = pool.get(kind) ?? 0
    if (typeof left === 'number') claimed.push({ DiscreteResourceSpec: { Kind: kind, Value: count } })
    else {
      const names = left.slice(0, count)
      claimed.push(...names.map((value) => ({ NamedResourceSpec: { Kind: kind, Value: value } })))
    }
  }
  return claimed
}

/** Subtracts `claims` from `pool`. Ignores claims on resources that the node no longer offers. */
export function remainingPool(pool: GenericPool, claims: Iterable<readonly GenericResource[]>): GenericPool {
  const remaining = new Map(pool)
  for (const claim of claims) {
    for (const { NamedResourceSpec: named, DiscreteResourceSpec: discrete } of claim) {
      const kind = named?.Kind ?? discrete?.Kind ?? ''
      const left = remaining.get(kind)
      if (typeof left === 'number') remaining.set(kind, left - (discrete?.Value ?? 0))
      else if (left !== undefined && named !== undefined)
        remaining.set(
          kind,
          left.filter((name) => name !== named.Value),
        )
    }
  }
  return remaining
}
