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
    return sets.has(name) && serializeItems(next) === serializeItems(before) ? before : next
  }
  if (!isObject(next) || !isObject(before)) return next
  return mapValues(next, (value, field) => visit(value, ownValue(before, field), field))
}

function serializeItems(list: readonly unknown[]): string {
  const items = list.map((item) => JSON.stringify(item))
  return JSON.stringify(items.sort())
}

function isObject(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}
