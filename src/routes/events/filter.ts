import type { Filters } from '../../model/filters.js'
import type { SwarmEvent } from '../../manager/events/event.js'

/** Event filters such as `service=web`, whose value matches a prefix of the object's ID or name. */
const objectKeys = [
  'daemon',
  'container',
  'plugin',
  'volume',
  'network',
  'node',
  'service',
  'secret',
  'config',
  'task',
]

/** Task events are sent only if the filter asks for them, because Docker's clients do not know this event type. */
export function wantsTasks(filters: Filters): boolean {
  return filters.get('type').includes('task')
}

/**
 * True if the event matches the filters. Unknown keys are ignored. Task events also match by their node and service.
 * Behaviour: moby daemon/events/filter.go.
 */
export function matchesEventFilters(event: SwarmEvent, filters: Filters): boolean {
  return (
    filters.allows('event', event.action) &&
    filters.allows('type', event.type) &&
    filters.allows('scope', 'swarm') &&
    filters.allows('image', event.id) &&
    objectKeys.every(
      (key) =>
        filters.allowsPrefixOf(key, event.id) ||
        filters.allowsPrefixOf(key, event.attributes.name ?? '') ||
        (event.type === 'task' && isOf(key, event, filters)),
    ) &&
    filters.allowsLabels('label', event.attributes)
  )
}

function isOf(key: string, { attributes }: SwarmEvent, filters: Filters): boolean {
  return [attributes[key], attributes[`${key}.name`]].some(
    (value) => value !== undefined && filters.allowsPrefixOf(key, value),
  )
}
