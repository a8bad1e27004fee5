import { groupBy } from '../../../../env/group-by.js'
import { memoize } from '../../../../env/memoize.js'
import type { Zone } from '../config.js'

/** Returns the parts of the zones that belong to a task's stack, in the same order. Empty if the task has no stack. */
export function ownStackIn(zones: readonly Zone[], taskId: string): readonly Zone[] {
  return zones.flatMap((zone) => partsByTask(zone).get(taskId) ?? [])
}

const partsByTask = memoize((zone: Zone): ReadonlyMap<string, Zone> => {
  const tasks = groupBy(zone.endpoints, ({ serviceId }) => serviceId)
  const parts = new Map<string, Zone>()
  for (const [stack, services] of groupBy(zone.services, (service) => service.stack)) {
    if (stack === undefined) continue
    const part = { ...zone, services, endpoints: services.flatMap(({ id }) => tasks.get(id) ?? []) }
    for (const { id } of part.endpoints) parts.set(id, part)
  }
  return parts
})
