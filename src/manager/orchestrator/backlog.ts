// Paces the creation of slots. The backlog is the tasks that wait for a node. They do no work, but each takes memory on
// every manager, so the orchestrators stop adding to it before it fills the heap.
import type { Env } from '../../env/env.js'
import type { View } from '../../store/schema.js'
import { sparedReplicas } from '../policy/service-size.js'

/** The most slots that one plan creates. The next plan continues. */
const slotsPerPlan = 10_000

/** A waiting task takes about a tenth of this. The rest is for its slot's history, and for all other work. */
const heapBytesPerTask = 16 * 1024

/**
 * Returns how many slots a service may get now.
 * @param unsettled how many of its tasks may still wait for a node. With a full backlog, a service keeps growing only
 * as fast as its tasks start.
 */
export function countAllowedSlots({ heapLimitBytes = Infinity }: Env, view: View, unsettled: number): number {
  const room = Math.floor(heapLimitBytes / heapBytesPerTask) - view.tasks.countBy('phase', 'unassigned')
  return Math.min(slotsPerPlan, Math.max(0, room, sparedReplicas - unsettled))
}
