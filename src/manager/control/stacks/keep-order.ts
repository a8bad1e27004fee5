import { ownValue, mapValues } from '../../../env/own.js'

/** The lists in a service spec whose order does not matter. `docker service update` sorts some of them. */
const sets: ReadonlySet<string> = new Set([
  'Aliases',
  'CapabilityAdd',
  'CapabilityDrop',
  'Configs',
  'Constraints',
  'Env',
  'Mounts',
  'Networks',
  'Ports',
  'Secrets',
  'Ulimits',
])

/**
 * Returns `next`, except that a list that was merely reordered keeps its order from `before`. Otherwise the reordering
 * would count as a spec change and restart the tasks.
 */
export function keepOrder<T>(next: T, before: T): T {
  return visit(next, before, '') as T
}

function visit(next: unknown, before: unknown, name: string): unknown {
  if (Array.isArray(next) && Array.isArray(before)) {
    return sets.has(name) && hasSameItems(next, before) ? before : next
  }
  if (!isObject(next) || !isObject(before)) return next
  return mapValues(next, (value, field) => visit(value, ownValue(before, field), field))
}

/** Whether two lists differ at most in their order. It takes linear time, because `Env` may be long. */
function hasSameItems(a: readonly unknown[], b: readonly unknown[]): boolean {
  if (a.length !== b.length) return false
  const unmatched = new Map<string, number>()
  for (const item of a) {
    const key = JSON.stringify(item)
    unmatched.set(key, (unmatched.get(key) ?? 0) + 1)
  }
  for (const item of b) {
    const key = JSON.stringify(item)
    const count = unmatched.get(key) ?? 0
    if (count === 0) return false
    unmatched.set(key, count - 1)
  }
  return true
}

function isObject(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}
