import { memoize } from '../../env/memoize.js'
import type { Task } from '../../model/objects.js'

/** A spec with this many JSON values, or this many characters, takes about as much memory as the rest of a task. */
const valuesPerTask = 50
const charactersPerTask = 8 * 1024

function weighValue(value: unknown): number {
  let weight = 1 / valuesPerTask
  if (typeof value === 'string') weight += value.length / charactersPerTask
  if (typeof value !== 'object' || value === null) return weight
  const isList = Array.isArray(value)
  for (const [key, item] of Object.entries(value))
    weight += weighValue(item) + (isList ? 0 : key.length / charactersPerTask)
  return weight
}

const weighJson = memoize((part: object): number => weighValue(part))

/**
 * Returns how many times a task counts towards its node's limit of tasks. A node keeps several copies of the spec for
 * each container, so a task with a large one counts as several.
 */
export function weighTask({ spec, serviceAnnotations }: Task): number {
  return Math.max(1, Math.round(weighJson(spec) + weighJson(serviceAnnotations.labels)))
}
