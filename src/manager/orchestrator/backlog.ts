// Paces the creation of slots. The backlog is the tasks that wait for a node. They do no work, but each takes memory on
// every manager, so the orchestrators stop adding to it before it fills the heap.
import type { Env } from '../../env/env.js'
import type { Service } from '../../model/objects.js'
import { listSpecMounts } from '../../model/volumes/local-volumes.js'
import type { View } from '../../store/schema.js'
import { sparedReplicas } from '../policy/service-size.js'

/** The most slots that one plan creates. The next plan continues. */
const slotsPerPlan = 10_000

/** The part of the heap that the daemon and the tasks of its own node need. */
export const reservedHeapBytes = 144 * 2 ** 20
/** A waiting task takes about a tenth of this. The rest is for its successor in an update, and its slot's history. */
const heapBytesPerTask = 16 * 1024

/** The scheduler tries each waiting task with local mounts again after every change, so a service gets fewer of those. */
const unsettledWithMounts = 500

/** Returns how many more tasks the backlog has room for. */
export function countBacklogRoom({ heapLimitBytes = Infinity }: Env, view: View): number {
  return (
    Math.floor((heapLimitBytes - reservedHeapBytes) / heapBytesPerTask) -
    view.tasks.countBy('phase', 'unassigned')
  )
}

/**
 * Returns how many slots a service may get now. With a full backlog, it keeps growing only as fast as its tasks start.
 * @param unsettled how many of its tasks may still wait for a node.
 */
export function countAllowedSlots(env: Env, view: View, { spec }: Service, unsettled: number): number {
  const allowed = Math.max(countBacklogRoom(env, view), sparedReplicas - unsettled)
  const most = listSpecMounts(spec).length > 0 ? unsettledWithMounts - unsettled : slotsPerPlan
  return Math.max(0, Math.min(allowed, most))
}
